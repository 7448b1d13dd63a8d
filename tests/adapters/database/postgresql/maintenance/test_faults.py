"""Each action takes effect once if its worker or its connection is killed before, during or after it."""

import asyncio
import contextlib
import signal
import subprocess
import sys

import psycopg
import pytest

from tests.adapters.database.postgresql.maintenance.killing import AFTER, DURING, POINTS, fault_at
from tests.adapters.database.postgresql.maintenance.shop import (
    BY_EMAIL,
    END,
    INDEX,
    MOVE,
    holding,
    is_alive,
    remits_indexes,
    set_up,
    transaction_of,
    until,
    waiting_pids,
)
from tests.repo.tree import ROOT
from tests.support.connectors import ConnectorAgent, connected
from tests.support.sampling import sampled

pytestmark = pytest.mark.services
# A row stays only if its statement has finished and committed.
COUNTER = """
CREATE SCHEMA log; CREATE TABLE log.done (tag text);
CREATE FUNCTION log.count() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
  AS 'BEGIN INSERT INTO log.done VALUES (TG_TAG); END';
CREATE EVENT TRIGGER counting ON ddl_command_end EXECUTE FUNCTION log.count();
"""


class Faults:
    """Runs an approved command into a fault, and then to its end."""

    def __init__(self, pg, desk, victim, point):
        self.pg = pg
        self.desk = desk
        self.victim = victim
        self.point = point

    @contextlib.asynccontextmanager
    async def agent(self):
        async with self.desk.serving(token=False) as served:
            yield ConnectorAgent(self.desk, served.send, served.tools)

    def count(self, tag):
        return self.pg.sql(f"SELECT count(*) FROM log.done WHERE tag = '{tag}'", as_superuser=True)[0][0]

    async def finish(self, status, meanwhile=lambda: None, *, is_concurrent=False):
        """`meanwhile` runs after the fault. A concurrent statement is kept waiting, so that the fault hits it."""
        with contextlib.ExitStack() as obstacle:
            if is_concurrent and self.point == DURING:
                obstacle.enter_context(holding(self.pg.owner_url))
            await self.desk.approve(status)
            if self.victim == "worker":
                await self._kill_worker()
                meanwhile()
            with fault_at(self.point if self.victim == "connection" else None, self._kill_connection) as sprung:
                async with self.agent() as agent:
                    if self.victim == "connection":
                        await until(lambda: sprung)
                        meanwhile()
                    elif is_concurrent and self.point == DURING:
                        await self._require_waiting(agent, status)
                    obstacle.close()
                    ended = await agent.ended(status)
        assert ended["state"] == "SUCCESS", ended
        return ended

    async def _require_waiting(self, agent, status):
        """The statement has outlived its worker, and the next worker must not start another."""
        (orphan,) = waiting_pids(self.pg, "(CREATE|DROP) INDEX")
        asked = {"command_id": status["command_id"], "until": "done", "wait_seconds": 5}
        assert not (await agent.send("query_command_status", asked))["done"]
        assert waiting_pids(self.pg, "(CREATE|DROP) INDEX") == [orphan]

    async def _kill_worker(self):
        command = [
            sys.executable,
            "-m",
            "tests.adapters.database.postgresql.maintenance.killing",
            self.desk.home,
            self.point,
        ]
        ended = await asyncio.to_thread(subprocess.run, command, cwd=ROOT, capture_output=True, timeout=120)
        assert ended.returncode == -signal.SIGKILL, ended.stderr

    def _kill_connection(self, connection):
        self.pg.sql(f"SELECT pg_terminate_backend({connection.info.backend_pid}, 10000)", as_superuser=True)
        if self.point == AFTER:
            raise psycopg.OperationalError("The response was lost.")


CASES = [("connection", point) for point in POINTS]
CASES += [("worker", point) for point in sampled([DURING], full=POINTS)]


@pytest.fixture(params=CASES, ids="-".join)
async def faults(request, pg, desk):
    desk.rewrite("[engine]\n", "[engine]\nlease_s = 2\nrenew_s = 0.5\n")
    await set_up(desk, pg)
    async with connected(desk):
        pg.sql(COUNTER, as_superuser=True)
    return Faults(pg, desk, *request.param)


async def test_a_transaction_is_ended(pg, faults):
    with holding(pg.owner_url) as connection, holding(pg.owner_url, "SELECT 1") as bystander:
        async with faults.agent() as agent:
            status = await agent.propose(END, await transaction_of(agent, connection))
        await faults.finish(status)
        assert not is_alive(connection)
        assert is_alive(bystander)
    assert pg.sql("SELECT state FROM orders WHERE id = 1") == [("new",)]


@pytest.mark.parametrize("faults", [("worker", "before")], indirect=True, ids="-".join)
async def test_a_resend_spares_the_next_transaction_of_the_process(pg, faults):
    def begin_another():
        connection.commit()
        connection.execute("SELECT 1")

    with holding(pg.owner_url) as connection:
        async with faults.agent() as agent:
            status = await agent.propose(END, await transaction_of(agent, connection))
        assert "cannot tell whether" in (await faults.finish(status, begin_another))["say_to_user"]
        assert is_alive(connection)


async def test_a_sequence_moves_once(pg, faults):
    pg.sql("INSERT INTO orders (id) VALUES (500)")
    async with faults.agent() as agent:
        status = await agent.propose(MOVE, {"tables": ["orders"]})

    def insert():
        if faults.point == AFTER:
            assert pg.sql("INSERT INTO orders DEFAULT VALUES RETURNING id") == [(501,)]

    await faults.finish(status, insert)
    assert faults.count("ALTER SEQUENCE") == 1
    assert pg.sql("SELECT nextval('orders_id_seq') - max(id) FROM orders") == [(1,)]


async def test_an_index_is_built_and_dropped_once(pg, faults):
    async with faults.agent() as agent:
        status = await agent.propose(INDEX, BY_EMAIL)
    built = await faults.finish(status, is_concurrent=True)
    assert [is_valid for _, is_valid in remits_indexes(pg)] == [True]
    assert faults.count("CREATE INDEX") == 1

    drops_before = faults.count("DROP INDEX")
    async with faults.agent() as agent:
        undo = await agent.propose_undo(built)
    await faults.finish(undo, is_concurrent=True)
    assert remits_indexes(pg) == []
    assert faults.count("DROP INDEX") == drops_before + 1
