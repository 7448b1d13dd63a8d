"""The script of the plan demo: a job fails and is rolled back, a corrected one survives a kill, and is then undone."""

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from server.simulation.demo.context import DemoAgent, DemoRun, require_in_demo
from server.simulation.demo.intent_story import LEASE_S, POLL_S, _approve_command, report_counts
from server.simulation.demo.narration import Narrator
from server.simulation.demo.processes import COMMAND_MAX_S, PYTHON, DemoProcess
from server.simulation.demo.runner import run_script

NOTES: Final = {"packing.md": "Passport\r\nCharger\r\n", "pancakes.md": "2 eggs\n", "todo.md": "[ ] sort my notes"}
SORTED: Final = {
    "index.md": "recipes/pancakes.md\ntravel/packing.md\n",
    "recipes/pancakes.md": NOTES["pancakes.md"],
    "todo.md": "[x] sort my notes",
    "travel/packing.md": NOTES["packing.md"],
}
FORGOTTEN: Final = ("create_directory", {"path": "travel"})
KILLED_AT: Final = "moved packing.md to travel/packing.md"
CALLS: Final[list[tuple[str, dict[str, Any]]]] = [
    ("create_directory", {"path": "recipes"}),
    ("move_file", {"source": "pancakes.md", "destination": "recipes/pancakes.md"}),
    ("edit_file", {"path": "todo.md", "edits": [{"oldText": "[ ]", "newText": "[x]"}]}),
    FORGOTTEN,
    ("move_file", {"source": "packing.md", "destination": "travel/packing.md"}),
    ("write_file", {"path": "index.md", "content": SORTED["index.md"]}),
]
Counts = dict[str, tuple[int, int]]


def run_plan_demo(keep: Path | None, *, as_json: bool) -> int:
    """Run the demo and return 0 if the counts are correct."""
    teller = Narrator(silent=as_json)
    (counts, command_ids), seconds = run_script(_run_steps, keep, teller)
    return report_counts(counts, command_ids, seconds, keep, teller, as_json=as_json)


@dataclass(slots=True)
class _Story:
    """`told` is the number of lines of the server's log that were printed."""

    play: DemoRun
    folder: Path
    key: str
    agent: DemoAgent
    worker: DemoProcess
    told: int = 0

    def files(self) -> dict[str, str]:
        """Return the visible files. The server cannot delete, so the undo of a new file hides it."""
        found = (path for path in sorted(self.folder.rglob("*")) if path.is_file() and not path.name.startswith("."))
        return {path.relative_to(self.folder).as_posix(): path.read_bytes().decode() for path in found}

    def changes(self) -> list[str]:
        log = self.folder.with_suffix(".log")
        return log.read_text("utf-8").splitlines() if log.exists() else []

    def tell_changes(self) -> list[str]:
        """Print and return what the server has done since the last call."""
        new = self.changes()[self.told :]
        self.told += len(new)
        for change in new:
            self.play.say(f"server: {change}", "dim")
        return new

    async def propose(self, tool: str, arguments: dict[str, Any]) -> str:
        command_id: str = (await self.agent.call(tool, {**arguments, "wait_seconds": 0}))["command_id"]
        self.play.say(f"{tool} -> {command_id}")
        status = await self.wait(command_id, "AWAITING_APPROVAL")
        self.play.say(f"{status['state']}: nothing is written until a person approves it.")
        return command_id

    async def propose_plan(self, calls: list[tuple[str, dict[str, Any]]]) -> str:
        listed = [{"tool": f"propose_notes_{tool}", "arguments": arguments} for tool, arguments in calls]
        return await self.propose("propose_plan", {"title": "Sort the notes into folders", "calls": listed})

    async def finish(self, command_id: str, state: str) -> list[str]:
        """Wait for the end, show it, and return the server's changes that had not been shown."""
        status = await self.wait(command_id, state)
        changes = self.tell_changes()
        self.play.say(status["say_to_user"], "green")
        self.play.say(f"files: {', '.join(self.files())}")
        return changes

    async def wait(self, command_id: str, state: str) -> Any:
        try:
            async with asyncio.timeout(COMMAND_MAX_S):
                while (status := await self.agent.status(command_id))["state"] != state:
                    self.worker.check()
                    stopped = status["done"] or status["state"] == "NEEDS_REVIEW"
                    require_in_demo(not stopped, f"Expected {state}, but {command_id} is {status['state']}.")
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            raise self.worker.failure(f"did not bring {command_id} to {state} within {COMMAND_MAX_S:.0f} s") from None
        return status


