"""A real front with TLS, as the manual shows it, between an agent elsewhere and the gateway."""

import json
import re
import shutil
from pathlib import Path

import pytest

from tests.adapters.raw_server import self_signed
from tests.stage.starter import launching
from tests.support.availability import require_service
from tests.support.ports import free_port
from tests.support.services import SYSTEM_PATH
from tests.support.transport.reverse_proxies import running_nginx, shown
from tests.system.e2e.http_world import as_configured, reachable
from tests.system.e2e.world import Home, answer


def use_settings_of_the_manual(home: Home) -> None:
    file = home.path / "remit.toml"
    settings = re.sub(r"^\[http\]\n.*?(?=^\[)", shown("toml", "[http]") + "\n", file.read_text(), flags=re.M | re.S)
    file.write_text(settings.replace("remit.example.org", "localhost"))


@pytest.mark.behaviour("readme.front")
async def test_documented_tls_reverse_proxy_forwards_agent_requests(home: Home, tmp_path: Path) -> None:
    nginx = shutil.which("nginx", path=SYSTEM_PATH)
    require_service("nginx", nginx)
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
