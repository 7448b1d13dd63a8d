"""After a restore, Remit reads the reference servers to find out which writes happened after the backup."""

import contextlib
import json
import sqlite3
import sys

import pytest

from tests.server.setup.wrapping.console import count_of, operating
from tests.server.setup.wrapping.profiled import FILES, approved, edit, graph, move, serving, undo, until, write
from tests.support.wrapping.restores import (
    back_up,
    back_up_before_second_call,
    compared_calls,
    operator,
    propose_plan,
    reaches,
    restored,
    review_text,
    reviews,
    rule,
)
from tests.testbeds.third_party.servers import HERE, memory_server
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = [pytest.mark.slow, pytest.mark.services]


@pytest.fixture
async def notes(desk, tmp_path):
    folder = tmp_path / "notes"
    folder.mkdir()
    await desk.wrapped("files", command=[FILES(), folder])
    return folder


def contents(folder):
    return {path.name: path.read_text() for path in folder.iterdir() if path.is_file()}


def file_calls(notes, name):
    for kind in ("edit", "write", "move"):
        (notes / f"{name}-{kind}").write_text("budget\n")
    return [
        edit(notes / f"{name}-edit", "budget", "budget for 2027"),
        write(notes / f"{name}-write", "plan\n"),
        write(notes / f"{name}-new", "new\n"),
        move(notes / f"{name}-move", notes / f"{name}-moved"),
    ]


def memory_calls(name):
    entity = {"name": name, "entityType": "note", "observations": ["new"]}
    return [
        ("memory_create_entities", {"entities": [entity]}),
        ("memory_add_observations", {"observations": [{"entityName": "old", "contents": [name]}]}),
    ]


async def test_writes_that_ran_are_adopted_and_the_others_continue_without_a_review(desk, notes, tmp_path):
    memory = tmp_path / "graph.jsonl"
    memory.write_text(json.dumps({"type": "entity", "name": "old", "entityType": "note", "observations": []}))
    await desk.wrapped("memory", command=memory_server(memory))
    async with serving(desk) as agent:
        ran, waiting = [
            [await agent.propose(*call) for call in (*file_calls(notes, name), *memory_calls(name))]
            for name in ("ran", "waiting")
        ]
        back_up(desk)
        for status in ran:
            assert (await approved(agent, status))["state"] == "SUCCESS"
    before = (contents(notes), graph(memory))
    async with restored(desk) as agent:
        for status in ran:
            await reaches(agent, status, "SUCCESS")
        waiting = [await reaches(agent, status, "AWAITING_APPROVAL") for status in waiting]
        assert (contents(notes), graph(memory)) == before
        await operator(desk, "freeze", "off")
        for status in waiting:
            assert (await approved(agent, status))["state"] == "SUCCESS"
        assert await reviews(desk) == {}
        texts = {"edit": "budget for 2027\n", "write": "plan\n", "new": "new\n", "moved": "budget\n"}
        assert contents(notes) == {f"{name}-{kind}": texts[kind] for name in ("ran", "waiting") for kind in texts}
        assert [json.loads(each)["observations"] for each in graph(memory)] == [["ran", "waiting"], ["new"], ["new"]]

        assert (await undo(agent, ran[0]))["code"] == "not_undoable"  # the value that it replaced is lost
        assert (await undo(agent, waiting[0]))["state"] == "SUCCESS"
    await operator(desk, "verify")


async def test_an_approved_edit_is_applied_once_whether_or_not_it_ran_after_the_backup(desk, notes):
    statuses = {}
    async with serving(desk) as agent:
        for name in ("kept", "reverted"):
            (notes / name).write_text("budget\n")
            statuses[name] = await agent.propose(*edit(notes / name, "budget", "budget for 2027"))
    for status in statuses.values():
        await desk.approve(status)
    back_up(desk)
    async with serving(desk) as agent:
        await reaches(agent, statuses["reverted"], "SUCCESS")
    (notes / "reverted").write_text("budget\n")  # as if it had not run
    async with restored(desk) as agent:
        await reaches(agent, statuses["kept"], "SUCCESS")
        await reaches(agent, statuses["reverted"], "HELD")
        assert (notes / "reverted").read_text() == "budget\n"
        await operator(desk, "freeze", "off")
        await reaches(agent, statuses["reverted"], "SUCCESS")
        assert await reviews(desk) == {}
    assert contents(notes) == dict.fromkeys(statuses, "budget for 2027\n")


