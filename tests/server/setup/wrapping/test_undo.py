"""Undoing commands and plans on the reference filesystem server. Results are judged by the files' bytes."""

import json
import re

import pytest

from execution.core.calls.undo import SAVED_MS
from server.jobs.journal.saved_values import expire_saved_values
from tests.server.setup.wrapping.profiled import FILES, approved, edit, move, plan, serving, undo, write
from tests.support.wrapping.undo import contents

pytestmark = [pytest.mark.slow, pytest.mark.services]
TEXTS = [
    "",
    "no final newline",
    "one\r\ntwo\r\n",
    "\ufeffone\nwith a BOM\n",
    "one\rold Mac\r\nand mixed\n\n\n",
    "  one ${args.path} {{x}} \\n \x00 \u2028 😀 \t",
    '{"error": "one", "n": 1.0}',
]


@pytest.fixture
async def notes(desk, tmp_path):
    (folder := tmp_path / "notes").mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    return folder


async def test_the_undo_of_a_plan_restores_every_byte_of_overwritten_and_edited_files(desk, notes):
    calls = []
    for number, text in enumerate(TEXTS):
        (notes / f"{number}.md").write_bytes(text.encode())
        calls.append(write(notes / f"{number}.md", TEXTS[number - 1]))
        if "one" in text:
            (notes / f"edited-{number}.md").write_bytes(text.encode())
            calls.append(edit(notes / f"edited-{number}.md", "one", "two"))
    start = contents(notes)
    async with serving(desk) as agent:
        done = await plan(agent, "Change all", calls)
        assert (done["state"], contents(notes).items() & start.items()) == ("SUCCESS", set()), done
        undone = await undo(agent, done)
        assert (undone["state"], contents(notes)) == ("SUCCESS", start), undone
        assert (await agent.settled(done))["undone_by"] == undone["command_id"]
        assert (await undo(agent, done))["code"] == "already_undone"


async def test_a_new_conversation_finds_its_change_undoes_it_once_and_is_told_so_later(desk, notes):
    (file := notes / "budget.md").write_text("Rent 219\n")
    async with serving(desk) as agent:
        done = await agent.run(*write(file, "Rent 2190\n"))
    async with serving(desk) as agent:
        (listed,) = (await agent.send("query_command_status", {}))["commands"]
        (found,) = (await agent.send("query_command_status", {"search": "budget.md"}))["commands"]
        assert (listed["title"], found["command_id"]) == ("Overwrite budget.md", done["command_id"])
        undone = await undo(agent, listed)
        assert {"-Rent 2190", "+Rent 219"} <= set(agent.desk.shown.diff(whole=True))
        assert (undone["state"], file.read_text()) == ("SUCCESS", "Rent 219\n")

        file.write_text("Rent 2190\n")
        again = await undo(agent, listed)
        assert (again["deduplicated"], again["command_id"], file.read_text()) == (
            True,
            undone["command_id"],
            "Rent 2190\n",
        )
        retried = await agent.settled(done)
        assert (retried["undone_by"], retried["live"], "undone" in retried["say_to_user"]) == (
            undone["command_id"],
            False,
            True,
        )
        assert (await undo(agent, undone))["code"] == "not_undoable"
    async with serving(desk, "--agent", "other") as stranger:
        assert (await undo(stranger, done))["code"] == "command_not_found"


