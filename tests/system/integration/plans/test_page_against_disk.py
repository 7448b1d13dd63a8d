"""Draws plans over awkward files, with a person's edit at any moment, and compares the approval page with the disk.

PLAN_ROUNDS and PLAN_SEED in the environment draw more plans, or others.
"""

import os
import random
import unicodedata
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from execution.plans import gates as plan_gates
from execution.text.diffs.line_diff import mark_tabs_and_crlf
from execution.text.invisible_chars import escape_invisible
from tests.support.sampling import sampled
from tests.system.integration.plans.conftest import call, planning
from tests.testbeds.third_party.servers import installed, older_server

pytestmark = [pytest.mark.slow, pytest.mark.services]

ROUNDS = int(os.environ.get("PLAN_ROUNDS", "7"))
SEED = int(os.environ.get("PLAN_SEED", "0"))
OLDER = sampled([], full=[("2026.7.10", "awkward")])
SECRET = "s3cr3t-Value-0123456789"
MINE = b"a person's line\n"
NOTES = {
    "a.md": b"# A\nitem 1\nitem 2\n\n\n\nitem 3\n",
    "p/b.md": "# Café\nitem 1\n    item 2\n".encode(),
    "p/deep/c.md": b"item 1\r\nitem 2\r\n",
    "é.md": b"\xef\xbb\xbfitem 1\n",
}
AWKWARD = {
    "p/latin.txt": "café\nitem 1\n".encode("latin-1"),
    "wide.txt": "item 1\n".encode("utf-16"),
    "marked.md": "item 1 \ufffd\n".encode(),
    "p/app.env": f"TOKEN={SECRET}\nitem 1\n".encode(),
}
LARGE = {"unsaved.log": b"item 1\n" + (b"x" * 99 + b"\n") * 11_000, "p/huge.log": b"item 1\n" + b"y" * 4_300_000}


def snapshot(folder):
    """Return the content of each file and the target of each link, without the files that an undo has hidden."""
    found = {}
    for path in folder.rglob("*"):
        name = unicodedata.normalize("NFC", str(path.relative_to(folder)))
        if ".undone-" not in name and (path.is_symlink() or path.is_file()):
            found[name] = os.readlink(path) if path.is_symlink() else path.read_bytes()
    return found


