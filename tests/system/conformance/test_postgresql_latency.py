"""On PostgreSQL every query is a round trip, so there must be few, and other work must not delay a fence."""

import asyncio
import threading
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import psycopg
import pytest

from execution.admission.intake import Intake
from execution.admission.reads import ReadQuotas, admit_read
from execution.catalog import Catalog, Plan
from execution.core.states import State
from execution.core.unit_of_work import CommitUnit
from execution.engine.leased_saga import _apply_guarded
from execution.engine.orchestrator import claim, run_saga
from execution.ports.reads import ReadFailed
from execution.proposal import CommandView
from execution.settings import EngineSettings, TenantQuotas
from execution.store import incarnation
from execution.store.access import authority
from execution.store.batches import concurrent_executor
from execution.store.batches.jobs import PrefetchingWork, UnitWork
from execution.store.commands import registry
from execution.store.errors import CommandNotFound, Stale
from execution.store.opening import open_store
from execution.store.reads.reads import ReadRecord
from execution.views.status import StatusReader
from server.gateway.queries.reads import ReadService
from server.machine import UlidGenerator
from server.runtime.connections.bus import send_once
from tests.benchmarks.engine import INTENT, Clock, Numbers, new_worker, proposal, proposer
from tests.execution.store.building import (
    NOW,
    accept,
    command,
    draft_of,
    end_of_run,
    fenced,
    leased_saga,
    noted,
    opened,
    outcomes,
    stored,
    together,
)
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.postgres_cluster import private_postgres

WAIT_S = 120


@pytest.fixture
async def store(journal_url):
    found = await asyncio.to_thread(open_store, journal_url)
    yield found
    await found.close()


def attempts(conn):
    return len(registry.load_saga(conn, "cmd_1").attempts)


async def test_blocked_journal_read_does_not_delay_a_fence_or_its_reads(store):
    saga, finish = await accept(store, "cmd_1"), threading.Event()
    blocked = store.hot(lambda conn: (attempts(conn), finish.wait()))
    try:
        async with asyncio.timeout(WAIT_S):
            await store.commit(fenced(saga))
            assert await store.read_for_fence(attempts) == 1
        later = store.hot(attempts)
    finally:
        finish.set()
    await blocked
    assert await later == 1, "a hot read must not use a snapshot from before an acknowledged commit"


async def test_a_fence_does_not_wait_for_an_admission_of_its_own_process(store):
    saga, finish = await accept(store, "cmd_1"), threading.Event()
    slow = replace(INTENT, admit=lambda conn, tenant, plan: finish.wait(WAIT_S))
    admission = asyncio.create_task(intake(store, slow).propose(proposal(1), proposer(1)))
    try:
        async with asyncio.timeout(WAIT_S):
            await store.commit(fenced(saga))
        assert not admission.done()
    finally:
        finish.set()
    await admission


async def test_sagas_that_are_read_ahead_together_equal_those_read_alone(store):
    names = ["cmd_a", "cmd_%s'", 'cmd_"é"', "cmd_a"]
    for name in names[:3]:
        await store.commit(fenced(await accept(store, name)))
    loads = [
        store.hot(PrefetchingWork(partial(registry.load_saga, root_id=name))) for name in [*names, "cmd_\0missing"]
    ]
    *found, missing = await asyncio.gather(*loads, return_exceptions=True)
    assert found == [await stored(store, name) for name in names]
    assert isinstance(missing, CommandNotFound)


async def test_text_that_cannot_be_stored_fails_only_its_own_job(store):
    await accept(store, "cmd_a")
    loads = [store.hot(PrefetchingWork(partial(registry.load_saga, root_id=name))) for name in ("cmd_a", "cmd_\ud800")]
    assert outcomes(await together(*loads))[1] == "UnicodeEncodeError"
    assert loads[0].result() == await stored(store, "cmd_a")
    units = [CommitUnit(root_id="cmd_p", new_commands=(command("cmd_p", params="\ud800"),)), opened("cmd_b")[0]]
    assert outcomes(await together(*map(store.commit, units))) == ["UnicodeEncodeError", None]
    proposers = [replace(proposer(1), client_id="\ud800"), proposer(2)]
    results = await together(*(intake(store).propose(proposal(n), each) for n, each in enumerate(proposers)))
    assert isinstance(results[0], UnicodeEncodeError)
    assert not results[1].deduplicated


