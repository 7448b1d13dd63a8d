"""A fence that commits in one round trip is refused by everything that has changed since its saga was claimed."""

import asyncio
import json

import psycopg
import pytest

from execution.store import incarnation
from execution.store._access import authority
from execution.store._batches import expected_facts, postgresql_writer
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


async def refusal_of(store, unit):
    with pytest.raises(FenceRefused) as refused:
        await store.commit(unit)
    return refused.value.reason


async def test_fences_of_claimed_sagas_read_nothing_first(store, admin, monkeypatch):
    names = ['cmd_"é"', "cmd_%s'", "cmd_a"]
    sagas = [await claimed(store, name) for name in names]
    monkeypatch.delattr(postgresql_writer, "_lock_and_prefetch")
    await asyncio.gather(*(store.commit(fenced(saga)) for saga in sagas))
    assert attempted(admin) == names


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


async def test_a_fence_whose_grant_is_no_longer_kept_reads_it(store, admin, monkeypatch):
    monkeypatch.setattr(expected_facts, "GRANTS_KEPT_MAX", 1)
    monkeypatch.setattr(expected_facts.ClaimedGrants, "can_predict", lambda *_: True)  # it is dropped just after this
    sagas = [await claimed(store, name) for name in ("cmd_a", "cmd_b", "cmd_c")]
    admin.execute("DELETE FROM grants WHERE root_id = 'cmd_b'")
    await store.commit(fenced(sagas[0]))
    assert await refusal_of(store, fenced(sagas[1])) is FenceRefusalReason.GRANT_LAPSED
    assert attempted(admin) == ["cmd_a"]
