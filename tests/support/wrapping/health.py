"""Wraps servers that are broken or have changed, and watches them as a worker does."""

import contextlib
import sys

import tomlkit

from server.intents.ports import worker_systems
from server.jobs.server_checks import ServerWatch
from tests.testbeds.tools_mcp import Upstream, tool

LEAK = "a-password-in-the-output"
LOOK = tool("get_page", read_only=True)


def set_command(desk, name, *command):
    file = desk.home / f"intents/{name}.toml"
    document = tomlkit.parse(file.read_text())
    document["systems"][name]["command"] = list(command)
    file.write_text(tomlkit.dumps(document))


async def wrap_troubled_servers(desk, folder):
    """Wrap a server that exits, one that has changed, and a read-only one that works."""
    servers = {name: Upstream(folder / name, tool("send"), tool("post"), LOOK) for name in ("chat", "crm")}
    servers["wiki"] = Upstream(folder / "wiki", LOOK)
    for name, server in servers.items():
        await desk.wrapped(name, command=server.command)
    set_command(desk, "chat", sys.executable, "-S", "-c", f"raise SystemExit({LEAK!r})")
    servers["crm"].offer(tool("send", {"to": {"type": "integer"}}), tool("post"), tool("get_page"))
    return servers


@contextlib.asynccontextmanager
async def watching(at):
    async with contextlib.aclosing(worker_systems(at)) as outside:
        yield ServerWatch(at, outside.ports), outside.ports
