"""A real front with TLS, as the manual shows it, between an agent elsewhere and the gateway."""

import contextlib
import json
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.adapters.raw_server import self_signed
from tests.conftest import unavailable
from tests.e2e.http_world import as_configured, reachable
from tests.e2e.world import COMMAND_MAX_S, Home, answer
from tests.ports import free_port
from tests.repo.tree import text
from tests.services import SYSTEM_PATH
from tests.stage.starter import launching


def shown(language: str, first: str) -> str:
    """The one block of that language in the manual that begins so."""
    blocks: list[str] = re.findall(
        rf"^```{language}\n(.*?)^```", text("docs/guides/access.md"), re.MULTILINE | re.DOTALL
    )
    [found] = [block for block in blocks if block.startswith(first)]
    return found


def use_settings_of_the_manual(home: Home) -> None:
    file = home.path / "remit.toml"
    settings = re.sub(r"^\[http\]\n.*?(?=^\[)", shown("toml", "[http]") + "\n", file.read_text(), flags=re.M | re.S)
    file.write_text(settings.replace("remit.example.org", "localhost"))


@pytest.mark.behaviour("readme.front")
async def test_documented_tls_reverse_proxy_forwards_agent_requests(home: Home, tmp_path: Path) -> None:
    nginx = shutil.which("nginx", path=SYSTEM_PATH)
    if nginx is None:
        unavailable("nginx is not installed; run `make services` once (root)")
    _, trusted = self_signed(tmp_path)
    use_settings_of_the_manual(home)
    home.issue()
    with reachable(home, "--no-worker") as at, fronted(nginx or "", tmp_path, at.port) as port:
        words = ["connect", f"https://localhost:{port}/mcp", "--token-file", str(home.token), "--ca", trusted]
        command, *arguments = (*launching(), *words)
        entry = json.dumps({"mcpServers": {"remit": {"command": command, "args": arguments}}})
        async with as_configured(entry) as writer:
            command_id = (await writer.propose(wait_seconds=0))["command_id"]
            found = answer(await writer.call("query_command_status", command_id=command_id))
    assert (found["command_id"], found["done"]) == (command_id, False)


def fronted(nginx: str, folder: Path, upstream: int):
    return running_nginx(nginx, folder, shown("nginx", "server").replace("8765", str(upstream)), free_port())


@contextlib.contextmanager
def running_nginx(nginx: str, folder: Path, server: str, port: int) -> Iterator[int]:
    """Run a documented server block on loopback, with the certificate in `folder`."""
    server = server.replace("listen 443", f"listen 127.0.0.1:{port}")
    server = re.sub(r"/etc/ssl/remit\.(pem|key)", str(folder / "server.pem"), server)
    server = server.replace("remit.example.org", "localhost")
    places = "".join(
        f"{kind}_temp_path {folder}/{kind};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    config = folder / "nginx.conf"
    config.write_text(
        f"daemon off; pid {folder}/pid; error_log {folder}/error.log;\nevents {{}}\n"
        f"http {{\naccess_log off;\n{places}{server}}}\n"
    )
    process = subprocess.Popen([nginx, "-c", str(config), "-p", str(folder)], stderr=subprocess.DEVNULL)
    try:
        deadline_s = time.monotonic() + COMMAND_MAX_S
        while time.monotonic() < deadline_s:
            with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", port), timeout=60):
                break
        yield port
    finally:
        process.terminate()
        process.wait(timeout=COMMAND_MAX_S)
