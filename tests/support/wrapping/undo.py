"""Runs calls and intents that can be undone, and reads what their undo promised and did."""

import json

from tests.server.setup.wrapping.profiled import approved
from tests.system.e2e.agent_home import home_with

FLAG = """
from pathlib import Path
from pydantic import BaseModel
import remit

class Flag(BaseModel):
    name: str

def log(text):
    with Path("LOG").open("a") as file:
        print(text, file=file)

clear = remit.Compensation(lambda ctx: log(f"clear {ctx.args.name} {ctx.results['raise_flag'].id}"))
step = remit.Step("raise_flag", lambda ctx: log(f"raise {ctx.args.name}") or "f1", compensation=clear)
intent = remit.Intent("flag", summary="Raise a flag", arguments=Flag, key="name", steps=[step], erasable=True)
"""


def contents(folder):
    """The undo of a new file hides it, because the server cannot delete."""
    found = (path for path in folder.rglob("*") if path.is_file() and ".undone-" not in path.name)
    return {str(path.relative_to(folder)): path.read_bytes() for path in found}


async def run(agent, tool, **arguments):
    return await approved(agent, await agent.send(f"propose_{tool}", {**arguments, "wait_seconds": 20}))


def enable(desk, name, file, text):
    desk.home.mkdir()
    home_with(desk.home)
    (desk.home / file).write_text(text)
    with desk.settings.open("a") as settings:
        settings.write(f'\n[intent.{name}]\nfile = "{file}"\n')


def promises(agent):
    """What the last approval page said about the undo of each call."""
    return [call.undo for call in agent.desk.shown.group.calls]


def is_refused_as_changed(status):
    return status["state"] == "FAILED" and "changed_since" in json.dumps(status["problems"])
