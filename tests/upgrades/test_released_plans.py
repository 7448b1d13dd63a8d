"""Plans, undos and a folder rule of a release, on the reference filesystem server with the profile of that release."""

import asyncio
import subprocess
import sys

import pytest
import tomlkit

from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.profiled import undo
from tests.support.releases import RELEASED, ReleasedHome, changes, definitions_of
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import COMMAND_MAX_S, answer
from tests.system.integration.plans.conftest import Notes, Planner
from tests.testbeds.third_party.servers import HERE

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]
ORIGINAL = {f"{name}.md": f"{name} café\n" for name in ("done", "tidy", "half", "later", "waiting", "single")}


def wrap_files(old, notes, relay):
    server = [sys.executable, HERE / "plan_relay.py", relay, *notes.server]
    command = [*RELEASED, "wrap", "files", "--profile", "--yes", "--home", old.path, "--", *server]
    subprocess.run(command, env=old.variables, check=True, capture_output=True)
    settings = tomlkit.parse((old.path / "remit.toml").read_text())
    settings.setdefault("engine", {}).update(lease_s=3, renew_s=0.5, sweep_s=0.1)
    (old.path / "remit.toml").write_text(tomlkit.dumps(settings))


def proposals_for(notes):
    def single(call):
        return call["tool"], {"arguments": call["arguments"]}

    def plan(title, *calls):
        return "propose_plan", {"title": title, "calls": list(calls)}

    return {
        "done": single(notes.edit("done.md", "done", "edited")),
        "done plan": plan("Tidy", notes.move("tidy.md", "tidied.md"), notes.write("index.md", "tidied\n")),
        "waiting": single(notes.edit("single.md", "single", "single edit")),
        "waiting plan": plan("Wait", notes.move("waiting.md", "moved.md"), notes.edit("moved.md", "waiting", "moved")),
        "half-run plan": plan(
            "Half",
            notes.write("new.md", "new\n"),
            notes.edit("half.md", "half", "half and half"),
            notes.write("later.md", "overwritten\n"),
        ),
        "by rule": single(notes.write("drafts/first.md", "first\n")),
    }


async def write_history(old, proposals, relay):
    """Leave each command as its name says, and return the IDs. The last plan is killed in its second write."""
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for name, (tool, arguments) in proposals.items():
                ids[name] = answer(await agent.call(tool, **arguments))["command_id"]
                expected = "SUCCESS" if name == "by rule" else "AWAITING_APPROVAL"
                assert (await agent.settled(ids[name]))["state"] == expected
            for name in ("done", "done plan"):
                assert old.approve(ids[name]).code == 0
                assert (await agent.settled(ids[name]))["state"] == "SUCCESS"
        (relay / "hang-6").touch()
        assert old.approve(ids["half-run plan"]).code == 0
        await asyncio.to_thread(wait_until, lambda: len(writes(relay)) == 6, timeout_s=COMMAND_MAX_S)
        server.process.kill()
    return ids


def writes(relay):
    return (relay / "writes").read_text().split()


@pytest.mark.parametrize("release", ["13fc39c", "b2d8f313"], indirect=True)
async def test_released_plans_finish_and_are_undone_and_a_folder_rule_still_approves(release, tmp_path):
    notes = Notes(tmp_path / "notes")
    (notes.folder / "drafts").mkdir(parents=True)
    for name, text in ORIGINAL.items():
        (notes.folder / name).write_text(text)
    relay = tmp_path / "relay"
    relay.mkdir()
    (relay / "writes").touch()
    old = ReleasedHome(tmp_path / "home", release)
    assert old.remit("init", "--operator", "olivia").code == 0
    wrap_files(old, notes, relay)
    assert changes(definitions_of(release, old.path), definitions_of(ROOT, old.path)) == {}
    rule = ("--intent", "files", "--under", f"{notes.folder}/drafts/", "--count", "9")
    assert old.remit("rule", "add", "drafts", *rule).code == 0
    old.issue("--intent", "files", "--allow-rules", "--uses", "50", "--open", "50")
    proposals = proposals_for(notes)
    ids = await write_history(old, proposals, relay)

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = Planner(desk, served.send, served.tools)
        for name in ("waiting", "waiting plan"):
            tool, arguments = proposals[name]
            repeated = await agent.send(tool, arguments)
            assert repeated["command_id"] == ids[name]
            await desk.approve(repeated)
        for name, command_id in ids.items():
            assert (await agent.ended({"command_id": command_id}))["state"] == "SUCCESS", name
        assert notes.files() == {
            "done.md": "edited café\n",
            "tidied.md": "tidy café\n",
            "index.md": "tidied\n",
            "single.md": "single edit café\n",
            "moved.md": "moved café\n",
            "new.md": "new\n",
            "half.md": "half and half café\n",
            "later.md": "overwritten\n",
            "drafts/first.md": "first\n",
        }
        assert len(writes(relay)) == 10

        for name, command_id in ids.items():
            assert (await undo(agent, {"command_id": command_id}))["state"] == "SUCCESS", name
        assert notes.files() == ORIGINAL

        for name, state in (("drafts/second.md", "SUCCESS"), ("outside.md", "AWAITING_APPROVAL")):
            assert (await agent.propose("files_write_file", notes.write(name, "x")["arguments"]))["state"] == state
    assert (await desk.asks("verify")).code == 0
