"""Everyday jobs on a project's tasks, through task-master. Its `tasks.json` is the true store. No job calls a model."""

import contextlib
import itertools
import json
from dataclasses import replace

from tests.faults.soak.other_systems.npm import npm_program
from tests.faults.soak.other_systems.prose import paragraph
from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.wrapping.jobs.checks import System

TASKS_FILE = ".taskmaster/tasks/tasks.json"
CREATED = "2026-03-02T09:00:00.000Z"


def _item(number, title):
    return {
        "id": number,
        "title": title,
        "description": paragraph(title, sentences=1),
        "details": paragraph(number),
        "status": "pending",
        "dependencies": [],
    }


def _task_list(length, title):
    """The jobs change task 7, which gets the title."""
    tasks = []
    for number in range(1, length + 1):
        subtasks = [_item(step, f"Step {step} of feature {number}") for step in (1, 2, 3)]
        tasks.append(_item(number, f"Feature {number}") | {"priority": "medium", "subtasks": subtasks})
    tasks[6].update(title=title, dependencies=[2])
    tasks[6]["subtasks"][0]["title"] = "Validate the card"
    return {"tasks": tasks, "metadata": {"created": CREATED, "updated": CREATED, "description": "Web shop"}}


def _initialize(root):
    (root / TASKS_FILE).parent.mkdir(parents=True)
    (root / ".taskmaster/config.json").write_text(json.dumps({"global": {"anonymousTelemetry": False}}))


def _items(lists):
    """Return the tasks and subtasks by addresses such as `master/7.1`."""
    items = {}
    for tag, content in lists.items():
        for task in content["tasks"]:
            address = f"{tag}/{task['id']}"
            items[address] = task
            for subtask in task.get("subtasks", ()):
                items[f"{address}.{subtask['id']}"] = subtask
    return items


class Projects:
    """A target is the folder of a project with two lists of tasks, which the server calls tags."""

    def __init__(self, folder):
        self.folder = folder
        self._numbers = itertools.count(1)

    def create(self):
        root = self.folder / f"shop{next(self._numbers)}"
        _initialize(root)
        lists = {"master": _task_list(20, "Build the checkout"), "mobile": _task_list(8, "Scan receipts")}
        (root / TASKS_FILE).write_text(json.dumps(lists))
        return root

    def state(self, root):
        """The server stores an ID as a number or as text, depending on the tool that wrote last."""
        items = _items(json.loads((root / TASKS_FILE).read_text()))
        for item in items.values():
            item["dependencies"] = [str(each) for each in item["dependencies"]]
        fields = ("title", "description", "details", "status", "dependencies")
        return {address: dict(zip(fields, map(item.get, fields), strict=True)) for address, item in items.items()}

    def edit(self, root, address, changes):
        lists = json.loads((root / TASKS_FILE).read_text())
        _items(lists)[address].update(changes)
        (root / TASKS_FILE).write_text(json.dumps(lists))

    def job(self, name, tool, calls, is_done, *, edited="master/7", replaced="Build the checkout"):
        if tool == "set_task_status":
            changes = {"status": "cancelled"}
        elif tool.endswith("_dependency"):
            changes = {"dependencies": [2, 4]}
        else:
            changes = {"details": "Dee has started on this."}
        return CheckedJob(
            name,
            create=self.create,
            state=self.state,
            named="",
            calls=lambda root: [(tool, {"projectRoot": str(root), **arguments}) for arguments in calls],
            is_done=is_done,
            edit=lambda root: self.edit(root, edited, changes),
            replaced=replaced,
            meanwhile=lambda root: self.edit(root, "master/15", {"details": "Ben is working on another task."}),
        )

    def jobs(self):
        def complete(name, *ids, tag=None, **options):
            in_list = {"tag": tag} if tag else {}
            calls = [{"id": each, "status": "done", **in_list} for each in ids]
            addresses = {f"{tag or 'master'}/{each}" for each in ",".join(ids).split(",")}

            def is_done(state):
                return all(state[address]["status"] == "done" for address in addresses)

            return self.job(name, "set_task_status", calls, is_done, **options)

        def has(address, field, value):
            return lambda state: state.get(address, {}).get(field) == value

        def lacks(address):
            return lambda state: address not in state

        def depends_on(*ids):
            return has("master/7", "dependencies", list(ids))

        subtask = {"edited": "master/7.1", "replaced": "Validate the card"}
        other_list = {"edited": "mobile/7", "replaced": "Scan receipts"}
        is_moved = has("master/21", "title", "Build the checkout")
        is_added = has("master/7.4", "title", "Refunds")
        creation = self.job("add a subtask", "add_subtask", [{"id": "7", "title": "Refunds"}], is_added)
        return [
            complete("complete a task", "7"),
            complete("complete a subtask", "7.1", **subtask),
            complete("complete two at once", "6,7"),
            complete("complete two in a plan", "7", "6"),
            complete("complete in another list", "7", tag="mobile", **other_list),
            self.job("add a dependency", "add_dependency", [{"id": "7", "dependsOn": "3"}], depends_on("2", "3")),
            self.job("remove a dependency", "remove_dependency", [{"id": "7", "dependsOn": "2"}], depends_on()),
            self.job("move to the end", "move_task", [{"from": "7", "to": "21"}], is_moved),
            self.job("delete a subtask", "remove_subtask", [{"id": "7.1"}], lacks("master/7.1"), **subtask),
            self.job("clear the subtasks", "clear_subtasks", [{"id": "7"}], lacks("master/7.3"), **subtask),
            self.job("delete a task", "remove_task", [{"id": "7", "confirm": True}], lacks("master/7")),
            replace(creation, is_creation=True),
        ]


@contextlib.contextmanager
def projects(folder, monkeypatch):
    # The server reads its telemetry setting from its working folder when it starts.
    _initialize(folder)
    variables = (f"HOME={folder}", "TASKMASTER_SKIP_AUTO_UPDATE=1", "TASK_MASTER_TOOLS=all")
    command = ["env", "-C", str(folder), *variables, npm_program("task-master-ai", "0.43.1")]
    yield System(command=command, jobs=Projects(folder).jobs())
