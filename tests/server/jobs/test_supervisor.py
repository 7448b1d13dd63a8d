"""Background jobs keep running after errors."""

import asyncio
import logging

import pytest

from execution.store.batches.outage_log import OutageLog
from execution.store.errors import StoreUnavailable
from server.jobs.supervisor import restart_on_failure


@pytest.mark.parametrize("fault", [KeyError("nobody expected this"), asyncio.CancelledError()])
async def test_crashed_job_is_logged_and_restarted_until_cancelled(
    caplog: pytest.LogCaptureFixture, fault: BaseException
) -> None:
    begun, ended, again = 0, False, asyncio.Event()

    async def alert() -> None:
        nonlocal begun, ended
        begun += 1
        if begun == 1:
            raise fault
        again.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended = True

    with caplog.at_level(logging.ERROR):
        keeping = asyncio.create_task(restart_on_failure("attention", alert, again_s=0.0))
        async with asyncio.timeout(60):
            await again.wait()
    keeping.cancel()
    await asyncio.wait({keeping})
    assert (begun, ended, keeping.cancelled()) == (2, True, True)
    assert [record.getMessage() for record in caplog.records] == ["attention stopped unexpectedly and restarts in 0 s"]


@pytest.mark.parametrize("is_known", [False, True])
async def test_a_journal_outage_is_logged_once_and_the_job_resumes(caplog, is_known):
    outages, resumed, outage = [StoreUnavailable("the database cannot be reached")], asyncio.Event(), OutageLog()
    if is_known:
        outage.failed("heartbeat", outages[0], 0)

    async def job():
        if outages:
            raise outages.pop()
        resumed.set()
        await asyncio.Event().wait()

    supervising = asyncio.create_task(restart_on_failure("schedules", job, again_s=0.0, outage=outage))
    await resumed.wait()
    supervising.cancel()
    await asyncio.wait({supervising})
    assert [(record.levelname, record.exc_info) for record in caplog.records] == [("WARNING", None)]
