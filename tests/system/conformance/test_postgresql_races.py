"""Several stores on one PostgreSQL database, each with its own connections, as separate processes would have."""

import asyncio
import threading
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import replace

import psycopg
import pytest

from execution.admission.intake import Intake
from execution.catalog import Catalog, Plan
from execution.core.states import Phase
from execution.settings import EngineSettings, TenantQuotas
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.commands.units import apply_unit
from execution.store.drivers import postgresql
from execution.store.errors import FenceRefused, Stale, StoreUnavailable, UnknownCommit
from execution.store.opening import open_store
from execution.store.sql import locking
from execution.store.sql.statements import execute_one, fetch
from server.machine import SystemClock, UlidGenerator
from tests.benchmarks.engine import INTENT, proposal, proposer
from tests.execution.store.building import (
    NOW,
    WAIT_S,
    accept,
    draft_of,
    fenced,
    noted,
    opened,
    outcomes,
    stored,
    together,
)
from tests.support.services import wait_until
from tests.testbeds.pgbouncer import pgbouncer
from tests.testbeds.postgres_cluster import failover_url, private_postgres

ROUNDS = 8
INCREMENT = "UPDATE authority SET revision = revision + 1"


@pytest.fixture(autouse=True)
def patient_server(monkeypatch):
    """These tests pause transactions on purpose."""
    monkeypatch.setattr(postgresql, "IDLE_TIMEOUT_MS", 600_000)
    monkeypatch.setattr(postgresql, "LOCK_TIMEOUT_MS", 600_000)


@asynccontextmanager
async def stores_on(url, count):
    found = await asyncio.gather(*(asyncio.to_thread(open_store, url) for _ in range(count)))
    try:
        yield found
    finally:
        for store in found:
            await store.close()


@pytest.fixture
async def stores(journal_url):
    async with stores_on(journal_url, 4) as found:
        yield found


@pytest.fixture
def admin(journal_url):
    with psycopg.connect(journal_url, autocommit=True) as conn:
        yield conn


class FixedClock(SystemClock):
    def now_ms(self):
        return NOW


def intake(store, intent=INTENT, **settings):
    return Intake(store, Catalog([intent]), FixedClock(), UlidGenerator(), EngineSettings(**settings))


def codes(results):
    return Counter(result.code if isinstance(result, Exception) else "accepted" for result in results)


@asynccontextmanager
async def uncommitted(store, work, locks=(), then=lambda conn: None):
    """Run `work`, and keep its transaction open until the block ends."""
    ran, finish = threading.Event(), threading.Event()

    def paused(conn):
        work(conn)
        ran.set()
        finish.wait(WAIT_S)
        then(conn)

    done = store.transact(paused, locks=locks)
    try:
        assert await asyncio.to_thread(ran.wait, WAIT_S)
        yield
    finally:
        finish.set()
        await done


async def is_blocked(admin, future):
    """Wait until the future is done or the server shows a waiting lock."""
    waiting = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    await asyncio.to_thread(wait_until, lambda: future.done() or admin.execute(waiting).fetchall(), timeout_s=WAIT_S)
    return not future.done()


def revoke(conn):
    authority.restrict(conn, "revoked:agent:agent:w", reason="test", by="olivia", now_ms=NOW)


async def test_racing_first_starts_create_one_journal(postgres_url):
    async with stores_on(postgres_url, 4) as stores:
        assert [await store.read(authority.restrictions_revision) for store in stores] == [0] * 4