@dataclass
class Round:
    """One folder and a plan for it. `files` has the names that exist after the calls so far."""

    draw: random.Random
    folder: Path
    is_awkward: bool
    files: set = field(default_factory=set)
    folders: set = field(default_factory=lambda: {"p", "p/deep"})
    states: list = field(default_factory=list)
    edit_at: int | None = None
    is_edited: bool = False

    def furnish(self):
        large = dict([self.draw.choice(sorted(LARGE.items()))]) if self.draw.random() < 0.2 else {}
        contents = NOTES | (AWKWARD | large if self.is_awkward else {})
        for name, content in contents.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content)
        self.files = set(contents)
        if self.is_awkward:
            (self.folder / "link.md").symlink_to("p/b.md")
            self.files.add("link.md")

    def path(self, name):
        absolute = str(self.folder / name)
        if not self.is_awkward or self.draw.random() < 0.8:
            return absolute
        return self.draw.choice(
            [
                f"{self.folder.name}/{name}",
                f"{self.folder}/./{name}",
                f"~/{os.path.relpath(absolute, Path.home())}",
                unicodedata.normalize("NFD", absolute),
            ]
        )

    def next_call(self, number):
        name = self.draw.choice(sorted(self.files))
        fresh = f"{self.draw.choice(['', *(f'{each}/' for each in sorted(self.folders))])}new{number}"
        match self.draw.choice(["write", "write", "create", "edit", "edit", "move", "move folder", "folder"]):
            case "write":
                endings = ["", "TOKEN=[redacted]\n", "caf\ufffd\n"] if self.is_awkward else [""]
                text = f"item 1\nwritten {number}\n{self.draw.choice(endings) if self.draw.random() < 0.3 else ''}"
                return call("files_write_file", path=self.path(name), content=text)
            case "create":
                self.files.add(fresh)
                return call("files_write_file", path=self.path(fresh), content=f"item 1\ncreated {number}\n")
            case "edit":
                old = self.draw.choice(["item 1", "item 1", " item 1 "])
                edits = [{"oldText": old, "newText": f"item 1\nedited {number}"}]
                return call("files_edit_file", path=self.path(name), edits=edits)
            case "move":
                self.files = self.files - {name} | {fresh}
                return call("files_move_file", source=self.path(name), destination=self.path(fresh))
            case "move folder":
                return self.move_folder(self.draw.choice(sorted(self.folders)), f"moved{number}")
        self.folders.add(fresh)
        return call("files_create_directory", path=self.path(fresh))

    def move_folder(self, source, destination):
        def renamed(names):
            inside = {name for name in names if f"{name}/".startswith(f"{source}/")}
            return names - inside | {destination + name.removeprefix(source) for name in inside}

        self.files = renamed(self.files)
        self.folders = renamed(self.folders)
        return call("files_move_file", source=self.path(source), destination=self.path(destination))

    def edit_by_hand(self):
        names = [name for name, content in snapshot(self.folder).items() if isinstance(content, bytes)]
        file = self.folder / self.draw.choice(sorted(names))
        file.write_bytes(MINE + file.read_bytes() if self.draw.random() < 0.5 else file.read_bytes() + b"\n" + MINE)
        self.is_edited = True

    def before_command(self):
        """Record the disk before and after the person's chance to edit between two commands of a plan."""
        before = snapshot(self.folder)
        if len(self.states) == self.edit_at:
            self.edit_by_hand()
        self.states.append((before, snapshot(self.folder)))


def shown_lines(content):
    text = mark_tabs_and_crlf(content.decode().replace(SECRET, "[redacted]"))
    return Counter(map(escape_invisible, text.split("\n") if text else ()))


def check_call(shown, before, after):
    """What a call has destroyed must be in its diff, or else the page must have warned of it."""
    gone = list((Counter(before.values()) - Counter(after.values())).elements())
    come = list((Counter(after.values()) - Counter(before.values())).elements())
    if shown["warnings"]:
        assert shown["undo"] == "final", shown
    elif gone or come:
        old, new = (shown_lines(b"".join(contents)) for contents in (gone, come))
        lines = shown["diff"].split("\n")[2:]
        removed, added = (Counter(line[1:] for line in lines if line[0] == sign) for sign in "-+")
        assert (len(gone) <= 1, removed - added, added - removed) == (True, old - new, new - old), shown


def has_edit(state):
    return any(isinstance(content, bytes) and MINE in content for content in state.values())


async def run_plan(agent, played, tally):
    """Return the final status and the page, or None if the plan was refused."""
    calls = [played.next_call(number) for number in range(played.draw.randint(2, 5))]
    fails = played.draw.random() < 0.5
    calls += [call("files_move_file", source=played.path("missing"), destination=played.path("nowhere"))] * fails
    start = snapshot(played.folder)
    waiting = await agent.plan(*calls)
    if waiting["state"] != "AWAITING_APPROVAL":
        assert (played.is_awkward, waiting["state"], snapshot(played.folder)) == (True, "FAILED", start), waiting
        tally[waiting["error_code"]] += 1
        return None
    page = (await agent.desk.asks("approve", waiting["command_id"], "--show")).document
    if not played.is_awkward:
        assert (page["cautions"], page["point_of_no_return"]) == ({}, None), page
    moment = played.draw.choice([None, None, None, "waiting", "running"])
    played.edit_at = played.draw.randrange(len(calls) * 2) if moment == "running" else None
    if moment == "waiting":
        played.edit_by_hand()
    start = snapshot(played.folder)
    await agent.desk.approve(waiting)
    ended = await agent.settled(waiting)
    if ended["state"] == "AWAITING_APPROVAL":  # a call found something that the page did not show
        assert played.is_awkward, ended
        await agent.desk.asks("cancel", waiting["command_id"], "--reason", "Not shown.")
        ended = await agent.ended(waiting)
    tally[ended["state"]] += 1
    check_run(played, page, ended, start, is_disturbed=moment == "running" and played.is_edited)
    if not (played.is_awkward or played.is_edited):
        assert ended["state"] == ("FAILED" if fails else "SUCCESS"), ended
    return ended, page


