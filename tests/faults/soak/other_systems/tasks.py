"""Everyday jobs on Taskwarrior, through taskwarrior-mcp. The true store is read by UUID, because the numbers move."""

import contextlib
import json
import os
import shutil
import subprocess
from dataclasses import dataclass, replace

from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.availability import unavailable
from tests.support.pypi import installed
from tests.support.services import wait_until
from tests.support.wrapping.jobs.checks import System

FIELDS = ("description", "status", "project", "due", "tags")
PASSPORT = ("Renew the passport", "project:household", "due:2031-01-05", "+papers")


@dataclass(frozen=True)
class Target:
    """The task that the agent means, and those before and after it in the list."""

    number: str
    earlier: str
    own: str
    later: str


class Tasks:
    def __init__(self, environment):
        self.environment = environment

    def run(self, *words):
        return subprocess.check_output(["task", *words], env=self.environment, text=True, stderr=subprocess.DEVNULL)

    def _add(self, *words):
        self.run("add", *words)
        return json.loads(self.run("+LATEST", "export"))[0]

    def create(self):
        earlier = self._add("Water the plants")
        own = self._add(*PASSPORT)
        later = self._add("Pay the rent", *PASSPORT[1:])
        return Target(str(own["id"]), earlier["uuid"], own["uuid"], later["uuid"])

    def state(self, target):
        found = {each["uuid"]: each for each in json.loads(self.run("export"))}
        return [{name: found[uuid].get(name) for name in FIELDS} for uuid in (target.earlier, target.own, target.later)]

    def job(self, name, tool, arguments, result, edit, replaced):
        def is_done(state):
            _, own, later = state
            return own | result == own and later | result != later

        return CheckedJob(
            name,
            create=self.create,
            state=self.state,
            named="Renew the passport",
            calls=lambda target: [(f"taskwarrior_{tool}", {"params": {"task_id": target.number, **arguments}})],
            is_done=is_done,
            edit=lambda target: self.run(target.own, "modify", edit),
            replaced=replaced,
        )

    def jobs(self):
        move = self.job("move", "modify", {"project": "travel"}, {"project": "travel"}, "project:mine", "household")
        due = {"due": "20310201T000000Z"}
        delete = self.job("delete", "delete", {}, {"status": "deleted"}, "project:mine", "household")
        return [
            move,
            replace(move, name="move after renumbering", edit=lambda target: self.run(target.earlier, "done")),
            self.job("postpone", "modify", {"due": "2031-02-01"}, due, "due:2031-01-09", "20310105"),
            self.job("reword", "modify", {"description": "Get a visa"}, {"description": "Get a visa"}, "Mine", "Renew"),
            self.job("tag", "modify", {"add_tags": ["soon"]}, {"tags": ["papers", "soon"]}, "-papers", "papers"),
            self.job("complete", "complete", {}, {"status": "completed"}, "Renew both passports", "household"),
            # The urgency of a task that is due soon rises by itself.
            replace(delete, unsettle=self._make_due_soon, meanwhile=self._wait_for_urgency),
        ]

    def _make_due_soon(self, target):
        self.run(target.own, "modify", "due:now+2d")

    def _wait_for_urgency(self, target):
        def urgency():
            return json.loads(self.run(target.own, "export"))[0]["urgency"]

        first = urgency()
        wait_until(lambda: urgency() != first, timeout_s=60)


@contextlib.contextmanager
def tasks(folder, monkeypatch):
    if not shutil.which("task"):
        unavailable("Taskwarrior is not installed: install Debian's package taskwarrior")
    settings = folder / "taskrc"
    settings.write_text(f"data.location={folder}\nconfirmation=off\n")
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TASKRC": str(settings), "TZ": "UTC"}
    program = installed(("taskwarrior-mcp==0.2.0", "mcp<2")).with_name("taskwarrior-mcp")
    command = ["env", *map("=".join, environment.items()), str(program)]
    yield System(command=command, jobs=Tasks(environment).jobs())