@pytest.mark.parametrize("query", ["compiled", "sqlalchemy", "error caught"])
async def test_a_read_that_needs_more_than_was_read_ahead_still_sees_one_snapshot(store, journal_url, query):
    await accept(store, "cmd_1")
    runs = []

    def read(conn):
        first = registry.find(conn, "cmd_1").claim_count
        if not runs:
            with psycopg.connect(journal_url, autocommit=True) as rival:
                rival.execute("UPDATE commands SET claim_count = 7")
        runs.append(first)
        if query == "sqlalchemy":
            return first, conn.exec_driver_sql("SELECT max(claim_count) FROM commands").scalar()
        with suppress(*([Exception] if query == "error caught" else [])):
            return first, registry.load_saga(conn, "cmd_1").root.claim_count

    other = store.hot(PrefetchingWork(partial(registry.find, command_id="cmd_1")))
    assert await store.hot(PrefetchingWork(read, partial(registry.find, command_id="cmd_1"))) == (7, 7)
    assert (await other).claim_count == 0, "a job that needed no more was run again"


def commit_guarded(store, unit, guard):
    return store.transact(UnitWork(partial(_apply_guarded, unit, guard), unit), locks=())


def refuse(conn, unit):
    raise ValueError


@pytest.mark.parametrize("guard", [lambda conn, unit: attempts(conn), lambda conn, unit: None, refuse])
@pytest.mark.parametrize("is_alone", [True, False])
async def test_a_stale_guarded_unit_fails_alone_whatever_its_guard_does(store, guard, is_alone):
    old, other = await accept(store, "cmd_1"), await accept(store, "cmd_2")
    unit, saga = noted(old)
    await store.commit(unit)
    beside = [] if is_alone else [commit_guarded(store, fenced(other), lambda conn, unit: None)]
    stale, *others = await together(commit_guarded(store, fenced(old), guard), *beside)
    assert isinstance(stale, Stale)
    assert not any(others)
    assert await stored(store, "cmd_1") == saga
    assert len((await stored(store, "cmd_2")).attempts) == len(beside)


async def test_a_guard_sees_its_unit_and_can_roll_it_back(store):
    saga, other, seen = await accept(store, "cmd_1"), await accept(store, "cmd_2"), []

    def guard(conn, unit):
        seen.append(attempts(conn))
        refuse(conn, unit)

    jobs = [commit_guarded(store, fenced(saga), guard), commit_guarded(store, fenced(other), lambda conn, unit: None)]
    assert outcomes(await together(*jobs)) == ["ValueError", None]
    assert seen == [1]
    assert await stored(store, "cmd_1") == saga
    assert len((await stored(store, "cmd_2")).attempts) == 1


async def test_a_guard_that_catches_errors_cannot_hide_that_its_unit_was_not_written(store):
    def guard(conn, unit):
        with suppress(ValueError):
            registry.find(conn, unit.root_id)

    with pytest.raises(AssertionError):
        await commit_guarded(
            store, CommitUnit(root_id="cmd_p", new_commands=(command("cmd_p", params="\ud800"),)), guard
        )


async def test_commits_of_one_saga_keep_their_order(store, monkeypatch):
    monkeypatch.setitem(concurrent_executor._JOBS_MAX, concurrent_executor._BatchKind.UNITS, 3)
    saga, units = await accept(store, "cmd_1"), []
    for _ in range(20):
        unit, saga = noted(saga)
        units.append(unit)
    await asyncio.gather(*map(store.commit, units))
    assert await stored(store, "cmd_1") == saga


async def test_a_list_of_keys_matches_exactly_those_keys(store):
    names = ["a", 'a","b', "a,b", "a\\", 'a\\"', "{a}", "a ", "a\0", "%s", "é\n"]
    scopes = [f"revoked:agent:{name}" for name in names]
    for scope in scopes:
        await store.transact(partial(authority.restrict, scope=scope, reason="test", by="olivia", now_ms=NOW))
    reads = [partial(authority.restricted_scopes, scopes=("NULL", scope, "")) for scope in scopes]
    expected = [(scope,) for scope in scopes]
    assert [await store.hot(read) for read in reads] == expected
    assert await asyncio.gather(*(store.hot(PrefetchingWork(read)) for read in reads)) == expected
    assert await store.hot(partial(authority.restricted_scopes, scopes=())) == ()