def check_run(played, page, ended, start, *, is_disturbed):
    end = snapshot(played.folder)
    afters = [*(before for before, _ in played.states[1:]), end]
    ran = positions(ended, "DONE", "UNDONE", "UNDO_FAILED")
    for position in ran:
        check_call(page["calls"][position - 1], played.states[position - 1][1], afters[position - 1])
    is_warned = any(page["calls"][position - 1]["warnings"] for position in ran)
    assert has_edit(end) or not played.is_edited or (is_warned and is_disturbed), ended
    is_promised = all(page["calls"][position - 1]["undo"] != "final" for position in ran)
    if ended["state"] != "SUCCESS" and is_promised and not is_disturbed:
        assert (ended["state"], end) == ("FAILED", start), ended


def positions(status, *states):
    ranges = [part.split("-") for state in states for part in status["calls"].get(state, "").split(", ") if part]
    return sorted(number for ends in ranges for number in range(int(ends[0]), int(ends[-1]) + 1))


async def undo_plan(agent, played, done, page, start, tally):
    played.edit_at = None
    is_untouched = not played.is_edited
    moment = played.draw.choice([None, None, "before", "waiting"])
    if moment == "before":
        played.edit_by_hand()
    undo = await agent.send("propose_undo", {"command_id": done["command_id"], "wait_seconds": 20})
    undo = await agent.settled(undo) if undo.get("next_action") == "wait" else undo
    if moment == "waiting":
        played.edit_by_hand()
    before = snapshot(played.folder)
    if undo.get("state") == "AWAITING_APPROVAL":
        await agent.desk.approve(undo)
        undo = await agent.settled(undo)
    end = snapshot(played.folder)
    tally[f"undo {undo.get('state', 'refused')}"] += 1
    assert undo.get("state") == "SUCCESS" or (undo.get("state") in (None, "FAILED") and end == before), undo
    assert has_edit(end) == has_edit(before), undo
    if is_untouched and moment is None and all(each["undo"] != "final" for each in page["calls"]):
        assert end == start, undo


@pytest.mark.parametrize(("release", "material"), [("newest", "awkward"), ("newest", "notes"), *OLDER])
async def test_the_page_tells_the_truth_about_the_disk(desk, tmp_path, monkeypatch, release, material):
    async def admit(*arguments):
        played.before_command()
        return await real_admit(*arguments)

    real_admit = plan_gates._admit
    monkeypatch.setattr(plan_gates, "_admit", admit)
    monkeypatch.setenv("API_TOKEN", SECRET)
    (root := tmp_path / "notes").mkdir()
    newest = installed("mcp-servers", "mcp-server-filesystem")
    command = [newest if release == "newest" else older_server("filesystem", release), root]
    await desk.wrapped("files", "--profile", "--env", "API_TOKEN", command=command)
    tally = Counter()
    async with planning(desk, "--uses", str(min(12 * ROUNDS, 1000))) as agent:
        for seed in range(SEED, SEED + ROUNDS):
            print(f"seed {seed}")
            played = Round(random.Random(f"{release} {material} {seed}"), root / f"r{seed}", material == "awkward")
            played.furnish()
            start = snapshot(played.folder)
            ended, page = await run_plan(agent, played, tally) or ({}, {})
            if ended.get("state") == "SUCCESS":
                await undo_plan(agent, played, ended, page, start, tally)
    print(tally)
    assert min(tally["SUCCESS"], tally["FAILED"]) > 0, tally