@pytest.mark.parametrize("has_readings", [True, False], ids=["with_readings", "with_only_the_preview"])
async def test_an_edit_that_was_changed_again_cannot_be_ruled_absent(desk, notes, has_readings):
    calls = file_calls(notes, "a")[:2]
    (notes / "untouched").write_text("budget\n1\n2\n3\n")
    async with serving(desk) as agent:
        edited, written = [await agent.propose(*call) for call in calls]
        untouched = await agent.propose(*edit(notes / "untouched", "budget", "budget for 2027"))
        back_up(desk)
        for status in (edited, written):
            assert (await approved(agent, status))["state"] == "SUCCESS"
    if not has_readings:  # as for a call that a rule approved
        with contextlib.closing(sqlite3.connect(desk.home.parent / "backup.db")) as copy, copy:
            assert copy.execute("DELETE FROM attachments WHERE kind = 'proposed'").rowcount == 3
    (notes / "a-edit").write_text("budget for 2027\nby a person\n")
    (notes / "untouched").write_text("budget\n1\n2\n3\nby a person\n")
    async with restored(desk) as agent:
        await reaches(agent, written, "SUCCESS")
        await reaches(agent, untouched, "AWAITING_APPROVAL")
        await reaches(agent, edited, "NEEDS_REVIEW")
        (review,) = (await reviews(desk)).values()
        assert review["cause"] == "state_changed"
        shown = await desk.asks("review", "show", review["review_id"], as_json=False)
        assert "cannot check" not in " ".join(shown.stdout.split())
        await operator(desk, "freeze", "off")
        assert await rule(desk, edited, "absent") == "refused: state_changed"
        assert await rule(desk, edited, "present") is None
        await reaches(agent, edited, "SUCCESS")
    assert (notes / "a-edit").read_text() == "budget for 2027\nby a person\n"


async def test_an_undo_that_ran_is_adopted_and_calls_that_did_not_run_still_wait(desk, notes):
    """These wait: another undo, a write that would change nothing, and one that follows a known write."""
    (notes / "same").write_text("same\n")
    (notes / "twice").write_text("first\n")
    async with serving(desk) as agent:
        calls = (write(notes / "same", "same\n"), write(notes / "twice", "2nd\n"), write(notes / "twice", "3rd\n"))
        unchanged, second, third = [await agent.propose(*call) for call in calls]
        assert (await approved(agent, second))["state"] == "SUCCESS"
        done = [await agent.run(*call) for call in file_calls(notes, "a")[:2]]
        asked = [await agent.send("propose_undo", {"command_id": each["command_id"]}) for each in done]
        ran, other_undo = [await agent.settled(each) for each in asked]
        back_up(desk)
        assert (await approved(agent, ran))["state"] == "SUCCESS"

    async with restored(desk) as agent:
        await reaches(agent, ran, "SUCCESS")
        await reaches(agent, unchanged, "AWAITING_APPROVAL")
        waiting = [await reaches(agent, each, "AWAITING_APPROVAL") for each in (third, other_undo)]
        await operator(desk, "freeze", "off")
        assert [(await approved(agent, each))["state"] for each in waiting] == ["SUCCESS"] * 2
        assert await reviews(desk) == {}
    as_before = dict.fromkeys(("a-edit", "a-write", "a-move"), "budget\n")
    assert contents(notes) == as_before | {"same": "same\n", "twice": "3rd\n"}


async def test_a_plan_can_continue_if_nothing_has_changed_and_cannot_if_its_calls_ran(desk, notes):
    async with serving(desk) as agent:
        ran, waiting, held = [await propose_plan(agent, *file_calls(notes, name)[::-1]) for name in "abc"]
        await operator(desk, "freeze", "on", "--reason", "backup")
        await desk.approve(held)
        await reaches(agent, held, "HELD")
        back_up(desk)
        await operator(desk, "cancel", held["command_id"])
        await operator(desk, "freeze", "off")
        assert (await approved(agent, ran))["state"] == "SUCCESS"
    async with restored(desk) as agent:
        waiting = await reaches(agent, waiting, "AWAITING_APPROVAL")
        shown = await desk.asks("approve", waiting["command_id"], "--show", as_json=False)
        assert "been rolled back" in " ".join(shown.stdout.split())
        await until(lambda: compared_calls(desk) == [0, 0])
        await operator(desk, "freeze", "off")
        assert "ran and were rolled back" in await review_text(desk, held)
        assert await rule(desk, held, "continue") is None
        await reaches(agent, held, "SUCCESS")
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
        assert "calls 1, 2, 3, 4" in await review_text(desk, ran)
        assert await rule(desk, ran, "continue") == "refused: state_changed"
        assert await rule(desk, ran, "abandon") is None
        await reaches(agent, ran, "PARTLY_DONE")
    assert [(notes / f"{name}-edit").read_text() for name in "abc"] == ["budget for 2027\n"] * 3