@pytest.mark.behaviour("undo.keeps-changes")
async def test_an_undo_never_overwrites_a_later_change(desk, notes):
    (file := notes / "a.md").write_text("old")
    async with serving(desk) as agent:
        done = await agent.run(*write(file, "new"))
        waiting = await agent.send("propose_undo", {"command_id": done["command_id"], "wait_seconds": 20})
        file.write_text("mine")
        assert ((await approved(agent, waiting))["error_code"], file.read_text()) == ("changed_since", "mine")
        assert (await undo(agent, done))["error_code"] == "changed_since"
        file.write_text("new")
        assert ((await undo(agent, done))["state"], file.read_text()) == ("SUCCESS", "old")

        both = await plan(agent, "Two", [write(file, "1"), move(file, notes / "b.md"), write(notes / "c.md", "2")])
        (notes / "b.md").write_text("mine")
        refused = await undo(agent, both)
        assert (refused["state"], "changed_since" in json.dumps(refused)) == ("FAILED", True)
        assert contents(notes) == {"b.md": b"mine", "c.md": b"2"}
        (notes / "b.md").write_text("1")
        proposed = (await desk.asks("undo", both["command_id"])).document
        assert (await desk.asks("undo", both["command_id"])).document == proposed | {"deduplicated": True}
        assert '"Undo: Two" (plan)' in (await desk.asks("ls", as_json=False)).stdout
        assert (await approved(agent, await agent.settled(proposed)))["state"] == "SUCCESS"
    assert contents(notes) == {"a.md": b"old"}


async def test_a_blocked_undo_names_the_later_commands_on_its_file(desk, notes):
    (file := notes / "a.md").write_text("old")
    async with serving(desk) as agent:
        first = await agent.run(*write(file, "1"))
        second = await agent.run(*write(file, "2"))
        await agent.run(*write(notes / "other.md", "3"))
        moved = await agent.run(*move(file, notes / "b.md"))
        blocked = await undo(agent, first)
    advice = (await desk.asks("why", blocked["command_id"])).document["next"]
    assert re.findall(r"cmd_\w+", advice) == [each["command_id"] for each in (moved, second, first)]


async def test_what_cannot_be_restored_is_refused_and_large_files_and_folders_move_back(desk, notes):
    (notes / "latin.txt").write_bytes(b"Gr\xf6\xdfe")
    (notes / "long.txt").write_text("line\n" * 220_000)
    (notes / "huge.txt").write_text("x" * 9_000_000)
    (notes / "photos").mkdir()
    (notes / "photos/a.jpg").write_bytes(bytes(range(256)) * 50_000)
    async with serving(desk) as agent:
        for name, why in (
            ("latin.txt", "not UTF-8"),
            ("long.txt", "larger than 1 MiB"),
            ("huge.txt", "too large to read"),
        ):
            refused = await undo(agent, await agent.run(*write(notes / name, "short")))
            assert (refused["code"], why in refused["fix"]) == ("not_undoable", True), refused
        start = contents(notes)
        calls = [move(notes / "photos/a.jpg", notes / "photos/b.jpg"), move(notes / "photos", notes / "pictures")]
        done = await plan(agent, "Rename", [*calls, write(notes / "pictures/index.md", "b.jpg")])
        assert ((await undo(agent, done))["state"], contents(notes)) == ("SUCCESS", start)


@pytest.mark.behaviour("readme.undo-period")
async def test_saved_values_expire_and_are_erased_with_their_command(desk, notes):
    (first := notes / "a.md").write_text("first\n" + "filler\n" * 20 + "far from the edit")
    (second := notes / "b.md").write_text("a private line")

    def is_stored(text):
        return any(text in file.read_bytes() for file in desk.home.glob("remit.db*") if file.is_file())

    async with serving(desk) as agent:
        at = agent.desk.at
        edited = await agent.run(*edit(first, "first", "1st"))
        await expire_saved_values(at, at.clock.now_ms() + SAVED_MS - 60_000)
        assert (await desk.asks("undo", edited["command_id"])).code == 0
        written = await agent.run(*write(second, "public"))
        other = await agent.run(*write(notes / "c.md", "x"))
        await undo(agent, written)
        await expire_saved_values(at, at.clock.now_ms() + SAVED_MS + 60_000)
        assert "30 days" in (await undo(agent, other))["fix"]
    assert is_stored(b"a private line")
    key = ("--operator-key", str(next(desk.home.glob("operators/*.pem"))))
    erased = await desk.asks("artifact", "erase", written["command_id"], "--reason", "asked for", "--yes", *key)
    assert (erased.code, is_stored(b"a private line")) == (0, False), erased.stdout
    assert (await desk.asks("verify")).code == 0
