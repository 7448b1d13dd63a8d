"""Runs a change in batches, and acts while one batch is in flight."""

import asyncio
import contextlib
from unittest.mock import patch

import pytest

from adapters.database.batches import pacing
from adapters.database.batches.job import Job
from tests.adapters.database.batches.running import INCREMENT, in_batches, items
from tests.support.connectors import connected
from tests.support.database.writes import home_for

ROWS = 80
SIZE = pacing.FIRST_ROWS
CHANGE = in_batches(INCREMENT, ROWS)


@pytest.fixture(autouse=True)
def equal_batches(monkeypatch):
    monkeypatch.setattr(pacing, "ROWS_MAX", SIZE)
    monkeypatch.setattr(pacing, "TARGET_S", 30)
    monkeypatch.setattr(pacing, "LIMIT_S", 30)


@contextlib.asynccontextmanager
async def stock(db, folder):
    db.sql(items(ROWS))
    async with connected(await asyncio.to_thread(home_for, db, folder)) as agent:
        yield agent


@contextlib.asynccontextmanager
async def during_batch(agent, status, number):
    """Approve a command, and run the block while this batch has passed its fence."""
    reached, released = asyncio.Event(), asyncio.Event()
    apply = Job.apply

    async def held(job):
        made = job.call.progress.batches if job.call.progress else 0
        if job.call.original is None:  # a change's first batch only chooses the rows
            made -= 1
        if job.call.command_id == status["command_id"] and made == number - 1:
            reached.set()
            await released.wait()
        return await apply(job)

    with patch.object(Job, "apply", held):
        await agent.desk.approve(status)
        await asyncio.wait_for(reached.wait(), 60)
        try:
            yield
        finally:
            released.set()


async def operator(agent, *words):
    done = await agent.desk.asks(*words)
    assert done.code == 0, done.stdout
    return done.document


async def status_when(agent, status, condition):
    async with asyncio.timeout(60):
        while True:
            found = (await agent.desk.asks("status", status["command_id"])).document
            if condition(found):
                return found


def total(db):
    return db.sql("SELECT sum(n) FROM item")[0][0]
