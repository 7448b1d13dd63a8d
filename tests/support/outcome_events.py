"""Runs senders of outcome events for a `Team`."""

import asyncio
import contextlib

import pytest

from execution.ports import WebhookEvent
from execution.store.commands import outcome_queue
from server.jobs.outcomes import send_outcomes
from tests.system.integration.world import eventually
from tests.testbeds.outcome_receiver import outcome_receiver

OLIVIA = ("--operator", "olivia")
TEST_EVENT = WebhookEvent(event_id="evt_1", kind="remit.test", data={})


@pytest.fixture
def receiver():
    with outcome_receiver() as server:
        yield server


@contextlib.asynccontextmanager
async def senders(team, count=2):
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(send_outcomes(team.at)) for _ in range(count)]
        yield
        for task in tasks:
            task.cancel()


async def set_webhook(team, name, url, *options):
    return (await team.run("webhook", "set", name, url, *OLIVIA, *options)).document


async def drained(team):
    async def is_empty():
        return not await team.at.store.read(outcome_queue.agents_with_notes)

    await eventually(is_empty, "an empty queue")
