"""What can and cannot commit on PostgreSQL while a worker's transaction under an approval rule is open.

The worker runs in this process and stops after its guard has passed. Its rivals are other processes.
"""

import asyncio
import contextlib
import json
import subprocess
import threading
from functools import partial

import psycopg
import pytest

from execution.engine import attempts, gates, leased_saga
from execution.engine.approval import rule_approval
from execution.store import incarnation
from execution.store.batches.jobs import UnitWork
from execution.store.drivers import pipeline, postgresql
from server.jobs.journal import restore_check
from server.runtime.connections import database_clock
from tests.stage.starter import launching
from tests.support.intents.wallet import SMALL, Shop
from tests.support.intents.wallet import shop as shop
from tests.system.e2e.world import Home, served

WAIT_MAX_S = 120
BLOCKED = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


@pytest.fixture
def journal_database(postgres_url, monkeypatch):
    monkeypatch.setenv("REMIT_DATABASE_URL", postgres_url)
    monkeypatch.setattr(postgresql, "IDLE_TIMEOUT_MS", WAIT_MAX_S * 1000)
    monkeypatch.setattr(attempts, "SEND_BUDGET_S", WAIT_MAX_S)


@pytest.fixture
async def ruled(shop, postgres_url):
    """A shop whose rule has budget for two refunds of 50."""
    shop.configure(f'[database]\nurl = "{postgres_url}"\n[engine]\nsweep_s = 0.05\nlease_s = 300\n')
    await shop.start()
    await shop.remit(SMALL)
    with psycopg.connect(postgres_url, autocommit=True) as shop.sql:
        yield shop


@contextlib.asynccontextmanager
async def held_open(ruled, command, *, at, once_leased=None):
    """Run the command up to the commit of its approval or of the fence of its payment, and finish it on exit."""
    pauses, release, apply, request = [], threading.Event(), leased_saga._apply_guarded, gates.request_approval

    async def requesting(*arguments):
        if once_leased is not None:
            await once_leased()
        return await request(*arguments)

    def pausing(unit, guard, conn):
        apply(unit, guard, conn)
        if unit.new_approvals if at == "approval" else unit.fence and "freeze:system:bank" in unit.fence.scopes:
            pauses.append(unit)
            assert release.wait(WAIT_MAX_S)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(leased_saga, "_apply_guarded", pausing)
        patch.setattr(gates, "request_approval", requesting)
        running = asyncio.create_task(ruled.run(command))
        try:
            await until(lambda: pauses)
            yield
        finally:
            release.set()
            await running
    assert len(pauses) == 1, "the transaction did not stay open"


@pytest.fixture
async def rival(ruled):
    """A gateway with its own connections. Its `start_worker` returns once another process has made a refund of 50."""
    made, home = Shop(ruled.desk), Home(ruled.desk.home)
    made.stack = ruled.stack
    await made.start()
    with contextlib.ExitStack() as processes:

        async def start_worker():  # a worker takes the journal lock exclusively when it starts
            processes.enter_context(served(home, command=[*launching(), "worker", "--home", str(home.path)]))
            await made.propose("first", 50)
            await until(lambda: made.wrote("notify"))

        made.start_worker = start_worker
        yield made


async def until(condition):
    async with asyncio.timeout(WAIT_MAX_S):
        while not condition():  # noqa: ASYNC110 (the condition is in another process)
            await asyncio.sleep(0.02)


def operator(ruled, line):
    home = Home(ruled.desk.home)
    words = [*launching(), *line.split(), "--home", str(home.path), "--operator-key", str(home.operator_key), "--json"]
    return asyncio.create_task(asyncio.to_thread(subprocess.run, words, capture_output=True, timeout=WAIT_MAX_S))


def approvals(ruled, command):
    return ruled.sql.execute("SELECT state, reason FROM approvals WHERE root_id = %s", (command,)).fetchall()


@pytest.mark.parametrize(("at", "amount", "rule"), [("approval", 60, "us"), ("fence", 40, "small")])
async def test_open_rule_transaction_does_not_block_the_refund_of_another_worker(ruled, rival, at, amount, rule):
    await ruled.remit("rule add us --intent refund --count 1 --place us")
    async with held_open(ruled, await ruled.propose("held", 10), at=at, once_leased=rival.start_worker):
        other = await rival.propose("other", amount, place="us")
        await until(lambda: "other" in ruled.wrote("notify"))
    assert ruled.wrote() == ["first", "other", "held"]
    assert (await ruled.at.status.view(other)).approval.rule == rule


