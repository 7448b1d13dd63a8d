"""A release's encrypted backups can be restored, and the clients that it has confined stay connected and confined."""

import json
import tarfile

import pytest
from mcp import StdioServerParameters
from mcp.client.client import Client
from mcp.client.stdio import stdio_client

from tests.support.backups import new_identity, set_backup, write_script
from tests.support.desk import Desk
from tests.support.releases import RELEASED, ReleasedHome, running_up, status_once, wrap_with
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import Agent, Home, answer, environment
from tests.testbeds.tools_mcp import Upstream, tool
from tests.upgrades.conftest import releases_since

pytestmark = [
    pytest.mark.xdist_group(__name__),
    pytest.mark.parametrize("release", releases_since("d2c62a84"), indirect=True),
]
CLIENT_SETTINGS = {"claude-code": ".claude/settings.json", "codex": ".codex/config.toml"}


async def test_an_encrypted_backup_is_restored_and_its_waiting_call_runs_once(release, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("save"))
    old, key = ReleasedHome(tmp_path / "home", release), tmp_path / "backup.key"
    assert old.remit("init", "--operator", "olivia").code == 0
    wrap_with(old, "notes", upstream)
    old.issue("--system", "notes")
    token = old.token.read_text().strip()
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            command_id = answer(await agent.call("propose_notes_save", arguments={"text": "a"}))["command_id"]
            assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
    set_backup(Desk(old.path), recipients=[new_identity(key)])
    file = old.remit("backup", str(tmp_path)).document["file"]
    assert not tarfile.is_tarfile(file)

    new = Home(tmp_path / "restored")
    restored = new.remit("restore", file, "--identity", str(key))
    assert restored.code == 0, restored.stdout
    assert new.remit("migrate").code == 0
    assert new.remit("confirm-move", "--reason", "the disk died").code == 0
    assert new.approve(command_id).code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            assert (await status_once(agent, command_id, lambda status: status["done"]))["state"] == "SUCCESS"
    assert [call["arguments"] for call in upstream.received()] == [{"text": "a"}]
    assert new.remit("verify").code == 0
    assert new.remit("backup", str(tmp_path)).document["file"].endswith(".age")


@pytest.fixture
def account(tmp_path, monkeypatch):
    """A user's folder, on a machine that has the programs of Claude Code's sandbox."""
    for name in ("bwrap", "socat", "sandbox-exec"):
        (tmp_path / "bin").mkdir(exist_ok=True)
        write_script(tmp_path / "bin" / name, "")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    (tmp_path / "anna").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "anna"))
    return tmp_path / "anna"


@pytest.mark.parametrize(("client", "own_settings"), [("claude-code", '{"model": "m"}\n'), ("codex", 'model = "m"\n')])
def test_a_confined_client_stays_confined_until_its_settings_are_given_back(
    release, account, tmp_path, client, own_settings
):
    file = account / CLIENT_SETTINGS[client]
    file.parent.mkdir()
    file.write_text(own_settings)
    old, new = ReleasedHome(tmp_path / "home", release), Desk(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    issue = ("token", "issue", "--agent", "writer", "--system", "publish", "--for", client)
    assert old.remit(*issue, "--confine").document["confinement"]["added"]
    assert str(old.path) in file.read_text()

    assert new.remit("migrate").code == 0
    assert new.remit(*issue, "--confine").document["confinement"]["removed"] == []
    assert str(old.path) in file.read_text()
    assert new.remit(*issue, "--no-confine").code == 0
    assert file.read_text() == own_settings


async def test_the_entry_that_a_release_installed_reaches_todays_gateway(release, account, tmp_path):
    old = ReleasedHome(tmp_path / "home", release)
    assert old.remit("init", "--operator", "olivia").code == 0
    with running_up(old, RELEASED, old.variables):
        assert old.remit("up", "--allow-rules", "--for", "claude-code", "--install", "--confine").code == 0
    entry = json.loads((account / ".claude.json").read_text())["mcpServers"]["remit"]

    with running_up(Home(old.path)), (tmp_path / "log").open("w") as log:
        started = StdioServerParameters(command=entry["command"], args=entry["args"], env=environment())
        async with Client(stdio_client(started, log)) as session:
            assert (await Agent(session).propose())["command_id"]
