"""Failures, lost responses and kills during a write and its undo. DATABASE_FAULTS=all adds the slower combinations."""

import asyncio
import itertools
import os
import signal
import subprocess
import sys
from dataclasses import replace

import pytest

from execution.intents.model import Unavailable
from tests.adapters.database.beds import MysqlBed, PostgresqlBed
from tests.adapters.database.conftest import ALL_DATABASES, MYSQL_PRODUCTS, on_all_databases
from tests.adapters.database.killed_call import apply_and_die
from tests.adapters.database.killing import AFTER_COMMIT, BEFORE_COMMIT, fault_at
from tests.adapters.database.writing import SHOP, Writer, arguments, dump
from tests.repo.tree import ROOT
from tests.support.connectors import ConnectorAgent, connected
from tests.support.database.writes import TOOL, home_for, lose_connection, shop
from tests.testbeds.mysql_server import private_server
from tests.testbeds.postgres_cluster import private_postgres

IS_THOROUGH = os.environ.get("DATABASE_FAULTS") == "all"
INSERT = "INSERT INTO account SELECT max(id) + 1, 5 FROM account"
COUNT = "SELECT count(*) FROM account"


def kill_server(session):
    """PostgreSQL then ends all its sessions and recovers from its log."""
    os.kill(session.driver.info.backend_pid, signal.SIGKILL)
    if session.is_commit_sent:
        raise ConnectionError("lost")


async def recovered(proposed):
    """Look the write up until the database answers, as the engine does."""
    call = replace(proposed.call, is_resend=True)
    async with asyncio.timeout(60):
        while True:
            try:
                return await proposed.operation.lookup(call)
            except Unavailable:
                await asyncio.sleep(0.02)


async def interrupt_everywhere(db, proposed, fault, *, step):
    """Fail before each statement and before the commit, which must leave nothing, and then after the commit."""
    before = dump(db)
    for point in itertools.count(0, step):
        with (
            fault_at(point, fault) as sprung,
            fault_at(BEFORE_COMMIT, fault),
            pytest.raises((Unavailable, ConnectionError)),
        ):
            await proposed.apply()
        assert await recovered(proposed) is None
        assert dump(db) == before
        if not sprung:
            break
    assert point > 5
    with fault_at(AFTER_COMMIT, fault), pytest.raises(ConnectionError):
        await proposed.apply()
    found = await recovered(proposed)
    after = dump(db)
    assert (await proposed.apply()).result == found
    assert dump(db) == after != before


async def write_and_undo_with(db, fault, **options):
    writer = Writer(db, SHOP)
    before = dump(db)
    proposed = await writer.propose(INSERT, "DELETE FROM ticket")
    await interrupt_everywhere(db, proposed, fault, **options)
    assert db.sql(COUNT) == [(3,)]
    await interrupt_everywhere(db, await proposed.propose_undo(), fault, **options)
    return dump(db) == before


@on_all_databases
async def test_a_connection_lost_at_any_point_leaves_one_effect_or_none(db):
    assert await write_and_undo_with(db, lose_connection, step=1 if IS_THOROUGH else 3)


@pytest.mark.services
async def test_a_server_killed_at_any_point_leaves_one_effect_or_none():
    with private_postgres() as server:
        pg = PostgresqlBed(server.url())
        try:
            assert await write_and_undo_with(pg, kill_server, step=1 if IS_THOROUGH else 12)
        finally:
            await pg.aclose()


@pytest.mark.parametrize("product", MYSQL_PRODUCTS if IS_THOROUGH else MYSQL_PRODUCTS[1:])
async def test_a_mysql_server_killed_at_any_point_leaves_one_effect_or_none(product):
    with private_server(product) as server:

        def kill(session):
            server.restart()
            if session.is_commit_sent:
                raise ConnectionError("lost")

        my = MysqlBed(server, is_portable=True)
        try:
            assert await write_and_undo_with(my, kill, step=1 if IS_THOROUGH else 1000)
        finally:
            await my.aclose()


@pytest.mark.slow
@on_all_databases
async def test_a_process_killed_at_any_point_leaves_one_effect_or_none(db, tmp_path):
    async def kill_everywhere(proposed, late=12):
        start = dump(db)
        for point in itertools.count(0, 1) if IS_THOROUGH else itertools.count(late, 1000):
            is_reached = apply_and_die(proposed.approve(), point, tmp_path)
            assert (await recovered(proposed), dump(db)) == (None, start)
            if not is_reached:
                break
        assert point > late
        assert apply_and_die(proposed.approve(), AFTER_COMMIT, tmp_path)
        assert await recovered(proposed) == (await proposed.apply()).result

    writer = Writer(db, SHOP)
    before = dump(db)
    write = await writer.propose(INSERT, "DELETE FROM ticket")
    await kill_everywhere(write, late=12 if db.is_sqlite else 5)
    assert db.sql(COUNT) == [(3,)]
    await kill_everywhere(await write.propose_undo())
    assert dump(db) == before


@on_all_databases
async def test_a_lost_response_needs_no_person(db, tmp_path):
    async with shop(db, tmp_path) as agent:
        for point in (BEFORE_COMMIT, AFTER_COMMIT):
            with fault_at(point, lose_connection) as sprung:
                done = await agent.ended(await agent.run(TOOL, arguments(INSERT) | {"title": point}))
            assert (done["state"], db.sql(COUNT), sprung) == ("SUCCESS", [(3,)], [point])
            with fault_at(point, lose_connection) as sprung:
                undone = await agent.ended(await agent.undo(done))
            assert (undone["state"], db.sql(COUNT), sprung) == ("SUCCESS", [(2,)], [point])


@pytest.mark.slow
@pytest.mark.parametrize("points", [(AFTER_COMMIT, BEFORE_COMMIT), *[(BEFORE_COMMIT, AFTER_COMMIT)] * IS_THOROUGH])
@pytest.mark.parametrize("db", ALL_DATABASES if IS_THOROUGH else ALL_DATABASES[:2], indirect=True)
async def test_a_killed_worker_leaves_one_row_and_the_undo_works(db, tmp_path, points):
    db.sql(SHOP)
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    desk.rewrite("[engine]\n", "[engine]\nlease_s = 2\nrenew_s = 0.5\n")

    async def approve_and_kill(status, point):
        await desk.approve(status)
        command = [sys.executable, "-m", "tests.adapters.database.killing", desk.home, point]
        ended = await asyncio.to_thread(subprocess.run, command, cwd=ROOT, capture_output=True, timeout=120)
        assert ended.returncode == -signal.SIGKILL, ended.stderr

    async with connected(desk) as agent:
        write = await agent.propose(TOOL, arguments(INSERT))
    await approve_and_kill(write, points[0])
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        assert ((await agent.ended(write))["state"], db.sql(COUNT)) == ("SUCCESS", [(3,)])
        undo = await agent.propose_undo(write)
    await approve_and_kill(undo, points[1])
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        assert ((await agent.ended(undo))["state"], db.sql(COUNT)) == ("SUCCESS", [(2,)])


@pytest.mark.services
async def test_a_write_and_its_undo_work_through_pgbouncer(pg):
    with pg.pooled() as url:
        writer = Writer(pg, SHOP, url=url)
        for _ in range(2):  # the second round inherits the server sessions and their row counters
            proposed = await writer.round_trip(INSERT, "DELETE FROM ticket", "UPDATE customer SET id = 9 WHERE id = 1")
        await writer.client.aclose()
    assert proposed.result.data == {"inserted": 1, "updated": 1, "deleted": 13}
