"""Runs the daily check of approved schedules on one of the workers."""

import asyncio
from functools import partial
from typing import Final

from execution.audit import ReviewOpener
from execution.audit.schedules import ScheduleCheck
from execution.engine.leased_saga import WorkerContext
from execution.ports import Ports
from server.jobs import schedule
from server.jobs.audit import ACTOR, PATIENCE_S, TURN_S
from server.runtime.installation import Installation

JOB: Final = "schedule_check"
EVERY_MS: Final = 86_400_000


async def check_schedules_daily(at: Installation, ports: Ports, worker: WorkerContext) -> None:
    """Run until cancelled."""
    check = ScheduleCheck(
        catalog=at.catalog,
        observer=at.build_observer(ports, worker.pace, PATIENCE_S),
        approvers=worker.approvers,
        files=ReviewOpener(store=at.store, clock=at.clock, ids=at.ids, actor=ACTOR),
    )
    while True:
        await asyncio.sleep(TURN_S)
        if await at.store.transact(
            partial(schedule.claim_job, name=JOB, now_ms=at.clock.now_ms(), every_ms=EVERY_MS), locks=schedule.LOCKS
        ):
            await check.run(at.tenant)