@pytest.mark.parametrize("last_call_ran", [False, True])
async def test_a_plan_that_was_backed_up_during_a_write_repeats_nothing(desk, tmp_path, last_call_ran):
    notes = tmp_path / "notes"
    notes.mkdir()
    relay = tmp_path / "relay"
    relay.mkdir()
    for name in ("writes", "hang-2"):
        (relay / name).touch()
    await desk.wrapped("files", "--profile", command=[sys.executable, HERE / "plan_relay.py", relay, FILES(), notes])
    (notes / "a").write_text("budget\n")
    calls = (move(notes / "a", notes / "b"), edit(notes / "b", "budget", "budget for 2027"), write(notes / "c", "b\n"))
    async with serving(desk) as agent:
        status = await propose_plan(agent, *calls)
        await desk.approve(status)
        await until(lambda: len((relay / "writes").read_text().split()) == 2)
        back_up(desk)
    if last_call_ran:
        (notes / "c").write_text("b\n")
    async with restored(desk) as agent:
        await operator(desk, "freeze", "off")
        await until(lambda: compared_calls(desk) == [2])  # a ruling is bound to the facts that it was signed for
        if last_call_ran:
            assert await rule(desk, status, "continue") == "refused: state_changed"
        else:
            assert await rule(desk, status, "continue") is None
            await reaches(agent, status, "SUCCESS")
    assert contents(notes) == {"b": "budget for 2027\n", "c": "b\n"}
    assert len((relay / "writes").read_text().split()) == (2 if last_call_ran else 3)


@pytest.mark.parametrize("left", ["old\n", "first\n", "second\n"], ids=["rolled back", "not run", "ran"])
async def test_a_call_of_a_plan_is_compared_with_what_the_earlier_calls_left(desk, notes, monkeypatch, left):
    note = notes / "a"
    note.write_text("old\n")
    back_up_before_second_call(desk, monkeypatch)
    async with serving(desk) as agent:
        status = await propose_plan(agent, write(note, "first\n"), write(note, "second\n"))
        assert (await approved(agent, status))["state"] == "SUCCESS"
    note.write_text(left)
    modified_at = note.stat().st_mtime_ns
    async with restored(desk) as agent:
        await operator(desk, "freeze", "off")
        if left != "second\n":
            await until(lambda: 1 in compared_calls(desk))
        if left == "old\n":
            assert "lists call 1 as done" in await review_text(desk, status)
            assert await rule(desk, status, "continue") == "refused: state_changed"
        else:
            assert left == "second\n" or await rule(desk, status, "continue") is None
            await reaches(agent, status, "SUCCESS")
    assert note.read_text() == ("old\n" if left == "old\n" else "second\n")
    assert (note.stat().st_mtime_ns == modified_at) == (left != "first\n")


async def test_a_call_that_cannot_be_read_is_listed_once_under_its_title(desk, tmp_path):
    await desk.wrapped("chat", command=Upstream(tmp_path / "server", tool("send_message")).command)
    async with serving(desk) as agent:
        status = await agent.propose("chat_send_message", {"text": "hello"})
        back_up(desk)
    async with restored(desk) as agent, operating(desk) as console:
        await reaches(agent, status, "NEEDS_REVIEW")
        review = (await reviews(desk))[status["command_id"]]
        assert review["title"].startswith("Send message")
        assert "Send" in (await desk.asks("review", "ls", as_json=False)).stdout
        inbox = await console.get("/")
        assert (count_of(inbox), review["review_id"] in inbox.text, "/approvals/" in inbox.text) == (1, True, False)
        assert review["review_id"] in (await console.proposal(status)).text

        assert await rule(desk, status, "absent") is None
        inbox = await console.get("/")
        assert (count_of(inbox), f"/approvals/{status['command_id']}" in inbox.text) == (1, True)
