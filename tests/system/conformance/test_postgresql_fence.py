"""A fence on PostgreSQL is refused by everything that has changed since its saga was claimed."""

import asyncio
import json

import psycopg
import pytest

from execution.store import incarnation
from execution.store.access import authority
from execution.store.batches import postgresql_writer
from execution.store.errors import FenceRefusalReason, FenceRefused, Stale, StoreUnavailable, UnknownCommit
from execution.store.opening import open_store
from tests.execution.store.building import LATER, NOW, claimed, fenced, noted, outcomes, stored, together


@pytest.fixture
async def store(journal_url):
    opened = await asyncio.to_thread(open_store, journal_url)
    await incarnation.establish_identity(opened, installation="inst_1", incarnation="inc_1", now_ms=NOW)
    yield opened
    await opened.close()


@pytest.fixture
def admin(journal_url):
    with psycopg.connect(journal_url, autocommit=True) as conn:
        yield conn


def attempted(admin):
    return sorted(root_id for (root_id,) in admin.execute("SELECT root_id FROM attempts"))


def close_connections(admin):
    others = "datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()"
    assert admin.execute(f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE {others}").fetchall()


async def refusal_of(store, unit):
    with pytest.raises(FenceRefused) as refused:
        await store.commit(unit)
    return refused.value.reason


async def test_a_closed_idle_connection_leaves_no_fence_unknown(store, admin):
    valid = await claimed(store, "cmd_a")
    lapsed = await claimed(store, "cmd_b")
    admin.execute("DELETE FROM grants WHERE root_id = 'cmd_b'")
    close_connections(admin)
    assert await refusal_of(store, fenced(lapsed)) is FenceRefusalReason.GRANT_LAPSED
    close_connections(admin)
    await store.commit(fenced(valid))
    assert attempted(admin) == ["cmd_a"]


async def test_no_fence_commits_without_the_authority_row_to_lock(store, admin):
    saga = await claimed(store, "cmd_a")
    admin.execute("DELETE FROM authority")
    with pytest.raises(StoreUnavailable, match="authority"):
        await store.commit(fenced(saga))
    assert attempted(admin) == []


@pytest.mark.parametrize(
    ("scope", "reason"),
    [("revoked:agent:agent:w", FenceRefusalReason.REVOKED), ("freeze:tenant:acme", FenceRefusalReason.HELD)],
)
async def test_a_new_restriction_refuses_only_the_fences_that_it_covers(store, admin, scope, reason):
    covered = fenced(await claimed(store, "cmd_a"), scopes=(scope,))
    other = fenced(await claimed(store, "cmd_b"), scopes=("revoked:agent:other",))
    await store.transact(lambda conn: authority.restrict(conn, scope, reason="test", by="olivia", now_ms=NOW))
    results = await together(store.commit(covered), store.commit(other))
    assert outcomes(results) == ["FenceRefused", None]
    assert results[0].reason is reason
    assert attempted(admin) == ["cmd_b"]


@pytest.mark.parametrize(
    ("change", "value", "reason"),
    [
        ("UPDATE grants SET grant_until_ms = %s", NOW, FenceRefusalReason.GRANT_LAPSED),
        ("UPDATE grants SET policy_hash = %s", "another", FenceRefusalReason.POLICY_CHANGED),
        ("UPDATE grants SET details = %s", "[{}]", FenceRefusalReason.OUT_OF_SCOPE),
        ("DELETE FROM grants WHERE root_id = %s", "cmd_a", FenceRefusalReason.GRANT_LAPSED),
        ("UPDATE store_meta SET clock_high_ms = %s", LATER, FenceRefusalReason.GRANT_LAPSED),
    ],
)
async def test_a_changed_grant_or_clock_refuses_the_fence(store, admin, change, value, reason):
    saga = await claimed(store, "cmd_a")
    admin.execute(change, [value])
    assert await refusal_of(store, fenced(saga)) is reason
    assert attempted(admin) == []


async def test_a_grant_that_is_about_to_expire_is_judged_by_the_stored_clock(store, admin):
    expired = await claimed(store, "cmd_a", until_ms=NOW + 5)
    valid = await claimed(store, "cmd_b", until_ms=NOW + 6)
    admin.execute("UPDATE store_meta SET clock_high_ms = %s", [NOW + 5])
    assert await refusal_of(store, fenced(expired)) is FenceRefusalReason.GRANT_LAPSED
    await store.commit(fenced(valid))
    assert attempted(admin) == ["cmd_b"]


async def test_a_grant_that_was_extended_after_the_claim_is_honoured(store, admin):
    saga = await claimed(store, "cmd_a", until_ms=NOW)
    admin.execute("UPDATE grants SET grant_until_ms = %s", [LATER])
    await store.commit(fenced(saga))
    assert attempted(admin) == ["cmd_a"]


async def test_a_missing_approval_and_a_changed_saga_refuse_the_fence(store, admin):
    saga = await claimed(store, "cmd_a")
    assert await refusal_of(store, fenced(saga, approval_id="apr_1")) is FenceRefusalReason.APPROVAL_MISSING
    await store.commit(noted(saga)[0])
    with pytest.raises(Stale):
        await store.commit(fenced(saga))
    assert attempted(admin) == []


async def test_a_journal_that_lost_commits_takes_no_fence(store, admin):
    saga = await claimed(store, "cmd_a")
    ((witness,),) = admin.execute("SELECT witness FROM store_meta")
    admin.execute("UPDATE store_meta SET witness = %s", [json.dumps({**json.loads(witness), "lost": "restored"})])
    with pytest.raises(StoreUnavailable, match="out of date"):
        await store.commit(fenced(saga))
    assert attempted(admin) == []


async def test_a_fence_whose_commit_was_not_confirmed_is_written_once_and_stays_unknown(store, admin, monkeypatch):
    saga = await claimed(store, "cmd_a")
    send_together = postgresql_writer.send_together

    def lose_the_confirmation(conn, statements):
        send_together(conn, statements)
        raise ConnectionResetError

    monkeypatch.setattr(postgresql_writer, "send_together", lose_the_confirmation)
    with pytest.raises(UnknownCommit):
        await store.commit(fenced(saga))
    assert attempted(admin) == ["cmd_a"]
    assert (await stored(store, "cmd_a")).root.version == saga.root.version + 1
