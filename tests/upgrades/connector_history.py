"""Lets a release set up a connector and leave calls behind, and then serves that home with today's code.

A changed preview state would refuse a waiting call, and a changed marker or saved value would break an undo.
"""

import contextlib
import subprocess

from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.releases import RELEASED, ReleasedHome, changes, definitions_of
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import answer


def wrapped_home(release, folder, name, *options, **variables):
    """Return a home in which the release has run `remit wrap NAME OPTIONS`, and issued a token."""
    old = ReleasedHome(folder / "home", release)
    assert old.remit("init", "--operator", "olivia").code == 0
    command = [*RELEASED, "wrap", name, "--yes", "--home", old.path, *options]
    done = subprocess.run(command, env=old.variables | variables, input="", capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert changes(definitions_of(release, old.path), definitions_of(ROOT, old.path)) == {}
    old.issue("--intent", name, "--uses", "50", "--open", "50")
    return old


async def write_history(old, calls):
    """Leave each call as its name starts: waiting, done, or undoing (done, with an undo that waits for approval).

    Return the ID of each call's last command.
    """
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:

            async def propose(tool, **arguments):
                command_id = answer(await agent.call(f"propose_{tool}", **arguments))["command_id"]
                assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
                return command_id

            for name, (tool, arguments) in calls.items():
                ids[name] = await propose(tool, arguments=arguments)
                if not name.startswith("waiting"):
                    assert old.approve(ids[name]).code == 0
                    assert (await agent.settled(ids[name]))["state"] == "SUCCESS", name
                if name.startswith("undoing"):
                    ids[name] = await propose("undo", command_id=ids[name])
    return ids


@contextlib.asynccontextmanager
async def upgraded(old, calls):
    """Let the release write its history, and finish what waits with today's code.

    Yield an agent, and the statuses of the calls that are now in effect, by name.
    """
    ids = await write_history(old, calls)
    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        finished = {}
        for name, command_id in ids.items():
            status = await agent.settled({"command_id": command_id})
            if name.startswith("waiting"):
                assert (await agent.propose(*calls[name]))["command_id"] == command_id
            if not name.startswith("done"):
                status = await agent.approve(status)
            assert status["state"] == "SUCCESS", (name, status)
            if not name.startswith("undoing"):
                finished[name] = status
        yield agent, finished
    assert (await desk.asks("verify")).code == 0


async def undo_all(agent, finished):
    for name, status in finished.items():
        undone = await agent.undo(status)
        assert undone["state"] == "SUCCESS", (name, undone)