async def race_for_tokens(stores):
    def propose(number):
        token = replace(proposer((number + number // 4) % 4), max_uses=10)
        return intake(stores[number % 4]).propose(proposal(number), token)

    return codes(await together(*map(propose, range(64))))


async def test_tokens_shared_in_different_orders_are_counted_exactly(stores):
    assert await race_for_tokens(stores) == {"accepted": 40, "token_exhausted": 24}


@pytest.mark.parametrize(
    ("token", "quota", "refusal"),
    [
        ({"max_open_commands": 1}, {}, "too_many_open_commands"),
        ({}, {"open_commands": 1}, "quota_open_commands"),
        ({}, {"proposals_per_day": 1}, "quota_proposals"),
    ],
)
async def test_limit_of_one_admits_only_one_of_several_racing_proposals(stores, token, quota, refusal):
    quotas = TenantQuotas(**{"open_commands": 99, "proposals_per_day": 99, "content_bytes_per_day": 9999} | quota)
    for turn in range(ROUNDS):
        racing = [
            intake(store, quotas=quotas).propose(proposal(n), replace(proposer(n), tenant=f"t{turn}", **token))
            for n, store in enumerate(stores, turn * 4)
        ]
        assert codes(await together(*racing)) == {"accepted": 1, refusal: 3}


DECISION = authority.StoredDecision(
    decision_id="dec_bench",
    tenant="acme",
    **dict.fromkeys(("opened_by", "intents", "resources", "evidence", "risk_class", "policy_hash", "outcome"), ""),
    opened_at_ms=NOW,
    valid_until_ms=NOW + 1,
    tokens_max=9,
    uses_max=9,
)


@pytest.mark.parametrize(
    ("token", "quota", "decision_uses", "refusal"),
    [
        ({}, {}, 9, None),
        ({"token_id": "tok_shared", "max_uses": 3}, {}, 9, "token_exhausted"),
        ({"max_open_commands": 3}, {}, 9, "too_many_open_commands"),
        ({}, {"open_commands": 3}, 9, "quota_open_commands"),
        ({}, {"proposals_per_day": 3}, 9, "quota_proposals"),
        ({}, {"content_bytes_per_day": 3 * len(proposal(0).content)}, 9, "quota_content"),
        ({}, {}, 3, "decision_exhausted"),
    ],
)
async def test_different_objects_are_admitted_in_parallel_within_exact_limits(
    stores, admin, token, quota, decision_uses, refusal
):
    """All four transactions have read the counters before any of them commits."""
    await stores[0].transact(lambda conn: authority.open_decision(conn, replace(DECISION, uses_max=decision_uses)))
    quotas = TenantQuotas(**{"open_commands": 99, "proposals_per_day": 99, "content_bytes_per_day": 9999} | quota)
    everyone, first_runs = threading.Barrier(4), iter(range(4))
    meeting = replace(INTENT, admit=lambda *_: next(first_runs, None) is None or everyone.wait(WAIT_S))
    racing = [
        intake(store, meeting, quotas=quotas).propose(proposal(n), replace(proposer(n), **token))
        for n, store in enumerate(stores)
    ]
    expected = {"accepted": 3, refusal: 1} if refusal else {"accepted": 4}
    assert codes(await together(*racing)) == expected
    counts = """SELECT (SELECT count(*) FROM commands WHERE parent_id IS NULL), (SELECT count(*) FROM grants),
        (SELECT sum(used) FROM token_uses), uses, proposals, open_most FROM decisions, usage"""
    assert admin.execute(counts).fetchall() == [(expected["accepted"],) * 6]


async def test_finished_commands_free_the_open_command_quota(stores, admin):
    quotas = TenantQuotas(open_commands=2, proposals_per_day=99, content_bytes_per_day=9999)
    for turn in range(4):
        racing = [
            intake(stores[0], quotas=quotas).propose(proposal(n), proposer(n)) for n in range(turn * 3, turn * 3 + 3)
        ]
        assert codes(await together(*racing)) == {"accepted": 2, "quota_open_commands": 1}
        admin.execute("UPDATE commands SET state = 'SUCCESS'")


async def test_racing_proposals_for_one_resource_leave_one_owner(stores, admin):
    shared = replace(INTENT, plan=lambda *_: Plan(params={"title": "x"}, resources=("post/1",)))
    await asyncio.gather(*(intake(stores[n % 4], shared).propose(proposal(n), proposer(n)) for n in range(12)))
    blockers = admin.execute("SELECT blockers FROM commands WHERE parent_id IS NULL").fetchall()
    assert Counter(blockers) == {("",): 1, ("LOCKED",): 11}


async def test_racing_versions_of_one_object_leave_only_the_highest_running(stores, admin):
    for turn in range(ROUNDS):
        versions = [replace(proposal(turn), version=version) for version in range(1, 9)]
        await together(
            *(intake(stores[n % 4]).propose(each, proposer(turn * 8 + n)) for n, each in enumerate(versions))
        )
    running = admin.execute("SELECT object_version FROM commands WHERE parent_id IS NULL AND ending IS NULL").fetchall()
    assert running == [(8,)] * ROUNDS


async def test_racing_replays_with_a_single_use_token_return_one_command(stores):
    for turn in range(ROUNDS):
        results = await asyncio.gather(*(intake(store).propose(proposal(turn), proposer(turn)) for store in stores))
        assert len({result.command_id for result in results}) == 1
        assert sum(not result.deduplicated for result in results) == 1


async def test_racing_resource_locks_have_one_owner(stores):
    for turn in range(ROUNDS):
        racing = [store.commit(opened(f"cmd_{turn}_{n}", locks=(f"r{turn}",))[0]) for n, store in enumerate(stores)]
        assert Counter(outcomes(await together(*racing))) == {None: 1, "LocksHeld": 3}


async def test_a_revision_does_not_supersede_a_saga_that_is_passing_its_pivot(stores, admin):
    first = await intake(stores[0]).propose(proposal(1), proposer(1))
    draft = draft_of(await stored(stores[0], first.command_id))
    draft.phase(Phase.POST_PIVOT)
    async with uncommitted(stores[0], lambda conn: apply_unit(conn, draft.unit())):
        revision = asyncio.create_task(intake(stores[1]).propose(replace(proposal(1), version=2), proposer(2)))
        assert await is_blocked(admin, revision)
    assert codes(await together(revision)) == {"earlier_version_in_doubt": 1}


async def test_transaction_without_declared_locks_excludes_all_others(stores, admin):
    def read_then_write(conn):
        execute_one(conn, "UPDATE authority SET revision = %s", (authority.restrictions_revision(conn) + 1,))

    for _ in range(ROUNDS):
        await asyncio.gather(*(store.transact(read_then_write) for store in stores))
    assert await stores[0].read(authority.restrictions_revision) == ROUNDS * 4
    async with uncommitted(stores[0], authority.restrictions_revision, locks=None):
        unit = stores[1].commit(opened("cmd_a")[0])
        assert await is_blocked(admin, unit)
    await unit


@pytest.mark.parametrize("place", range(3))
async def test_a_function_without_declared_locks_runs_alone_in_a_mixed_batch(stores, admin, place):
    ran, finish, transactions = threading.Event(), threading.Event(), set()

    def note_transaction(conn):
        transactions.update(fetch(conn, "SELECT txid_current()"))

    def paused(conn):
        note_transaction(conn)
        ran.set()
        finish.wait(WAIT_S)

    jobs = [lambda: stores[0].commit(opened("cmd_a")[0]), lambda: stores[0].transact(note_transaction, locks=("a",))]
    jobs.insert(place, lambda: stores[0].transact(paused))
    batch = [submit() for submit in jobs]
    try:
        assert await asyncio.to_thread(ran.wait, WAIT_S)
        other = stores[1].commit(opened("cmd_b")[0])
        assert await is_blocked(admin, other)
    finally:
        finish.set()
    await asyncio.gather(*batch, other)
    assert len(transactions) == 1


async def test_independent_commits_of_one_process_use_several_connections(stores, admin):
    held, free = await accept(stores[0], "cmd_a"), await accept(stores[0], "cmd_b")
    async with uncommitted(
        stores[1], lambda conn: fetch(conn, "SELECT FROM commands WHERE root_id = 'cmd_a' FOR UPDATE")
    ):
        waiting = stores[0].commit(noted(held)[0])
        assert await is_blocked(admin, waiting)
        await asyncio.wait_for(stores[0].commit(noted(free)[0]), WAIT_S)
        assert not waiting.done()
    await waiting


@pytest.mark.parametrize("locks", [(), None], ids=["authority row lock only", "journal lock too"])
async def test_a_fence_and_a_revocation_exclude_each_other(stores, admin, locks):
    early, late = await accept(stores[0], "cmd_a"), await accept(stores[0], "cmd_b")
    async with uncommitted(stores[0], lambda conn: apply_unit(conn, fenced(early))):
        revocation = stores[1].transact(revoke, locks=locks)
        assert await is_blocked(admin, revocation), "a revocation committed between a fence's check and its commit"
    await revocation
    await stores[0].transact(lambda conn: authority.lift(conn, "revoked:agent:agent:w"))
    async with uncommitted(stores[0], revoke, locks):
        fence = stores[1].commit(fenced(late))
        assert await is_blocked(admin, fence)
    with pytest.raises(FenceRefused):
        await fence
    assert not (await stored(stores[0], "cmd_b")).attempts


async def test_a_claim_skips_a_locked_saga_and_other_sagas_proceed(stores):
    def claim(saga, owner):
        draft = draft_of(saga)
        draft.set(saga.root.command_id, lease_owner=owner, lease_epoch=1)
        return draft.unit()

    taken, free = await accept(stores[0], "cmd_a"), await accept(stores[0], "cmd_b")
    async with uncommitted(stores[0], lambda conn: apply_unit(conn, claim(taken, "first"))):
        results = await together(*(stores[1].commit(claim(saga, "second")) for saga in (taken, free)))
        assert outcomes(results) == ["Stale", None]
    with pytest.raises(Stale):
        await stores[1].commit(claim(taken, "second"))
    assert (await stored(stores[1], "cmd_a")).root.lease_owner == "first"


@pytest.mark.parametrize("method", ["hot", "read"])
async def test_read_uses_one_snapshot_and_is_unaffected_by_another_failing_read(stores, admin, method):
    def twice(conn):
        before = authority.restrictions_revision(conn)
        admin.execute(INCREMENT)
        return before, authority.restrictions_revision(conn)

    read = getattr(stores[0], method)
    failed, seen = await together(read(lambda conn: fetch(conn, "SELECT 1/0")), read(twice))
    assert isinstance(failed, StoreUnavailable)
    assert seen == (0, 0)


async def test_a_deadlock_is_retried(stores, admin):
    await accept(stores[0], "cmd_a")
    other = "UPDATE grants SET created_at_ms = created_at_ms + 1"
    async with uncommitted(
        stores[0], lambda conn: execute_one(conn, INCREMENT), then=lambda conn: execute_one(conn, other)
    ):
        crossing = stores[1].transact(lambda conn: (execute_one(conn, other), execute_one(conn, INCREMENT)), locks=())
        assert await is_blocked(admin, crossing)
    await crossing
    assert admin.execute("SELECT revision, created_at_ms FROM authority, grants").fetchall() == [(2, NOW + 2)]


async def test_a_stopped_process_loses_its_locks_and_commits_once_when_it_resumes(journal_url, admin):
    runs = []

    def stop_once(conn):
        assert fetch(conn, "SHOW idle_in_transaction_session_timeout") == [("10min",)]
        runs.append(execute_one(conn, INCREMENT))
        if len(runs) == 1:
            execute_one(conn, "SET LOCAL idle_in_transaction_session_timeout = 50")

    async with stores_on(journal_url, 2) as (stopped, other):
        async with uncommitted(stopped, stop_once, None, then=authority.restrictions_revision):
            assert await other.transact(authority.restrictions_revision) == 0
        assert await other.read(authority.restrictions_revision) == 1


async def test_a_process_stopped_in_the_middle_of_a_statement_is_disconnected(journal_url, admin, monkeypatch):
    monkeypatch.setattr(postgresql, "LOCK_TIMEOUT_MS", 2_000)
    monkeypatch.setattr(locking, "STALLED_S", 0)
    async with stores_on(journal_url, 1) as (store,):
        admin.execute(f"BEGIN; {locking.lock_statement([None])}")
        admin.pgconn.exec_(b"COPY authority FROM STDIN")
        await accept(store, "cmd_a")
        admin.close()
        assert await store.read(lambda conn: registry.find(conn, "cmd_a"))


async def test_a_saga_is_taken_from_a_process_stopped_in_the_middle_of_a_statement(stores, admin, monkeypatch):
    monkeypatch.setattr(locking, "STALLED_S", 0)
    draft = draft_of(await accept(stores[0], "cmd_a"))
    draft.set("cmd_a", lease_owner="second", lease_epoch=1)
    claim = draft.unit()
    admin.execute(f"BEGIN; {locking.lock_statement([()])}; SELECT FROM commands FOR NO KEY UPDATE")
    admin.pgconn.exec_(b"COPY authority FROM STDIN")
    try:
        for _ in range(2_000):  # the server takes a moment to end the session
            if outcomes(await together(stores[1].commit(claim))) != ["Stale"]:
                break
    finally:
        admin.close()
    assert (await stored(stores[1], "cmd_a")).root.lease_owner == "second"


async def test_query_to_an_unresponsive_server_times_out(stores):
    def hang(conn):
        conn.connection.driver_connection.timeout_s = 0.1
        fetch(conn, "SELECT pg_sleep(600)")

    with pytest.raises(StoreUnavailable, match="no response"):
        await stores[0].hot(hang)
    assert await stores[0].hot(authority.restrictions_revision) == 0


async def test_a_connection_lost_at_commit_is_unknown_and_not_retried(stores, admin):
    def cut(conn):
        execute_one(conn, INCREMENT)
        admin.execute("SELECT pg_terminate_backend(%s::int, 60000)", fetch(conn, "SELECT pg_backend_pid()")[0])

    with pytest.raises(UnknownCommit):
        await stores[0].transact(cut)
    assert await stores[0].transact(authority.restrictions_revision) == 0


async def test_a_connection_lost_while_a_unit_is_committed_is_unknown_and_not_retried(stores, admin):
    saga = await accept(stores[0], "cmd_a")
    with admin.transaction():
        admin.execute("LOCK events")
        commit = stores[0].commit(noted(saga)[0])
        with psycopg.connect(admin.info.dsn, autocommit=True) as other:
            assert await is_blocked(other, commit)
            waiting = "datname = current_database() AND wait_event_type = 'Lock'"
            other.execute(f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE {waiting}")
    with pytest.raises(UnknownCommit):
        await commit
    assert await stored(stores[0], "cmd_a") == saga


async def test_store_overrides_server_defaults_without_leaking_them_via_pgbouncer(postgres_url):
    with psycopg.connect(postgres_url, autocommit=True) as admin:
        admin.execute(f"ALTER DATABASE {admin.info.dbname} SET synchronous_commit = off")
        admin.execute(f"ALTER DATABASE {admin.info.dbname} SET default_transaction_isolation = 'repeatable read'")
    with pgbouncer(postgres_url) as pooled:
        async with stores_on(pooled, 4) as stores:
            assert await race_for_tokens(stores) == {"accepted": 40, "token_exhausted": 24}
            settings = "SELECT current_setting('synchronous_commit'), current_setting('transaction_isolation')"
            assert await stores[0].transact(lambda conn: fetch(conn, settings)) == [("on", "read committed")]
        with psycopg.connect(pooled) as neighbour:
            assert neighbour.execute(settings).fetchall() == [("off", "repeatable read")]


@pytest.mark.usefixtures("postgres")
async def test_store_reconnects_after_a_restart_and_a_failover():
    async def advance(saga):
        assert await store.read(lambda conn: registry.load_saga(conn, "cmd_a")) == await stored(store, "cmd_a") == saga
        unit, after = noted(saga)
        await store.commit(unit)
        return after

    with private_postgres() as primary:
        standby = primary.standby()
        with pytest.raises(StoreUnavailable, match="standby"):
            open_store(standby.url())
        async with stores_on(failover_url(standby, primary), 1) as (store,):
            saga = await advance(await accept(store, "cmd_a"))
            primary.restart()
            saga = await advance(saga)
            standby.restart()  # reconnects at once
            standby.catch_up(primary)
            primary.crash()
            with pytest.raises(StoreUnavailable):
                await store.commit(noted(saga)[0])
            standby.promote()
            await advance(saga)
