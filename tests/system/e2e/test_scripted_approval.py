"""The guide's commands for approving in a script, run as printed and without a terminal."""

import re
import shlex
import subprocess

from tests.repo.tree import text
from tests.support.empty_account import PERSONAL_HOME
from tests.system.e2e.world import COMMAND_MAX_S, REMIT, Home, agent, environment


def run(line, folder, **values):
    for placeholder, value in values.items():
        line = re.sub(rf"\b{placeholder}\b", value, line)
    _, *arguments = shlex.split(line.replace(" ~/", f" {folder}/"), comments=True)
    done = subprocess.run(
        [*REMIT, *arguments],
        cwd=folder,
        env=environment(HOME=str(folder)),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_MAX_S,
    )
    assert done.returncode == 0, done
    return done.stdout


async def test_the_documented_approval_for_scripts_publishes_the_article(tmp_path):
    guide = text("docs/guides/approving.md")
    show, approve = re.search(r"## Approving in a script\n.*?```sh\n(.*?)```", guide, re.DOTALL)[1].splitlines()
    home = Home.made(tmp_path / PERSONAL_HOME)
    home.issue()
    async with agent(home) as writer:
        command_id = (await writer.propose())["command_id"]
        assert (await writer.settled(command_id))["state"] == "AWAITING_APPROVAL"
        content_hash = re.search(r"--hash (\S+)", run(show, tmp_path, COMMAND=command_id))[1]
        run(approve, tmp_path, COMMAND=command_id, HASH=content_hash, NAME=home.operator_key.stem)
        done = await writer.settled(command_id)
    assert (done["state"], done["live"]) == ("SUCCESS", True)
