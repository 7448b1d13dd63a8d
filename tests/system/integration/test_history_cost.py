"""A rule-approved call does the same database work after a thousand earlier calls as after a hundred.

Work is counted in steps of SQLite's virtual machine, or in the rows that PostgreSQL reads. The earlier calls are copies
of a real one.
"""

import asyncio
import os
import sqlite3
from collections import Counter
from contextlib import aclosing, contextmanager, nullcontext
from functools import partial
from unittest.mock import patch

import psycopg
import pytest
from sqlalchemy import select

from capabilities.revocation import RevocationKind, RevocationScope
from execution.articles.status.kept_drafts import earlier_kept_drafts
from execution.bus.memory import MemoryBus
from execution.core.calls.order import WriteOrder
from execution.core.calls.undo import SAVED_MS
from execution.core.identity import generation_suffix
from execution.store import schema
from execution.store.access import authority
from execution.store.approvals import rule_totals
from execution.store.commands import acts, registry, saved_values, turns
from execution.store.maintenance import counters
from execution.store.objects import tool_calls, undone
from server.app import open_installation
from server.console.app import console_app
from server.gateway.queries.earlier_edits import earlier_edits
from server.gateway.tools import IncomingToolCall
from server.intents.ports import worker_systems
from server.jobs.journal.saved_values import expire_saved_values
from server.operations.history.audit.query import AuditQuery
from server.operations.history.period_summary import jobs_of_period
from tests.benchmarks.history import history_at
from tests.server.console.visitor import Visitor
from tests.support.intents.wallet import shop as shop
from tests.support.large_journal import large_journal_at
from tests.support.sampling import sampled

EARLY, LATE = 100, sampled(1_000, full=3_000)
CALLS = rule_totals.CORRECTIONS_MAX
"""Enough calls to include the occasional update of a rule's totals."""
GROWTH_MAX = 1.2
COPIES_MAX = 100
ROWS_READ = """SELECT relname, seq_tup_read FROM pg_stat_user_tables
UNION ALL SELECT indexrelname, idx_tup_read FROM pg_stat_user_indexes"""
ROWS_READ_HERE = """SELECT relname::text, pg_stat_get_xact_tuples_returned(oid) FROM pg_class
WHERE relnamespace = 'public'::regnamespace"""
OTHERS = """SELECT 1 FROM pg_stat_activity
WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()"""


@pytest.fixture
def steps_at_once():
    return 20


@pytest.fixture
def steps(monkeypatch, steps_at_once):
    """Count the steps of every SQLite connection, by the beginning of the statement."""
    counted, connect = Counter(), sqlite3.connect

    def counting(*arguments, **options):
        conn, running = connect(*arguments, **options), [""]
        # A busy machine opens another reader at any time. Loading the schema is not the work of its first query.
        conn.execute("SELECT count(*) FROM sqlite_master").fetchall()
        conn.set_trace_callback(lambda statement: running.__setitem__(0, statement.partition("'")[0][-200:]))

        def count():
            counted[running[0]] += steps_at_once

        conn.set_progress_handler(count, steps_at_once)
        return conn

    monkeypatch.setattr(sqlite3, "connect", counting)
    monkeypatch.setattr(sqlite3.dbapi2, "connect", counting)
    return counted


def rows_of(root_id, conn):
    tables = (schema.COMMANDS, schema.ATTEMPTS, schema.APPROVALS, schema.GRANTS)
    found = {table: conn.execute(select(table).where(table.c.root_id == root_id)).mappings() for table in tables}
    return {table: sorted(map(dict, rows), key=lambda row: row.get("position", 0)) for table, rows in found.items()}


def insert_all(copies, conn):
    for table, rows in copies.items():
        conn.execute(table.insert(), rows)