async def test_a_quick_commit_renews_the_whole_lease_without_changing_an_indexed_column(store, monkeypatch):
    def set_clock(elapsed_ms):
        monkeypatch.setattr(Clock, "now_ms", lambda _: NOW + elapsed_ms)

    async def renew(elapsed_ms):
        set_clock(elapsed_ms)
        await leased.commit(lambda draft: None, fold=False)
        root = (await stored(store, root_id)).root
        return root.next_check_at_ms - NOW, root.lease_until_ms - NOW

    set_clock(0)
    root_id = (await intake(store).propose(proposal(1), proposer(1))).command_id
    env = new_worker(store, Catalog([INTENT]), Numbers(), concurrency=1).env
    leased, _ = await claim(env, root_id)
    assert await renew(10_000) == (40_000, 40_000)
    assert await renew(11_000) == (40_000, 41_000)
    rival = replace(env, owner="worker-2")
    set_clock(40_999)
    assert await claim(rival, root_id) is None
    set_clock(41_000)
    assert await claim(rival, root_id) is not None


@pytest.fixture
async def counted(postgres):
    """A store whose restore check is on, and a proxy that counts its round trips."""
    with private_postgres() as server, delay_proxy(server.port, 0.001) as proxy:
        found = await asyncio.to_thread(open_store, proxy.url(server.url()), pool_size=1)
        await incarnation.establish_identity(found, installation="inst_1", incarnation="inc_1", now_ms=NOW)
        yield found, proxy
        await found.close()


def intake(store, intent=INTENT):
    quotas = TenantQuotas(open_commands=999, proposals_per_day=999, content_bytes_per_day=99_999)
    return Intake(store, Catalog([intent]), Clock(), UlidGenerator(), EngineSettings(quotas=quotas))


async def test_a_five_step_saga_takes_at_most_21_round_trips(counted):
    store, proxy = counted
    env = new_worker(store, Catalog([INTENT]), Numbers(), concurrency=1).env
    for number in range(2):  # the first one prepares the statements
        before = proxy.round_trips
        accepted = await intake(store).propose(proposal(number), replace(proposer(number), max_open_commands=5))
        await run_saga(env, accepted.command_id)
        round_trips = proxy.round_trips - before
    assert (await stored(store, accepted.command_id)).root.state is State.SUCCESS
    assert round_trips <= 21


async def test_a_guarded_fence_takes_three_round_trips_and_loading_a_saga_one(counted):
    store, proxy = counted
    for name in ("cmd_0", "cmd_1"):  # the first one prepares the statements
        saga, before = await accept(store, name), proxy.round_trips
        await commit_guarded(store, fenced(saga), lambda conn, unit: registry.find(conn, unit.root_id))
        fence = proxy.round_trips - before
        await store.hot(PrefetchingWork(partial(registry.load_saga, root_id=name)))
    assert (fence, proxy.round_trips - before - fence) == (3, 1)


async def test_the_end_of_a_run_takes_one_round_trip(counted):
    store, proxy = counted
    for name in ("cmd_0", "cmd_1"):  # the first one prepares the statements
        saga = await leased_saga(store, name)
        before = proxy.round_trips
        await store.commit(end_of_run(saga))
    assert proxy.round_trips - before == 1


async def test_the_statuses_of_a_list_share_their_round_trips(counted):
    store, proxy = counted
    env = new_worker(store, Catalog([INTENT]), Numbers(), concurrency=1).env
    statuses = StatusReader(store, env.catalog, Clock())
    expected = {}
    singly = 0
    for number in range(8):
        accepted = await intake(store).propose(proposal(number), proposer(number))
        await run_saga(env, accepted.command_id)
        before = proxy.round_trips
        expected[accepted.command_id] = await statuses.view(accepted.command_id)
        singly += proxy.round_trips - before
    before = proxy.round_trips
    listed = await statuses.recent("acme", None)
    assert proxy.round_trips - before <= singly // 2
    assert {view.command_id: view for view in listed} == expected


async def test_a_proposal_with_another_id_reads_once_before_its_transaction(counted):
    store, proxy = counted
    for number in range(2):  # the first one prepares the statements
        named = replace(proposal(number), other_id=f"other-{number}")
        before = proxy.round_trips
        await intake(store).propose(named, proposer(number))
    assert proxy.round_trips - before == 3


