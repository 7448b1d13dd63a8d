"""A database outage is logged when it begins and ends, not on every poll."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest.mock import AsyncMock

import psycopg
import pytest

from execution.bus import network
from execution.store.batches.outage_log import REMINDER_S, OutageLog
from execution.store.errors import StoreUnavailable
from execution.store.sql.driver_errors import from_driver_error
from execution.worker import Worker
from server.jobs import heartbeat
from server.jobs.journal import restore_check
from server.machine import SystemClock

DOWN, BACK = "the journal is unavailable: connection refused", "the journal is available again"


@pytest.fixture
def two_outages():
    down = StoreUnavailable("connection refused")
    return AsyncMock(side_effect=[None, down, down, down, None, None, down, down, None, asyncio.CancelledError])


@pytest.fixture
def at():
    return SimpleNamespace(store=SimpleNamespace(outage=OutageLog()), clock=SystemClock())


def logged(caplog, name="remit.store"):
    return [record.message for record in caplog.records if record.name == name and record.levelname == "WARNING"]


async def test_a_worker_loop_logs_each_outage_once(at, two_outages, caplog):
    with pytest.raises(asyncio.CancelledError):
        await Worker._run_periodically(SimpleNamespace(_store=at.store, _clock=at.clock), lambda: 0, two_outages)
    assert logged(caplog) == [DOWN, BACK] * 2


async def test_the_end_of_each_outage_is_logged(at, two_outages, caplog, monkeypatch):
    monkeypatch.setattr(restore_check, "CHECK_S", 0)
    monkeypatch.setattr(restore_check.RestoreCheck, "run", two_outages)
    with pytest.raises(asyncio.CancelledError):
        await restore_check.RestoreCheck(None, at.store, at.clock, None)._repeat()
    assert logged(caplog) == [DOWN, BACK] * 2


async def test_the_heartbeat_logs_each_outage_once(at, two_outages, caplog, monkeypatch):
    at.config = SimpleNamespace(uses_postgresql=True)
    monkeypatch.setattr(heartbeat, "TICK_S", 0)
    monkeypatch.setattr(heartbeat, "record_tick", two_outages)
    with pytest.raises(asyncio.CancelledError):
        await heartbeat.tick_periodically(at)
    assert logged(caplog) == [DOWN, BACK] * 2


def test_loops_share_one_report_with_reminders_and_a_new_cause_is_not_hidden(caplog):
    outage, down, full = OutageLog(), StoreUnavailable("connection refused"), StoreUnavailable("full", "free space")
    outage.failed("reader", down, 0)
    outage.failed("writer", StoreUnavailable("shutting down"), 1)
    outage.failed("writer", down, REMINDER_S - 1)
    assert (logged(caplog), outage.explains(down), outage.explains(full)) == ([DOWN], True, False)
    outage.failed("reader", down, REMINDER_S)
    outage.failed("writer", full, REMINDER_S + 1)
    outage.succeeded("reader")
    reminder = "the journal is still unavailable: connection refused"
    assert logged(caplog) == [DOWN, reminder, "the journal is unavailable: full: free space"]
    outage.succeeded("writer")
    assert (logged(caplog)[3:], outage.explains(down)) == ([BACK], False)


async def test_a_lost_bus_is_logged_once_and_so_is_its_return(caplog, monkeypatch):
    monkeypatch.setattr(network, "RECONNECT_MIN_S", 0)
    causes, connected = ["refused", "shutting down", "closed"], asyncio.Event()

    @asynccontextmanager
    async def connect():
        if causes:
            raise ConnectionError(causes.pop())
        connected.set()
        yield SimpleNamespace(is_queue=True)

    bus = network.NetworkBus(connect, "the bus", consume=False)
    running = asyncio.create_task(bus.run())
    await asyncio.wait_for(connected.wait(), 60)
    bus.close()
    await running
    lost = "the bus is unavailable (closed); polling the journal instead"
    assert logged(caplog, "remit.bus") == [lost, "the bus is available again"]


def test_the_lines_of_a_connection_error_stay_separate_sentences():
    error = psycopg.OperationalError(
        "failed: Connection refused\n\tIs the server running?\nAll failures were:\n- one\n"
    )
    assert "(failed: Connection refused. Is the server running? All failures were: - one)" in str(
        from_driver_error(error, "the database")
    )