async def test_an_open_fence_does_not_lock_the_high_water_mark_of_its_host(ruled, monkeypatch):
    """Every worker of the host raises that mark before a write that has no lookup."""
    store = ruled.at.store
    transact = store.transact
    marks = []

    async def just_after_a_mark(work, **options):
        if isinstance(work, UnitWork) and work.unit.fence:
            marks.append(asyncio.create_task(incarnation.raise_high_water(store, force=True)))
            await asyncio.sleep(0)  # both are now submitted before the next batch is formed
        return await transact(work, **options)

    monkeypatch.setattr(store, "transact", just_after_a_mark)
    ruled.sql.execute("SET lock_timeout = '20s'")
    async with held_open(ruled, await ruled.propose("held", 10), at="fence"):
        await asyncio.to_thread(ruled.sql.execute, "SELECT FROM host_marks FOR UPDATE")
    await asyncio.gather(*marks)
    assert ruled.wrote() == ["held"]


async def test_concurrent_approval_waits_and_is_refused_when_the_rule_budget_is_spent(ruled, rival):
    async with held_open(ruled, await ruled.propose("held", 50), at="approval", once_leased=rival.start_worker):
        other = await rival.propose("other", 50)
        await until(lambda: ruled.sql.execute(BLOCKED).rowcount or approvals(ruled, other))
    await until(lambda: approvals(ruled, other))
    [(state, reason)] = approvals(ruled, other)
    assert state == "PENDING"
    assert "budget" in reason
    assert ruled.wrote() == ["first", "held"]


async def test_rule_revocation_waits_for_a_concurrent_fence_to_commit(ruled):
    async with held_open(ruled, await ruled.propose("held", 50), at="fence"):
        revoking = operator(ruled, "rule revoke small")
        await until(lambda: ruled.sql.execute(BLOCKED).rowcount or revoking.done())
        assert not revoking.done()
    assert json.loads((await revoking).stdout)["state"] == "revoked"
    assert "revoked" in await ruled.why_manual("late", 1)
    assert ruled.wrote() == ["held"]


async def test_approval_withdrawal_racing_with_the_fence_is_reported_as_too_late(ruled):
    command = await ruled.propose("held", 50)
    async with held_open(ruled, command, at="fence"):
        withdrawing = operator(ruled, f"unapprove {command} --reason mistake")
        await until(lambda: ruled.sql.execute(BLOCKED).rowcount or withdrawing.done())
        assert not withdrawing.done()
    assert (await withdrawing).returncode == 0
    assert [review.kind for review in (await ruled.at.status.view(command)).reviews] != []
    assert ruled.wrote() == ["held"]


async def test_each_guard_reads_in_one_round_trip(ruled, monkeypatch):
    trips, apply, send = [], leased_saga._apply_guarded, pipeline.PipelinedConnection.send

    def counting(guard, conn, unit):
        driver, sent = conn.connection.dbapi_connection, []
        with monkeypatch.context() as patch:
            patch.setattr(driver, "send", lambda *given, **named: sent.append(given) or send(driver, *given, **named))
            guard(conn, unit)
        trips.append(len(sent))

    monkeypatch.setattr(
        leased_saga, "_apply_guarded", lambda unit, guard, conn: apply(unit, partial(counting, guard), conn)
    )
    assert (await ruled.refund("a", 50)).state == "SUCCESS"
    assert trips == [1, 1, 1, 0]  # the approval, two steps up to the pivot, and one after it


@pytest.fixture
def no_periodic_reads(monkeypatch):
    """A batch takes one round trip only if all its reads are known in advance, and these are not."""
    monkeypatch.setattr(restore_check, "CHECK_S", 3600)
    monkeypatch.setattr(database_clock, "SYNC_S", 3600)


@pytest.mark.usefixtures("no_periodic_reads")
async def test_a_rule_is_found_in_one_round_trip_and_a_revocation_is_seen(ruled, monkeypatch):
    assert (await ruled.refund("a", 10)).state == "SUCCESS"
    runs, matching = [], rule_approval._matching_rules

    def recording(*arguments):
        runs.append(arguments[-1].connection.before_sending is not None)
        return matching(*arguments)

    monkeypatch.setattr(rule_approval, "_matching_rules", recording)
    assert (await ruled.refund("b", 10)).state == "SUCCESS"
    assert runs == [True], "it needed a query that was not read ahead"
    await ruled.remit("rule revoke small")
    assert "revoked" in await ruled.why_manual("c", 10)
