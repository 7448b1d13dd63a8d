"""`remit service install --isolated` with two real accounts. Only systemd is simulated, and / is a temporary folder."""

import asyncio
import json
import shutil
import socket
import subprocess
import tempfile
import tomllib
from pathlib import Path

import jwt
import pytest
from mcp import StdioServerParameters
from mcp.client.client import Client
from mcp.client.stdio import stdio_client

from server.hosting.isolated import service
from tests.support.desk import Desk
from tests.support.isolated import accounts_under
from tests.support.isolated import person as person
from tests.support.releases import Browser
from tests.system.e2e.world import Agent, answer
from tests.testbeds import tools_mcp

pytestmark = pytest.mark.services


def move_in(person):
    """Wrap a server that root installed and one that the person can change. Return the first, and the client's file."""
    upstream = tools_mcp.Upstream(person.root / "data", tools_mcp.tool("save"), tools_mcp.tool("find", read_only=True))
    (upstream.folder / "requests").touch()
    (upstream.folder / "requests").chmod(0o666)
    scripts = {"notes": person.root / "notes.py", "own": person.root / "anna/own.py"}
    entries = {
        name: {"command": "/usr/bin/python3", "args": [shutil.copy(tools_mcp.__file__, script), upstream.folder]}
        for name, script in scripts.items()
    }
    entries["notes"]["env"] = {"NOTES_TOKEN": "the-notes-secret"}
    (client := person.root / "anna/client.json").write_text(json.dumps({"mcpServers": entries}, default=str))
    shutil.chown(client, person.name)
    assert person.remit("wrap", "--from", client, "--yes").code == 0
    return upstream, client


def check_out_of_reach(person, installed, command_id):
    home, code = Path(installed["home"]), Path(installed["admin"]).parent
    refused = [
        f"cat {home}/secrets/notes.env_notes_token",
        f"ls {home}/operators",
        f"grep -r the-notes-secret {person.root}/anna {person.root}/var {person.root}/etc -ls | grep .",
        *(f"echo >> {file}" for file in (home / "remit.toml", home / "intents/notes.toml", installed["file"])),
        *(f"echo >> {file}" for file in (code / "bin/remit", code / "admin", person.root / "notes.py")),
        f"find {code} ! -type l -writable | grep .",
        f"touch {installed['tokens']}/other",
        f"{code}/admin ls",
    ]
    assert [line for line in refused if person.run("sh", "-c", line).code == 0] == []
    assert person.remit("approve", command_id, "--show").error == "config_invalid"
    assert person.remit("people", "invite", "mallory", "--home", home).code == 1
    assert subprocess.run(["cat", f"{installed['tokens']}/writer"], user=65534, group=65534, extra_groups=[]).returncode


def install_after_two_failures(person, root):
    install, key = ("service", "install", "--isolated"), f"operators/{person.name}.pem"
    old_key, refused = (root.home / key).read_bytes(), root.remit(*install)
    assert (refused.error, "server own" in refused.stdout) == ("cannot_isolate", True), refused.stdout
    assert person.remit("unwrap", "own", "--yes").code == 0
    (person.root / "fail").touch()
    assert (failed := root.remit(*install)).error == "service_manager_failed", failed.stdout
    (person.root / "fail").unlink()
    assert accounts_under(person.root) == {person.name}
    assert [*person.root.glob("opt/*"), *person.root.glob("var/lib/*"), *person.root.glob("etc/*/*/*")] == []
    assert person.remit("doctor", "--offline").code == 0

    chosen = person.remit("access", "open", "--agent", "writer", "--uses", "77").document["decision_id"]
    choose = f"umask 77; mkdir -p {root.home}/tokens; echo {chosen} > {root.home}/tokens/.writer.decision"
    assert person.run("sh", "-c", choose).code == 0  # as `remit up --access` does
    installed = root.remit(*install, "--no-rules").document
    token = Path(installed["tokens"], "writer").read_text().strip()
    claims = jwt.decode(token, options={"verify_signature": False})
    assert claims["authorization_details"][0]["limits"]["max_uses"] == 77
    assert "--no-rules" in root.remit(*install, "--print").document["definition"]
    assert accounts_under(person.root) == {person.name, installed["account"]}
    assert Path(installed["home"], key).read_bytes() != old_key
    subprocess.run(["systemd-analyze", "verify", installed["file"]], check=True)
    port = tomllib.loads(Path(installed["home"], "remit.toml").read_text())["console"]["port"]
    with pytest.raises(OSError, match=r"in use|assign|not supported"), socket.socket(socket.AF_INET6) as other:
        other.bind(("::1", port))
    return installed, port


