"""Asks the inbox, the alerts and `remit doctor` about a home that this process serves."""

import asyncio

from server.jobs.alerts.digest import claim_due_alerts
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating

WAIT_MAX_S = 90
POLL_S = 0.25
"""A token has 500 queries, and they must last for the whole wait."""


async def status_saying(agent, status, words):
    """Wait until the command's status contains the words, and return it."""
    async with asyncio.timeout(WAIT_MAX_S):
        while True:
            status = await agent.send("query_command_status", {"command_id": status["command_id"], "wait_seconds": 0})
            if words in str(status):
                return status
            assert not status["done"], status
            assert status["state"] != "NEEDS_REVIEW", status
            await asyncio.sleep(POLL_S)


async def shown_to_people(desk):
    """Return the inbox's text, the alerts of the next two minutes by kind, and the doctor's report."""
    async with operating(desk) as operator:
        inbox = text(await operator.get("/"))
        alerts = await claim_due_alerts(operator.at, operator.at.clock.now_ms() + 120_000)
    return inbox, {alert.kind: alert for alert in alerts}, (await desk.asks("doctor")).document