async def test_a_status_takes_one_round_trip_even_with_its_search_for_the_same_object(counted, monkeypatch):
    store, proxy = counted
    monkeypatch.setattr(CommandView, "awaits_decision", True)
    statuses = StatusReader(store, Catalog([INTENT]), Clock())
    accepted = await intake(store).propose(proposal(1), proposer(1))
    await statuses.view_for_agent(accepted.command_id, accepted.root)  # prepares the statements
    before = proxy.round_trips
    view = await statuses.view_for_agent(accepted.command_id, accepted.root)
    assert await statuses.view(accepted.command_id) == view
    assert proxy.round_trips - before == 2


async def test_an_occasional_wake_up_takes_one_round_trip(counted):
    store, proxy = counted
    identity = SimpleNamespace(installation="inst_1")
    at = SimpleNamespace(store=store, identity=identity, config=SimpleNamespace(bus_url=lambda: None))
    for _ in range(2):  # the first one prepares the statement
        before = proxy.round_trips
        await send_once(at, [b'["cmd_a", "acme"]'])
    assert proxy.round_trips - before == 1


async def test_a_read_is_admitted_in_four_round_trips_and_checked_again_in_one(counted):
    store, proxy = counted
    operation = SimpleNamespace(system="notes", throttle=str, site_freezes=())
    names = ("tenant", "principal", "client_id", "issuer", "token_id", "key_id", "decision_id", "intent", "place")
    service = SimpleNamespace(store=store, clock=Clock(), catalog=SimpleNamespace(reads={("a", "get"): operation}))
    service._reload_and_recheck_authority = partial(ReadService._reload_and_recheck_authority, service)
    times = {"created_at_ms": NOW, "deadline_at_ms": NOW + 1}
    read = ReadRecord(command_id="", operation="get", scopes="", size=0, **times, **dict.fromkeys(names, "a"))

    def admit(command_id):
        new = replace(read, command_id=command_id)
        return store.transact(partial(admit_read, read=new, operation=operation, quotas=ReadQuotas(9, 9)), locks=())

    for command_id in ("cmd_0", "cmd_1"):  # the first one prepares the statements
        before = proxy.round_trips
        await admit(command_id)
        admission = proxy.round_trips - before
        await ReadService._reload(service, replace(read, command_id=command_id))
    assert (admission, proxy.round_trips - before - admission) == (4, 1)
    await store.transact(partial(authority.restrict, scope="freeze:all", reason="test", by="olivia", now_ms=NOW))
    with pytest.raises(ReadFailed, match="frozen"):
        await admit("cmd_2")


async def test_simultaneous_proposals_share_their_round_trips(counted):
    store, proxy = counted
    locking = replace(INTENT, plan=lambda proposed, *_: Plan(params={"title": "x"}, resources=(proposed.object_id,)))

    def propose(number):
        return intake(store, locking).propose(proposal(number), replace(proposer(number), max_open_commands=99))

    await propose(0)
    before = proxy.round_trips
    accepted = await asyncio.gather(*map(propose, range(1, 31)))
    assert len({each.command_id for each in accepted}) == 30
    assert proxy.round_trips - before <= 6


async def test_admission_discourages_sorting_only_for_the_queries_that_it_reads_ahead(store):
    seen = []
    asking = replace(INTENT, admit=lambda conn, *_: seen.append(conn.exec_driver_sql("SHOW enable_sort").scalar()))
    await intake(store, asking).propose(proposal(1), proposer(1))
    assert seen == ["on"]


@pytest.mark.parametrize("outdated", [None, 0, 1, 2])
async def test_rows_that_change_different_columns_are_written_together_or_not_at_all(store, outdated):
    saga = await accept(store, "cmd_1", steps=2)
    draft = draft_of(saga)
    draft.set("cmd_1", lease_until_ms=NOW)
    draft.set("cmd_1.1", attempt_count=1, error_code="deadline")
    draft.set("cmd_1.2", attempt_count=2, look_count=3)
    unit = draft.unit()
    guards = tuple((row, version + (row.position == outdated)) for row, version in unit.cas)
    with nullcontext() if outdated is None else pytest.raises(Stale):
        await store.commit(replace(unit, cas=guards))
    assert await stored(store, "cmd_1") == (draft.committed() if outdated is None else saga)