def check_that_an_update_names_its_notes(root, installed, monkeypatch):
    """The service migrates with `remit up`, whose output only its log gets."""
    with monkeypatch.context() as patch:
        patch.setattr(service.IsolatedService, "_journal_schema", lambda self: "0020")
        updated = root.remit("service", "install", "--isolated")
    assert updated.code == 0, updated.stdout
    assert f"`sudo {installed['admin']} upgrade --check --from 0.9.0`" in updated.stderr


@pytest.mark.behaviour("readme.isolation")
async def test_the_agents_account_can_only_read_and_propose_until_the_service_is_removed(person, monkeypatch):
    upstream, client = await asyncio.to_thread(move_in, person)
    root = Desk(person.root / "anna/.local/share/remit/home")
    installed, port = await asyncio.to_thread(install_after_two_failures, person, root)
    browser = Browser(f"http://remit.localhost:{port}")
    await browser.joins(installed["invitation"])
    confirm = await asyncio.create_subprocess_exec(installed["admin"], "people", "confirm", person.name, browser.code)
    assert await confirm.wait() == 0
    await browser.logs_in()

    entry = json.loads(client.read_text())["mcpServers"]["remit"]
    program, *words = person.command(entry["command"], *(word for word in entry["args"] if word != "--brief"))
    with tempfile.TemporaryFile("w+") as log:
        async with Client(stdio_client(StdioServerParameters(command=program, args=words, cwd="/"), log)) as session:
            agent = Agent(session)
            assert not (await agent.call("query_notes_find", arguments={"text": "x"})).is_error
            command_id = answer(await agent.call("propose_notes_save", arguments={"text": "a"}))["command_id"]
            assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
            await asyncio.to_thread(check_out_of_reach, person, installed, command_id)
            assert [call["name"] for call in upstream.received()] == ["find"]
            await browser.approves(command_id)
            assert (await agent.settled(command_id))["state"] == "SUCCESS"
    await browser.leaves()
    assert person.remit("doctor").document["ways_around"] == []
    await asyncio.to_thread(check_that_an_update_names_its_notes, root, installed, monkeypatch)

    (root.home / "remit.db").touch()
    assert (await root.asks("service", "status")).document["running"]
    assert (await root.asks("service", "uninstall")).error == "home_exists"
    (root.home / "remit.db").unlink()
    private = Path(installed["home"]).parent
    for file in (private / "user/memory.json", private / "home-servers/notes/notes.db"):
        file.write_text("kept")
        shutil.chown(file, installed["account"])
    removed = (await root.asks("service", "uninstall")).document
    returned = (f"{removed['service_files']}/memory.json", f"{root.home}-servers/notes/notes.db")
    assert (removed["removed"], person.run("cat", *returned).stdout) == (True, "keptkept")
    assert accounts_under(person.root) == {person.name}
    assert person.remit("status", command_id).document["state"] == "SUCCESS"
    assert person.remit("ls").document["frozen"] == []
    assert person.remit("unwrap", "notes", "--yes").code == 0
    assert json.loads(client.read_text())["mcpServers"]["notes"]["env"] == {"NOTES_TOKEN": "the-notes-secret"}
