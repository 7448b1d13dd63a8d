"""`remit watch` streams events and reports the outcome in its exit code."""

import asyncio
import json
import os
import pty
import select
import sqlite3
import subprocess
import sys
import time
from contextlib import asynccontextmanager
from typing import Any

import pytest

from execution.store.commands.journal import last_position
from execution.views.event_tail import JournalFollower
from server.cli.history.watch import EVENTS_SHOWN
from server.machine import SystemClock
from tests.support.desk import Desk, Finished
from tests.system.e2e.world import environment
from tests.system.integration.world import World, eventually, proposal


def documents(done: Finished) -> list[dict[str, Any]]:
    """Every line is a document of its own."""
    return [json.loads(line) for line in done.stdout.splitlines()]


@asynccontextmanager
async def watched(office, *words, **options):
    """Run `remit watch` around the block. Its timeout ends once it has read everything that the block wrote."""
    take, awake_s, idle_polls = JournalFollower.next_entries, SystemClock.awake_s, []

    async def counted(self):
        entries = await take(self)
        idle_polls.append(not entries)
        return entries

    async def caught_up():
        return sum(idle_polls) >= 3 or watching.done()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(JournalFollower, "next_entries", counted)
        watching = asyncio.create_task(office.asks("watch", *words, "--timeout", "4m", **options))
        try:
            await eventually(caught_up, "watch starts")
            yield watching
            idle_polls.clear()
            await eventually(caught_up, "watch reads the new events")
        finally:
            patch.setattr(SystemClock, "awake_s", lambda self: awake_s(self) + 240)
            await watching


@pytest.mark.behaviour("watch.follows")
async def test_watch_streams_events_until_the_command_awaits_approval(world: World, office: Desk) -> None:
    command_id = await world.accepted()
    watching = asyncio.create_task(office.asks("watch", command_id))
    await world.settle(command_id)
    done = await watching
    *events, end = documents(done)
    assert (done.code, end["state"], end["exit"], end["done"]) == (6, "AWAITING_APPROVAL", 6, False)
    told = [event["type"] for event in events]
    assert told == await world.facts(command_id)
    assert [event["position"] for event in events] == sorted(event["position"] for event in events)
    assert {event["step"] for event in events} >= {"CREATE_WORDPRESS_DRAFT", "VALIDATE_PUBLICATION"}


async def test_watch_exit_code_reflects_the_command_outcome(world: World, office: Desk) -> None:
    published = await world.published(proposal(article="first", slug="first"))
    assert (await office.asks("watch", published)).code == 0
    rejected = await world.until_approval(proposal(article="second", slug="second"))
    await world.operations.reject(rejected, operator="operator:olivia", reason="no")
    await world.settle(rejected)
    assert (await office.asks("watch", rejected)).code == 1
    held = await world.accepted(proposal(article="third", slug="third"))
    await world.operations.hold(held, operator="operator:olivia", reason="wait")
    assert (await office.asks("watch", held)).code == 6


