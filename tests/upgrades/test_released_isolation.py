"""Today's code upgrades and removes an isolated service, which runs its steps in the release's own copy of Remit."""

import asyncio
import compileall
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

from execution.store.opening import HEAD
from tests.support.desk import Desk
from tests.support.isolated import accounts_under
from tests.support.isolated import person as person
from tests.support.linked_code import link_code
from tests.support.releases import status_once
from tests.system.e2e.http_world import http_agent
from tests.system.e2e.world import answer
from tests.testbeds import tools_mcp
from tests.upgrades.conftest import RELEASES, printed_json, run_with

pytestmark = [pytest.mark.services, pytest.mark.parametrize("release", list(RELEASES)[-1:], indirect=True)]


def install_release(release, person):
    """Return the folder of an installation that has the release's packages, and today's dependencies."""
    code = person.root / "released"
    link_code(person.root / "code", code)
    (libraries,) = code.glob("lib/*/site-packages")
    compileall.compile_dir(release, quiet=2)  # the service cannot write bytecode, and later runs find it there
    for package in release.iterdir():
        shutil.rmtree(libraries / package.name)
        shutil.copytree(package, libraries / package.name)
    return code


@pytest.fixture
def upstream(person):
    made = tools_mcp.Upstream(person.root / "data", tools_mcp.tool("save"))
    (made.folder / "requests").touch()
    (made.folder / "requests").chmod(0o666)
    return made


@pytest.fixture
def installed(release, person, upstream):
    """What the release has printed when it isolated a home with one wrapped server."""
    code = install_release(release, person)
    server = ("/usr/bin/python3", shutil.copy(tools_mcp.__file__, person.root / "notes.py"), upstream.folder)
    home = ("--home", person.root / "anna/remit-home")
    wrapped = person.run(code / "bin/remit", "wrap", "notes", "--yes", *home, "--", *server)
    assert wrapped.code == 0, wrapped.stderr
    words = ("service", "install", "--isolated", "--no-rules", *home, "--json")
    return printed_json(run_with(release, "installing_isolated", person.root, code, *words))


def admin(installed, *words):
    return printed_json(subprocess.run([installed["admin"], *words, "--json"], capture_output=True, text=True))


def agent_of(installed):
    port = tomllib.loads(Path(installed["home"], "remit.toml").read_text())["http"]["port"]
    return http_agent(f"http://127.0.0.1:{port}/mcp", Path(installed["tokens"], "writer").read_text().strip())


async def propose(installed):
    async with agent_of(installed) as agent:
        command_id = answer(await agent.call("propose_notes_save", arguments={"text": "a"}))["command_id"]
        assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
    return command_id


async def finish(installed, person, command_id):
    content_hash = admin(installed, "approve", command_id, "--show")["content_hash"]
    key = f"{installed['home']}/operators/{person.name}.pem"
    admin(installed, "approve", command_id, "--hash", content_hash, "--operator-key", key)
    async with agent_of(installed) as agent:
        assert (await status_once(agent, command_id, lambda status: status["done"]))["state"] == "SUCCESS"


async def check_removal(root, person):
    removed = await root.asks("service", "uninstall")
    assert removed.code == 0, removed.stdout
    assert accounts_under(person.root) == {person.name}
    assert [*person.root.glob("opt/*"), *person.root.glob("var/lib/*"), *person.root.glob("etc/*/*/*")] == []


async def test_it_is_removed_without_an_upgrade(person, installed):
    await check_removal(Desk(person.root / "anna/remit-home"), person)
    assert person.remit("migrate").document["after"] == HEAD
    assert person.remit("ls").document["frozen"] == []


async def test_it_is_upgraded_finishes_its_command_and_is_removed(person, upstream, installed):
    root = Desk(person.root / "anna/remit-home")
    command_id = await propose(installed)
    updated = await root.asks("service", "install", "--isolated")
    assert updated.code == 0, updated.stdout
    assert f"`sudo {installed['admin']} upgrade --check --from " in updated.stderr
    assert "--no-rules" in await asyncio.to_thread(Path(installed["file"]).read_text)
    await finish(installed, person, command_id)
    assert len(upstream.received()) == 1

    await check_removal(root, person)
    assert person.remit("status", command_id).document["state"] == "SUCCESS"