async def _run_steps(play: DemoRun) -> tuple[Counts, list[str]]:
    story, heading = await _set_up(play), play.teller.print_chapter_heading
    heading("An agent plans five writes, but forgets a folder. One approval starts them, and the fourth fails")
    failed = await story.propose_plan([call for call in CALLS if call != FORGOTTEN])
    await _approve_command(play, failed, story.key)
    await story.finish(failed, "FAILED")
    counts = {"files_wrong_after_rollback": (_differences(story.files(), NOTES), 0)}

    heading("The agent corrects its plan, and the worker is killed in the middle of it")
    corrected, first_worker = await story.propose_plan(CALLS), story.worker
    changes = await _approve_and_kill(story, corrected)
    heading("A new worker finds that the last write took effect, and continues without repeating it")
    story.worker = await play.run("worker")
    changes += await story.finish(corrected, "SUCCESS")
    counts["kills"] = int(first_worker.was_killed), 1
    counts["writes_of_corrected_plan"] = len(changes), len(CALLS)
    counts["files_wrong_after_crash"] = _differences(story.files(), SORTED), 0

    heading("The user wants the old layout back. The agent finds its plan and proposes to undo it")
    newest = (await story.agent.call("query_command_status", {}))["commands"][0]
    play.say(f'query_command_status -> "{newest["title"]}", {newest["state"]}, {newest["command_id"]}')
    undo = await story.propose("propose_undo", {"command_id": newest["command_id"]})
    await _approve_command(play, undo, story.key)
    await story.finish(undo, "SUCCESS")
    play.say("This server cannot delete, so the new file was hidden and the empty folders stay.")
    counts["files_wrong_after_undo"] = _differences(story.files(), NOTES), 0
    for child in (story.worker, story.agent.host):
        await child.end()
    return counts, [failed, corrected, undo]


async def _set_up(play: DemoRun) -> _Story:
    play.teller.print_chapter_heading("Put a small file server behind Remit")
    (folder := (play.stage.folder / "files" / "notes").resolve()).mkdir(parents=True)
    for name, text in NOTES.items():
        (folder / name).write_bytes(text.encode())
    play.teller.print_command("remit init")
    key = (await play.remit("init", "--operator", "owner"))["operator_key"]
    play.teller.print_command("remit wrap notes --profile --yes -- python -m server.simulation.demo.notes_server notes")
    options = ("--profile", "--yes", "--home", str(play.home), "--json")
    server = (*PYTHON, "server.simulation.demo.notes_server", str(folder))
    wrapping = await play.stage.start("remit wrap", *PYTHON, "server", "wrap", "notes", *options, "--", *server)
    if (await wrapping.run_to_exit())[0]:
        raise wrapping.failure("failed")
    with (play.home / "remit.toml").open("a", encoding="utf-8") as configuration:
        configuration.write(f"\n[engine]\nlease_s = {LEASE_S}  # shortened for the demo\nrenew_s = 1\n")
    token, worker = play.home / "tokens" / "writer", await play.run("worker")
    agent = await DemoAgent.started(play, token)
    await play.remit("token", "issue", "--agent", "writer", "--intent", "notes", "--uses", "20", "--out", str(token))
    story = _Story(play, folder, key, agent, worker)
    play.say(f"files: {', '.join(story.files())}")
    return story


async def _approve_and_kill(story: _Story, command_id: str) -> list[str]:
    (hold := story.folder.with_suffix(".hold")).write_text(KILLED_AT, "utf-8")
    await _approve_command(story.play, command_id, story.key)
    await story.worker.until(lambda: KILLED_AT in story.changes())
    await story.worker.kill()
    hold.unlink()
    changes = story.tell_changes()
    story.play.say(f"kill -9 {story.worker.process.pid}, before the response to that move arrives", "red")
    return changes


def _differences(found: dict[str, str], expected: dict[str, str]) -> int:
    return sum(found.get(name) != expected.get(name) for name in {*found, *expected})
