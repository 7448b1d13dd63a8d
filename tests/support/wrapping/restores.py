"""Restores a home's journal from a backup, and follows its calls through their reviews."""

import asyncio
import contextlib
import shutil
import sqlite3

from execution.plans import gates as plan_gates
from tests.server.setup.wrapping.profiled import serving, until


def back_up(desk):
    with (
        contextlib.closing(sqlite3.connect(desk.home / "remit.db")) as journal,
        contextlib.closing(sqlite3.connect(desk.home.parent / "backup.db")) as copy,
    ):
        journal.backup(copy)


async def operator(desk, *words):
    done = await desk.asks(*words)
    assert done.code == 0, done.stdout
    return done.document


@contextlib.asynccontextmanager
async def restored(desk):
    """Put the backup in the journal's place, and yield an agent while writes are still frozen."""
    for file in desk.home.glob("remit.db-*"):
        file.unlink()
    shutil.move(desk.home.parent / "backup.db", desk.home / "remit.db")
    await operator(desk, "ls")
    async with serving(desk) as agent:
        yield agent


async def reaches(agent, status, state):
    async with asyncio.timeout(60):
        while True:
            found = await agent.send("query_command_status", {"command_id": status["command_id"], "wait_seconds": 1})
            if found["state"] == state:
                return found
            await asyncio.sleep(0.2)  # a status that needs a person returns at once, and queries are rate-limited


async def found_not_run(desk, status):
    await until(lambda: desk.remit("status", status["command_id"]).document["phase"] == "PRE_PIVOT")


async def reviews(desk):
    return {each["command_id"]: each for each in (await operator(desk, "review", "ls"))["reviews"]}


def compared_calls(desk):
    """Return, for each open review, how many calls of its plan had finished when a worker last read the objects."""
    listed = desk.remit("review", "ls").document["reviews"]
    shown = (desk.remit("review", "show", each["review_id"]).document for each in listed)
    return [each["facts"].get("finished_calls") for each in shown]


async def review_text(desk, status):
    review_id = (await reviews(desk))[status["command_id"]]["review_id"]
    return " ".join((await desk.asks("review", "show", review_id, as_json=False)).stdout.split())


async def rule(desk, status, verdict):
    """Return why a worker refused the ruling, or None."""
    review_id = (await reviews(desk))[status["command_id"]]["review_id"]
    await operator(desk, "review", "rule", review_id, "--as", verdict, "--reason", "checked")
    await until(lambda: all(each["ruling"] is None for each in desk.remit("review", "ls").document["reviews"]))
    return (await reviews(desk)).get(status["command_id"], {}).get("last")


async def propose_plan(agent, *calls):
    listed = [{"tool": f"propose_{name}", "arguments": arguments} for name, arguments in calls]
    return await agent.settled(await agent.send("propose_plan", {"title": "Tidy up", "calls": listed}))


def back_up_before_second_call(desk, monkeypatch):
    """Make the backup when a plan's first call has finished and its second was just admitted."""
    admit = plan_gates._admit

    async def back_up_after_admission(drive, now, link):
        result = await admit(drive, now, link)
        if link.position == 2 and not (desk.home.parent / "backup.db").exists():
            back_up(desk)
        return result

    monkeypatch.setattr(plan_gates, "_admit", back_up_after_admission)