async def test_watch_forever_continues_past_the_approval_wait(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    async with watched(office, command_id, "--forever", "--events", as_json=False) as watching:
        await world.approve(command_id)
        await world.settle(command_id)
    done = await watching
    assert done.code == 0
    assert done.stdout.splitlines()[-1].startswith("SUCCESS: ")
    assert " APPROVED " in done.stdout


@pytest.mark.behaviour("people.first-look")
async def test_text_output_shows_key_events_and_json_output_shows_all(world: World, office: Desk) -> None:
    command_id = await world.published()
    events = (await office.asks("journal", command_id)).document["events"]
    told = (await office.asks("journal", command_id, as_json=False)).stdout
    assert f"of {len(events)} events" in told
    shown = [line for line in told.splitlines() if line[:2] == "20"]
    assert 0 < len(shown) < 0.7 * len(events)
    for word in ("APPROVED", "FENCED", "attempt 1, FIRST", "PRE_PIVOT → POST_PIVOT", "PRESENT, verify"):
        assert word in told
    for word in ("PLANNED", "ENQUEUED", "CLAIMED", "{", command_id):
        assert word not in told
    (line,) = (await office.asks("watch", command_id, as_json=False)).stdout.splitlines()
    assert line.startswith("SUCCESS: ")
    followed = (await office.asks("watch", command_id, "--events", as_json=False)).stdout.splitlines()
    assert len(followed) == EVENTS_SHOWN + 1
    assert "SUCCEEDED" in followed[-3]


async def test_watch_all_streams_only_new_events_from_every_command(world: World, office: Desk) -> None:
    before = await world.accepted(proposal(article="first", slug="first"))
    position = await world.store.read(last_position)
    async with watched(office, "--all") as watching:
        others = [await world.accepted(proposal(article=name, slug=name)) for name in ("second", "third")]
        for command_id in others:
            await world.settle(command_id)
    events = documents(await watching)
    assert {event["command_id"] for event in events} >= set(others)
    assert all(event["position"] > position or event["command_id"] != before for event in events)


async def test_event_committed_late_at_a_lower_position_is_not_missed(world: World) -> None:
    command_id = await world.accepted()
    with sqlite3.connect(world.database) as database:
        (last,) = database.execute("SELECT max(position) FROM events").fetchone()
        move = "UPDATE events SET position = ? WHERE position = ?"
        database.execute(move, (last + 5, last))  # the last one stands after a gap
        database.commit()
        follower = JournalFollower(world.store, world.clock)
        first = [entry.position for entry in await follower.next_entries()]
        assert (first[-1], await follower.next_entries()) == (last + 5, ())
        database.execute(move, (last + 2, last - 1))  # as if another transaction had taken its time
        database.commit()
    database.close()
    assert [entry.position for entry in await follower.next_entries()] == [last + 2]
    assert await follower.next_entries() == ()
    assert command_id


@pytest.mark.parametrize(
    "words", [("watch",), ("watch", "cmd_x", "--all"), ("watch", "cmd_x", "--timeout", "soon"), ("watch", "--forever")]
)
def test_ambiguous_watch_arguments_are_a_usage_error(desk: Desk, words: tuple[str, ...]) -> None:
    refused = desk.remit(*words)
    assert (refused.code, refused.error) == (2, "usage")


async def test_watch_renders_steps_and_events_on_a_terminal(world: World, office: Desk) -> None:
    command_id = await world.until_approval()
    words = [sys.executable, "-m", "server", "watch", command_id, "--events", "--home", str(office.home)]
    shown, code = await asyncio.to_thread(on_a_terminal, words)
    assert code == 6
    for word in ("HUMAN_APPROVAL", "AWAITING_APPROVAL", "APPROVAL_REQUESTED"):
        assert word in shown


def on_a_terminal(words: list[str], within_s: float = 90.0) -> tuple[str, int]:
    """What a process draws on a terminal of its own."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(words, stdin=theirs, stdout=theirs, stderr=theirs, env=environment(COLUMNS="200"))
    os.close(theirs)
    drawn, until = b"", time.monotonic() + within_s
    while time.monotonic() < until:
        ready, _, _ = select.select([ours], [], [], 1.0)
        if not ready:
            continue
        try:
            chunk = os.read(ours, 65_536)
        except OSError:  # the other end is closed
            break
        drawn += chunk
        if not chunk:
            break
    os.close(ours)
    return drawn.decode(), process.wait(timeout=within_s)


def test_watch_prints_no_error_when_its_output_pipe_closes(desk: Desk) -> None:
    words = f"{sys.executable} -m server watch --all --timeout 1s --home {desk.home}"
    done = subprocess.run(
        ["bash", "-o", "pipefail", "-c", f"{words} | true"],
        env=environment(),
        capture_output=True,
        text=True,
        timeout=90,
    )
    assert done.stderr == ""
