"""A home with default settings, a SQLite shop, the access that `remit up` gives, and a clock that can jump."""

import asyncio
import contextlib
import sqlite3

import pytest

from execution.store.access import authority
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.machine import SystemClock
from server.operations.access import tokens
from server.operations.access.access import agents_access, renewal_decision
from server.runtime.connections.database_clock import DatabaseClock
from tests.support.connectors import ConnectorAgent, connector_home

SCHEMA = """
CREATE TABLE item (id integer PRIMARY KEY, price integer);
CREATE TABLE shelf (id integer PRIMARY KEY, size integer);
INSERT INTO item VALUES (1, 100), (2, 200);
INSERT INTO shelf VALUES (1, 10);
"""
RAISE_PRICE = {"title": "Raise", "statements": [{"sql": "UPDATE item SET price = price + 1 WHERE id = 1", "rows": 1}]}
GROW_SHELF = {"title": "Grow", "statements": [{"sql": "UPDATE shelf SET size = size + 1 WHERE id = 1", "rows": 1}]}


class Laptop:
    def __init__(self, folder):
        self.database = folder / "shop.db"
        self.desk = connector_home(folder / "home")
        self.offset_ms = 0

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(self.database, isolation_level=None)) as db:
            return db.execute(statement).fetchall()

    def values(self):
        return self.sql("SELECT price, size FROM item JOIN shelf USING (id)")[0]

    def pass_days(self, days):
        """SQLite's own clock does not move, so its markers are made older instead."""
        self.offset_ms += int(days * 86_400_000)
        self.sql(f"UPDATE {self.marker_table} SET written_at = datetime(written_at, '-{days} days')")

    @property
    def marker_table(self):
        return self.sql("SELECT name FROM sqlite_master WHERE type = 'table' AND sql LIKE '%written_at%'")[0][0]

    def opened(self):
        return open_installation(load_config(self.desk.home))

    async def renewal(self, at):
        renewal = TokenRenewal(who=acting_operator(at, None, OperatorVerb.TOKEN_ISSUE), agent="writer", ttl_s=900)
        await renewal.choose_decision(None, new=False, days=30)
        return renewal

    @contextlib.asynccontextmanager
    async def running(self):
        async with self.opened() as at:
            await (await self.renewal(at)).check()
        async with self.desk.serving(token=False) as agent:
            yield ConnectorAgent(self.desk, agent.send, agent.tools)

    async def renew_access(self, days=30):
        async with self.opened() as at:
            (access,) = await agents_access(at)
            who = acting_operator(at, None, OperatorVerb.DECISION_OPEN)
            decision = renewal_decision(at, access, by=who.by, days=days, uses=1000)
            await who.sign_and_record("writer", act_id=decision.decision_id, **tokens.signed_decision_fields(decision))
            await at.store.transact(lambda conn: authority.open_decision(conn, decision))

    async def remit(self, *words):
        done = await self.desk.asks(*words, as_json=False)
        assert done.code == 0, done
        return " ".join((done.stdout + done.stderr).split())

    async def until(self, status, condition):
        """Return the saga once it meets the condition. This needs no valid token."""
        async with self.opened() as at, asyncio.timeout(40):
            while not condition(saga := await at.status.saga(status["command_id"])):  # noqa: ASYNC110 (no event to wait for)
                await asyncio.sleep(0.05)
        return saga

    async def ended(self, status):
        return await self.until(status, lambda saga: saga.root.is_terminal)


@pytest.fixture
async def laptop(tmp_path, monkeypatch):
    laptop = Laptop(tmp_path)
    for statement in SCHEMA.strip().splitlines():
        laptop.sql(statement)
    for kind in (SystemClock, DatabaseClock):
        monkeypatch.setattr(kind, "now_ms", lambda clock, real=kind.now_ms: real(clock) + laptop.offset_ms)
    await laptop.remit("wrap", "shop", "--database", str(laptop.database), "--yes")
    return laptop
