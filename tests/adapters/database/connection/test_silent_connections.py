"""A connection goes silent, and neither side sees it close. The application gets its rows back, or Remit says why not.

The server's timeouts keep their defaults. A full run cuts every request in three ways, and has Remit's own timers at
their defaults in the test through the worker.
"""

import asyncio
import itertools
from contextlib import ExitStack, suppress
from dataclasses import replace

import psycopg
import pymysql
import pytest

from adapters.database import connector
from adapters.database.connection import abandoned, server_session, silence
from remit import Rejected, Unavailable
from server.doctor.outages import recorded_conditions
from tests.adapters.database.batches import running as batches
from tests.adapters.database.distance import relayed
from tests.adapters.database.migrating import running
from tests.adapters.database.writing import Writer, arguments
from tests.support.conditions import status_saying
from tests.support.database.writes import TOOL, home_for
from tests.support.sampling import IS_FULL, sampled
from tests.support.waiting import until
from tests.testbeds.delay_proxy import Cut

pytestmark = pytest.mark.services
ROWS = 500
INCREMENT = (batches.INCREMENT, ROWS)
SEGMENT_BYTES = 1448
KEPT = {"part": lambda size: min(SEGMENT_BYTES, size // 2), "nothing": lambda _: 0, "all": lambda size: size}
"""How much of the request arrives. Its response is always lost."""
FREE_WITHIN_S = 120


def on(*servers):
    return pytest.mark.parametrize("db", servers, indirect=True)


@pytest.fixture(params=["postgresql", "pgbouncer", "mysql", *sampled([], full=["mariadb"])])
def db(request):
    """A table of items, which Remit reaches through `db.relay`."""
    if request.param in ("mysql", "mariadb"):
        bed = request.getfixturevalue("new_mysql_bed")(request.param, is_portable=True)
    else:
        bed = request.getfixturevalue("pg")
    bed.sql(batches.items(ROWS))
    with ExitStack() as stack:
        if pool_size := {"pgbouncer": 4, "full-pgbouncer": 1}.get(request.param):
            bed.url = stack.enter_context(bed.pooled(pool_size))
        bed.relay, bed.url = stack.enter_context(relayed(bed.url))
        yield bed


@pytest.fixture
def short_timers(monkeypatch):
    """A stall can then pass for silence, which costs one more attempt."""
    monkeypatch.setattr(silence, "_CHECK_EVERY_S_MAX", 0.2)
    monkeypatch.setattr(server_session, "_FIRST_RESPONSE_TIMEOUT_S", 0.5)
    monkeypatch.setattr(server_session, "_END_TIMEOUT_S", 0.5)
    monkeypatch.setattr(abandoned, "_RETRY_S", 0.2)


def total(db):
    return int(db.read("SELECT sum(n) FROM item")[0][0])


def is_free(db, *, for_migration=False):
    """Whether another session can lock every row, or the table itself."""
    sql = "SELECT id FROM item FOR UPDATE NOWAIT"
    if for_migration:
        sql = "SET lock_wait_timeout = 1; LOCK TABLES item WRITE" if db.is_mysql else "BEGIN; LOCK item NOWAIT; END"
    try:
        db.sql(sql)
    except psycopg.errors.LockNotAvailable, pymysql.OperationalError:
        return False
    return True


def cut_request(db, number, kept="part"):
    numbers = itertools.count()
    db.relay.cut = Cut(lambda _: next(numbers) == number, KEPT[kept])
    return db.relay.cut


def cut_once_locked(db, **options):
    db.relay.cut = Cut(lambda _: not is_free(db), KEPT["part"], **options)
    return db.relay.cut


async def retried(attempt, *other_errors):
    """Repeat after an outage or an unknown outcome, as the engine does. A refusal would end the command."""
    async with asyncio.timeout(FREE_WITHIN_S):
        while True:
            with suppress(Unavailable, ConnectionError, *other_errors):
                return await attempt()


async def applied(proposed):
    async def attempt():
        try:
            return await proposed.apply()
        finally:
            proposed.call = replace(proposed.call, is_resend=True)

    return await retried(attempt)


async def prepare_write(writer):
    return await writer.propose(INCREMENT), ROWS


async def prepare_undo(writer):
    return await (await writer.run(INCREMENT)).propose_undo(), -ROWS


async def prepare_batches(writer):
    return await (await batches.propose(writer, f"{batches.INCREMENT} WHERE id <= 10", 10)).choose(), 10


async def prepare_undo_in_batches(writer):
    change, rows = await prepare_batches(writer)
    return await (await change.apply()).propose_undo(), -rows


@pytest.mark.parametrize("kept", sampled(["part"], full=list(KEPT)))
@pytest.mark.parametrize("prepare", [prepare_write, prepare_undo, prepare_batches, prepare_undo_in_batches])
async def test_silence_in_any_request_frees_the_rows_and_leaves_one_effect(db, short_timers, prepare, kept):
    writer = Writer(db)

    async def run_with(cut):
        db.relay.cut = None
        proposed, added = await retried(lambda: prepare(writer))
        before = total(db)
        fault = cut()
        await applied(proposed)
        assert (total(db), is_free(db)) == (before + added, True)
        return fault.has_happened

    assert await run_with(lambda: cut_once_locked(db))
    if IS_FULL or prepare is prepare_write:
        for number in itertools.count(0, sampled(5, full=1)):
            if not await run_with(lambda number=number: cut_request(db, number, kept)):
                break
        assert number > 4


@on("postgresql")
async def test_a_worker_frees_the_rows_and_finishes_the_change(db, tmp_path, request):
    if not IS_FULL:
        request.getfixturevalue("short_timers")
    async with running(await asyncio.to_thread(home_for, db, tmp_path)) as agent:
        proposed = await agent.propose(TOOL, arguments(INCREMENT))
        cut = cut_once_locked(db)
        await agent.desk.approve(proposed)
        await until(lambda: total(db) > 0)
        assert (await agent.ended(proposed))["state"] == "SUCCESS"
    assert (cut.has_happened, total(db), is_free(db)) == (True, ROWS, True)


@on("postgresql", "mysql")
async def test_an_operator_hears_of_rows_that_remit_cannot_free(db, tmp_path, monkeypatch):
    monkeypatch.setattr(abandoned, "_ALERT_AFTER_S", 0)
    async with running(await asyncio.to_thread(home_for, db, tmp_path)) as agent:
        proposed = await agent.propose(TOOL, arguments(INCREMENT))
        cut = cut_once_locked(db, is_outage=True, resets_client=True)
        await agent.desk.approve(proposed)
        await status_saying(agent, proposed, "unreachable")
        advice = await agent.follow()
        assert "may still be locked" in advice
        assert ("CALL mysql.rds_kill(" in advice) == db.is_mysql
        waiting = await status_saying(agent, proposed, "may still be locked")
        assert "unreachable" in waiting["say_to_user"]
        assert "a change" not in waiting["say_to_user"]
        (condition,) = await recorded_conditions(agent.installation)
        assert (condition.state, condition.needs_person) == ("unreachable", False)
        cut.is_outage = False
        assert (await agent.ended(proposed))["state"] == "SUCCESS"
        assert await agent.follow() == ""
    assert (total(db), is_free(db)) == (ROWS, True)


@on("postgresql", "mysql")
async def test_later_failures_of_the_outage_still_name_the_locked_rows(db, monkeypatch):
    monkeypatch.setattr(abandoned, "_ALERT_AFTER_S", 0)
    writer = Writer(db)
    proposed = await writer.propose(INCREMENT)
    cut = cut_once_locked(db, is_outage=True, resets_client=True)
    with pytest.raises(Unavailable):
        await proposed.apply()
    db.relay.silence()
    with pytest.raises(Unavailable) as raised:
        async with writer.client.writing() as session:
            await session.run("SELECT 1")
    assert "may still be locked" in raised.value.cause
    cut.is_outage = False
    await writer.client.abandoned.require_rows_freed()
    assert (total(db), is_free(db)) == (0, True)


@on("full-pgbouncer")
async def test_without_a_spare_connection_remit_names_the_statement_that_frees_the_rows(db, short_timers, monkeypatch):
    monkeypatch.setattr(abandoned, "CONTROL_TIMEOUT_S", 0.5)
    monkeypatch.setattr(abandoned, "_ALERT_AFTER_S", 0)
    writer = Writer(db)
    proposed = await retried(lambda: writer.propose(INCREMENT))
    cut = cut_once_locked(db)
    writing = asyncio.create_task(applied(proposed))
    await until(lambda: cut.has_happened and writer.client.abandoned.alert())
    followed = await connector.follow(writer.client)
    assert ("may still be locked" in followed.obstacle, is_free(db)) == (True, False)
    assert db.sql(followed.fix.split("`")[1], as_superuser=True) == [(True,)]
    monkeypatch.setattr(abandoned, "CONTROL_TIMEOUT_S", 10)
    await writing
    assert (total(db), writer.client.abandoned.alert()) == (ROWS, None)


@on("postgresql", "mysql")
async def test_a_read_is_not_called_stopped_unless_the_server_confirms_it(db, monkeypatch):
    monkeypatch.setattr(server_session, "_END_TIMEOUT_S", 0.5)
    monkeypatch.setattr(abandoned, "_RETRY_S", 0.2)
    cut = Cut(lambda _: True, KEPT["part"], is_outage=True)

    async def read():
        async with db.connect().reading() as session:
            await session.run("SELECT count(*) FROM item")
            db.relay.cut = cut
            async with asyncio.timeout(0.2):
                await session.run_all(["SELECT 1"] * 10)

    with pytest.raises(Rejected) as raised:
        await read()
    assert "could not confirm" in raised.value.message
    cut.is_outage = False
    await until(lambda: is_free(db, for_migration=True))


async def test_a_slow_write_and_a_paused_one_outlive_the_end_of_a_silent_one(db, patient_connections, monkeypatch):
    client = db.connect()
    successor = db.connect()
    sleep = "DO SLEEP(1.5)" if db.is_mysql else "SELECT pg_sleep(1.5)"

    async def write(key, *statements):
        async with client.writing(is_total=True) as session:
            await session.run(f"{batches.INCREMENT} WHERE id = {key}")
            if not statements:
                cut_request(db, 0)
            await session.commit(*statements or ["SELECT 1"] * 10)

    monkeypatch.setattr(silence, "_CHECK_EVERY_S_MAX", 0.4)
    for _ in range(3):
        with suppress(Unavailable):  # a stall while a transaction opens; a broken commit raises ConnectionError
            async with client.writing(is_total=True) as paused:
                await paused.run(f"{batches.INCREMENT} WHERE id = 1")
                with pytest.raises(ConnectionError):
                    await write(2)
                await asyncio.gather(write(3, sleep), connector.follow(successor))
                await paused.commit()
            break
    assert (db.sql("SELECT id FROM item WHERE n = 1 ORDER BY id"), is_free(db)) == ([(1,), (3,)], True)


@pytest.mark.parametrize("is_writer", [True, False], ids=["write", "preview"])
async def test_the_locks_of_a_process_that_died_during_the_silence_are_freed(db, monkeypatch, is_writer):
    """The transaction starts again with a short limit that only the server knows, so its own client does nothing."""
    client = db.connect()
    successor = db.connect()

    async def hang():
        async with client.writing(1_000, is_total=True) if is_writer else client.reading(1_000) as session:
            await session.finish(["SELECT 1"])
            await session.begin(1, is_writer=is_writer)
            await session.run(batches.INCREMENT if is_writer else "SELECT count(*) FROM item")
            cut_request(db, 0)
            await session.run_all(["SELECT 1"] * 10)

    monkeypatch.setattr(server_session, "_END_TIMEOUT_S", 0.5)
    hanging = asyncio.create_task(retried(hang, Rejected))  # a stall can use up the short limit
    await until(lambda: db.relay.cut and db.relay.cut.has_happened)
    async with asyncio.timeout(40):
        while not is_free(db, for_migration=True):
            await connector.follow(successor)
            await asyncio.sleep(0.2)
    assert (total(db), hanging.done()) == (0, False)
    hanging.cancel()
    await asyncio.wait([hanging])