class Agent:
    """Calls the refund tool with distinct keys, or repeats or revises one key."""

    def __init__(self, desk, steps, pattern):
        self.shop, self.steps, self.pattern = desk, steps, pattern
        self.count, self.last, self.state = 0, None, "SUCCESS"

    async def call(self):
        self.count += 1
        order, more = (f"o{self.count}", {}) if self.pattern == "distinct" else ("o", {})
        if self.pattern != "distinct" and self.last:
            more = {"repeat_of": self.last, "revision": self.count if self.pattern == "revised" else 1}
        view = await self.shop.refund(order, "0.5", **more)
        assert view.state == self.state, view.approval
        self.last = view.command_id

    async def copy_until(self, count, template):
        store = self.shop.at.store
        originals = await store.read(partial(rows_of, template))
        while self.count < count:
            copies = {table: [] for table in originals}
            for _ in range(min(COPIES_MAX, count - self.count)):
                self.count += 1
                self.shop.skipped_s += 0.002
                now_ms = self.shop.at.clock.now_ms()
                for table, rows in originals.items():
                    copies[table] += [self.copy(row, table, now_ms) for row in rows]
                self.last = f"{template[:-6]}{self.count:06}"
            await store.transact(partial(insert_all, copies))

    def copy(self, row, table, now_ms):
        names = ("root_id", "command_id", "parent_id", "attempt_id", "approval_id")
        ids = {name: f"{row[name][:-6]}{self.count:06}" for name in names if row.get(name)}
        if table is not schema.COMMANDS:
            return row | ids
        suffix = generation_suffix(self.last)
        changed = {
            "distinct": {"workflow_id": f"wf_{self.count}"},
            "repeated": {"generation": suffix, "repeat_of": self.last},
            "revised": {"object_version": self.count, "repeat_of": self.last},
        }[self.pattern]
        return row | ids | changed | {"idempotency_key": row["idempotency_key"] + suffix, "created_at_ms": now_ms}

    async def work_after(self, count, template):
        await self.copy_until(count, template)
        for _ in range(2 + count // rule_totals.STORED_APPROVALS_MAX):  # the copies arrive as one backlog
            await self.call()
        before = await self.work_so_far()
        for _ in range(CALLS):
            await self.call()
        return await self.work_so_far() - before

    async def work_so_far(self):
        if not (url := os.environ.get("REMIT_DATABASE_URL")):
            return self.steps.copy()
        await self.shop.stack.aclose()  # a server process reports its statistics when it ends
        async with await psycopg.AsyncConnection.connect(url, autocommit=True) as conn, asyncio.timeout(60):
            while (await conn.execute(OTHERS)).rowcount:  # noqa: ASYNC110 (waits for other processes)
                await asyncio.sleep(0.02)
            read = Counter(dict(await (await conn.execute(ROWS_READ)).fetchall()))
            await conn.execute("VACUUM ANALYZE")
        await self.shop.start()
        return read


def growth(early, late):
    """Return what grew most, or nothing if the work stayed within the limit."""
    assert late.total() > 0
    return (late - early).most_common(4) if late.total() > GROWTH_MAX * early.total() else []


async def agent_of(desk, steps, pattern, *rules):
    await desk.token("--allow-rules --repeat --uses 200 --open 200")
    for number, budget in enumerate(rules):
        await desk.remit(f"rule add r{number} --intent refund --repeats {budget}")
    agent = Agent(desk, steps, pattern)
    await agent.call()
    return agent


@pytest.mark.parametrize(
    ("pattern", "budget"),
    [
        ("distinct", f"--amount amount --total {LATE // 2 + CALLS}"),
        ("repeated", f"--count {LATE + 2 * CALLS}"),
    ],
)
async def test_the_work_of_a_call_does_not_grow(steps, shop, pattern, budget):
    agent = await agent_of(shop, steps, pattern, budget)
    template = agent.last
    assert growth(await agent.work_after(EARLY, template), await agent.work_after(LATE, template)) == []


async def test_a_spent_rule_is_passed_over_at_the_same_cost(steps, shop):
    agent = await agent_of(shop, steps, "distinct", f"--count {EARLY}", "--count 100000")
    template = agent.last
    assert growth(await agent.work_after(EARLY, template), await agent.work_after(LATE, template)) == []
    assert (await shop.at.status.view(agent.last)).approval.rule == "r1"


async def test_revisions_status_and_routine_checks_do_not_read_earlier_calls(steps, shop):
    agent = await agent_of(shop, steps, "revised", "--count 100000")
    template, calls, work = agent.last, [], []

    def checks(conn):
        root = registry.find(conn, template)
        assert not tool_calls.was_last_rejected(conn, root, since_ms=0)
        assert not tool_calls.has_unknown_outcome(conn, root, root.created_at_ms)
        assert not registry.active_roots_by_definition(conn, but=[("OTHER", 1)], due_before_ms=root.created_at_ms)
        scope = RevocationScope(tenant=root.tenant, kind=RevocationKind.DECISION, value=root.decision_id)
        assert not authority.roots_under(conn, scope)
        assert not counters.unfinished_stats(conn, root.tenant).oldest_ms

    for count in (EARLY, LATE):
        calls.append(await agent.work_after(count, template))
        before = await agent.work_so_far()
        for _ in range(CALLS):
            await shop.at.store.read(checks)
            given = {"object_id": "o"}
            call = IncomingToolCall(
                name="query_command_status", arguments=given, caller=shop.at.token_file(), envelope=given
            )
            assert (await shop.tools.call(call)).result.command_id == agent.last
        work.append(await agent.work_so_far() - before)
    assert growth(*calls) == []
    assert growth(*work) == []


def add_acts(first, last, conn):
    act = {"verb": "token issue", "subject": "s", "by": "operator:o", "what": "{}", "signature": "", "at_ms": 1}
    conn.execute(schema.ACTS.insert(), [act | {"act_id": f"tok_{number}"} for number in range(first, last)])


async def test_the_inbox_and_lookups_do_not_read_earlier_calls(steps, shop):
    """Both histories are longer than the number of recent commands that the inbox examines."""
    agent = await agent_of(shop, steps, "revised", "--amount amount --each 1 --total 100000")
    template, work = agent.last, []
    root = await shop.at.store.read(lambda conn: registry.find(conn, template))

    def lookups(conn):
        assert len(acts._recent_rule_acts(conn)) == 1
        assert earlier_edits(conn, root.workflow_id, shop.at.token_file()()) == []
        assert earlier_kept_drafts(conn, root) == ()
        assert undone.undone_by(conn, root) is None
        assert saved_values.load_saved_values(conn, template).before is None
        assert not tool_calls.was_in_rejected_plan(conn, root, since_ms=0)
        assert not turns.next_in_line(conn, root.tenant)
        assert not any(
            turns.read_line(conn, root, order, lambda _: False).ahead
            for order in (WriteOrder.PER_AGENT, WriteOrder.EXCLUSIVE)
        )

    for count in (250, 1_000):
        await shop.at.store.transact(partial(add_acts, agent.count, count))
        await agent.copy_until(count, template)
        for _ in range(1 + count // rule_totals.STORED_APPROVALS_MAX):  # the copies arrive as one backlog
            await agent.call()
        agent.count += 1
        waiting = await shop.refund("o", "2", repeat_of=agent.last, revision=agent.count)
        assert waiting.state == "AWAITING_APPROVAL"
        before = await agent.work_so_far()
        await shop.at.store.read(lookups)
        visitor = Visitor(console_app(shop.at))
        await visitor.logs_in()
        assert waiting.command_id in (await visitor.get("/queue")).text
        work.append(await agent.work_so_far() - before)
        agent.last = (await shop.approve(waiting.command_id)).command_id
    assert growth(*work) == []


@pytest.mark.parametrize("steps_at_once", [1], ids=["exactly"])  # some lookups take only 200 steps
@pytest.mark.parametrize("on_postgresql", [False, pytest.param(True, marks=pytest.mark.services)])
async def test_searches_metrics_rule_lists_and_edit_lookups_do_not_grow(steps, tmp_path, request, on_postgresql):
    url, work = request.getfixturevalue("postgres_url") if on_postgresql else None, {}
    async with history_at(tmp_path, url) as history:
        for size in (100, 400):
            await history.grow(size)
            if url:
                with psycopg.connect(url, autocommit=True) as conn:
                    conn.execute("VACUUM ANALYZE")
            for name, operation in (await history.reads()).items():
                with rows_read(history.at.store, steps) if url else nullcontext():
                    steps.clear()
                    await operation()
                work.setdefault(name, []).append(steps.copy())
    slack = Counter(rounding=20 if url else 100)
    grown = [f"{name}: {most}" for name, both in work.items() if (most := growth(both[0] + slack, both[1]))]
    assert not grown, "\n".join(grown)


async def open_and_sweep(journal):
    async with open_installation(journal.at.config) as at, aclosing(worker_systems(at)) as outside:
        await at.worker(outside.ports, MemoryBus()).sweep()


async def work_of(operation, journal, steps):
    with rows_read(journal.at.store, steps) if journal.at.config.uses_postgresql else nullcontext():
        steps.clear()
        await operation()
    return steps.copy()


@pytest.mark.parametrize("on_postgresql", [False, pytest.param(True, marks=pytest.mark.services)])
async def test_a_search_without_matches_and_a_start_do_not_grow(steps, tmp_path, request, on_postgresql):
    """Both journals are longer than the number of recent commands that any page or lookup reads."""
    url = request.getfixturevalue("postgres_url") if on_postgresql else None
    work = {}
    async with large_journal_at(tmp_path, url) as journal:
        for size in (420, 1_420):
            await journal.grow(size)
            if url:
                with psycopg.connect(url, autocommit=True) as conn:
                    conn.execute("VACUUM ANALYZE")
            for name, operation in (journal.searches() | {"start": partial(open_and_sweep, journal)}).items():
                counted = await work_of(operation, journal, steps)
                del counted["attachments"]  # PostgreSQL scans so small a table for the inbox's count on each page
                work.setdefault(name, []).append(counted)
    allowed = 800 if url else 2_000  # reading one row takes SQLite at least four steps
    grown = {name: late - early for name, (early, late) in work.items() if late.total() > early.total() + allowed}
    assert not grown, str(grown)


async def test_a_periods_summary_loads_only_its_own_commands_and_many_at_once(steps, tmp_path, monkeypatch):
    """The commands are a minute apart."""
    monkeypatch.setattr("server.operations.history.audit.commands._PAGE_COMMANDS", 50)
    async with large_journal_at(tmp_path) as journal:
        await journal.grow(600)
        store = type(journal.at.store)
        newest_ms = (await journal.at.status.row(journal.original_id)).completed_at_ms
        work, reads = [], []
        for count in (20, 200):
            query = AuditQuery(since_ms=newest_ms - (count - 1) * 60_000, until_ms=newest_ms + 1)
            steps.clear()
            with patch.object(store, "read", autospec=True, side_effect=store.read) as read:
                assert len(await jobs_of_period(journal.at, query)) == count
            work.append(steps.total())
            reads.append(read.call_count)
    assert work[1] < 10 * work[0]
    assert (reads[0] < 5, reads[1] < 15) == (True, True), reads


async def test_a_printed_summary_loads_only_the_routine_successes_that_it_lists(tmp_path):
    async with large_journal_at(tmp_path) as journal:
        await journal.grow(300)
        with patch.object(registry, "load_saga_if", side_effect=registry.load_saga_if) as load:
            printed = (await journal.desk.asks("history", "--since", "7d", "--limit", "5", as_json=False)).stdout
    assert all(part in printed for part in ("writer: 300 changes", '"Add a note"', "and 295 more"))
    assert load.call_count == 5


async def test_expiry_reads_the_journal_once_however_many_batches_it_takes(steps, tmp_path, monkeypatch):
    work = []
    for batch in (1_000, 10):
        monkeypatch.setattr("server.jobs.journal.saved_values.BATCH_MAX", batch)
        async with large_journal_at(tmp_path / str(batch)) as journal:
            await journal.grow(200)
            now_ms = journal.at.clock.now_ms()
            expired = partial(saved_values.expired_saved_values, before_ms=now_ms, limit=1_000)
            assert len(await journal.at.store.read(expired)) >= 200
            work.append(await work_of(partial(expire_saved_values, journal.at, now_ms + SAVED_MS), journal, steps))
            assert await journal.at.store.read(expired) == []
    assert growth(*work) == []


@contextmanager
def rows_read(store, counted):
    """Count the rows that PostgreSQL reads for each `store.read`. It reports them inside the same transaction."""
    read = type(store).read

    def counting(work, conn):
        before = Counter(dict(conn.exec_driver_sql(ROWS_READ_HERE).all()))
        result = work(conn)
        counted.update(Counter(dict(conn.exec_driver_sql(ROWS_READ_HERE).all())) - before)
        return result

    with patch.object(type(store), "read", lambda self, work: read(self, partial(counting, work))):
        yield
