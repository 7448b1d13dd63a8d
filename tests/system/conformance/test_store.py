"""One suite for every engine the store runs on: commits, guards, fences, locks, authority, verification."""

import asyncio
import json
import os
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import Connection, select, text, update

from execution.admin import orphans
from execution.core.command import Approval, DueSaga, Review, SagaState
from execution.core.events import FactType, canonical
from execution.core.identity import generation_suffix
from execution.core.lanes import WorkKind, lane_of
from execution.core.reviews.orphan import orphan_facts
from execution.core.states import ApprovalState, AttemptSettlement, CommandKind, EffectClass, ReviewKind, State, Verdict
from execution.core.unit_of_work import Authorization, CommitUnit, UnitOfWork
from execution.engine.scheduling.throttle import Pause
from execution.store import incarnation, schema
from execution.store.access import authority, refusals, token_replays, usage
from execution.store.approvals import pending
from execution.store.commands import acts, artifacts, deliveries, due_work, journal, outbox, registry
from execution.store.commands.units import apply_unit
from execution.store.errors import (
    ArtifactTooLarge,
    DuplicateRow,
    FenceRefusalReason,
    FenceRefused,
    LocksHeld,
    NameTaken,
    Stale,
)
from execution.store.fleet import pauses
from execution.store.opening import open_store
from execution.store.writer import Store
from tests.execution.store import building
from tests.execution.store.building import (
    LATER,
    NOW,
    POLICY,
    SCOPES,
    accept,
    fenced,
    noted,
    opened,
    outcomes,
    stored,
    together,
)

DECISION = authority.StoredDecision(
    decision_id="dec_1",
    tenant="acme",
    opened_by="ann",
    intents='["publish"]',
    resources='["site/blog/*"]',
    evidence="[]",
    risk_class="normal",
    policy_hash=POLICY,
    outcome="allowed",
    opened_at_ms=NOW,
    valid_until_ms=LATER,
    tokens_max=1,
    uses_max=2,
)


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
async def store(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Store]:
    """An empty store on each engine."""
    target: str | Path = tmp_path / "journal.db"
    if request.param == "postgresql":
        target = request.getfixturevalue("journal_url")
    opened_store = open_store(target)
    yield opened_store
    await opened_store.close()


async def test_committed_saga_is_loaded_unchanged(store: Store) -> None:
    saga = await accept(store, "cmd_a", steps=3)
    assert await stored(store, "cmd_a") == saga
    assert await store.read(lambda conn: registry.load_saga(conn, "cmd_a")) == saga


async def test_any_text_and_large_numbers_come_back_unchanged(store: Store) -> None:
    odd = "a\0b \\u0000 \ufdd0n \ufdd0e %s ' \" \\ \U0001f600"
    saga = await accept(
        store,
        "cmd_a",
        idempotency_key=odd,
        receipt=odd,
        effect_class=EffectClass.IRREVERSIBLE,
        external_resource_id=os.urandom(8000).hex(),
        object_version=2**63 - 1,
    )
    assert await stored(store, "cmd_a") == saga
    assert await store.read(lambda conn: registry.find_by_key(conn, "acme", odd)) == saga.root
    assert type(await store.read(lambda conn: conn.scalar(text("SELECT sum(created_at_ms) FROM commands")))) is int


async def test_stale_commit_is_rejected_and_writes_nothing(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    unit, after = noted(saga)
    await store.commit(unit)
    with pytest.raises(Stale):
        await store.commit(noted(saga, {"second": True})[0])
    assert await stored(store, "cmd_a") == after


async def test_stale_commit_does_not_fail_the_rest_of_its_batch(store: Store) -> None:
    sagas = [await accept(store, f"cmd_{number}") for number in range(8)]
    await store.commit(noted(sagas[3])[0])
    results = await together(*(store.commit(noted(saga)[0]) for saga in sagas))
    assert outcomes(results) == [None, None, None, "Stale", None, None, None, None]


async def test_commits_of_one_saga_in_a_batch_are_applied_in_order(store: Store) -> None:
    first, after_first = noted(await accept(store, "cmd_a"))
    second, after_second = noted(after_first)
    assert outcomes(await together(store.commit(first), store.commit(second))) == [None, None]
    assert await stored(store, "cmd_a") == after_second


async def test_duplicate_idempotency_key_is_rejected(store: Store) -> None:
    await accept(store, "cmd_a")
    with pytest.raises(DuplicateRow):
        await store.commit(opened("cmd_b", idempotency_key="acme:cmd_a:0")[0])
    assert await store.hot(lambda conn: registry.find(conn, "cmd_b")) is None


async def test_failing_transaction_rolls_back_only_its_own_writes(store: Store) -> None:
    def broken(conn: Connection) -> None:
        apply_unit(conn, opened("cmd_broken")[0])
        raise LookupError("on purpose")

    saga = await accept(store, "cmd_a")
    results = await together(store.commit(noted(saga)[0]), store.transact(broken), accept(store, "cmd_b"))
    assert outcomes(results) == [None, "LookupError", None]
    assert await store.hot(lambda conn: registry.find(conn, "cmd_broken")) is None


async def test_successful_fence_records_the_attempt(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    await store.commit(fenced(saga))
    (attempt,) = (await stored(store, "cmd_a")).attempts
    assert attempt == building.attempt(saga)


@pytest.mark.parametrize(
    ("scope", "reason", "finishing"),
    [
        ("freeze:all", FenceRefusalReason.HELD, FenceRefusalReason.HELD),
        ("freeze:tenant:acme", FenceRefusalReason.HELD, FenceRefusalReason.HELD),
        ("freeze:system:noop", FenceRefusalReason.HELD, FenceRefusalReason.HELD),
        ("freeze:site:blog", FenceRefusalReason.HELD, FenceRefusalReason.HELD),
        ("revoked:key:kid-1", FenceRefusalReason.HELD, FenceRefusalReason.HELD),
        ("revoked:tenant:acme", FenceRefusalReason.HELD, FenceRefusalReason.HELD),
        ("revoked:token:https://issuer tok_1", FenceRefusalReason.REVOKED, None),
        ("revoked:decision:dec_1", FenceRefusalReason.REVOKED, None),
        ("revoked:agent:agent:w", FenceRefusalReason.REVOKED, None),
        ("revoked:client:desk", FenceRefusalReason.REVOKED, None),
        ("revoked:client:another", None, None),
    ],
)
async def test_restriction_blocks_normal_and_finish_only_fences_according_to_scope(
    store: Store, scope: str, reason: FenceRefusalReason | None, finishing: FenceRefusalReason | None
) -> None:
    first, second = await accept(store, "cmd_a"), await accept(store, "cmd_b")
    await store.transact(lambda conn: authority.restrict(conn, scope, reason="why", by="ann", now_ms=NOW))
    assert await _refusal(store, fenced(first)) is reason
    assert await _refusal(store, fenced(second, finish_only=True)) is finishing
    await store.transact(lambda conn: authority.lift(conn, scope))
    if reason is not None:
        await store.commit(fenced(first))


async def test_expired_or_missing_grant_blocks_a_step_unless_it_is_finish_only(store: Store) -> None:
    saga = await accept(store, "cmd_a", until_ms=NOW)
    assert await _refusal(store, fenced(saga)) is FenceRefusalReason.GRANT_LAPSED
    assert await _refusal(store, fenced(saga, finish_only=True)) is None
    await store.commit(opened("cmd_b")[0])
    assert await _refusal(store, fenced(await stored(store, "cmd_b"))) is FenceRefusalReason.GRANT_LAPSED


@pytest.mark.behaviour("threat.8")
@pytest.mark.parametrize(
    ("pattern", "changes", "reason"),
    [
        ("site/blog/article-1", {}, None),
        ("site/blog/*", {}, None),
        ("site/blog/article-10", {}, FenceRefusalReason.OUT_OF_SCOPE),
        ("site/shop/*", {}, FenceRefusalReason.OUT_OF_SCOPE),
        ("site/blog/*", {"resources": ("site/blog/article-1", "site/shop/article-1")}, FenceRefusalReason.OUT_OF_SCOPE),
        ("site/blog/*", {"resources": ()}, FenceRefusalReason.OUT_OF_SCOPE),
        ("site/blog/*", {"action": "propose_order"}, FenceRefusalReason.OUT_OF_SCOPE),
        ("site/shop/*", {"finish_only": True}, FenceRefusalReason.OUT_OF_SCOPE),
    ],
)
async def test_fence_checks_the_attempt_against_the_token_scope(
    store: Store, pattern: str, changes: dict[str, Any], reason: FenceRefusalReason | None
) -> None:
    details = json.dumps([{"actions": ["propose_publish"], "resources": [pattern]}])
    saga = await accept(store, "cmd_a", details=details)
    assert await _refusal(store, fenced(saga, **changes)) is reason


@pytest.mark.parametrize("details", ["", "{}", "null", "[[]]", '[{"actions":["propose_publish"],"resources":"*"}]'])
async def test_a_grant_that_cannot_be_read_permits_nothing(store: Store, details: str) -> None:
    assert (
        await _refusal(store, fenced(await accept(store, "cmd_a", details=details))) is FenceRefusalReason.OUT_OF_SCOPE
    )


ACT = acts.OperatorAct(act_id="act_1", verb="reauthorize", subject="cmd_a", by="operator:ann", at_ms=NOW, what="{}")
WORD = Authorization(act_id="act_1", policy_hash=POLICY, until_ms=LATER)


@pytest.mark.parametrize(
    ("restricted", "changes", "reason"),
    [
        ((), {}, None),
        (("revoked:agent:agent:w", "revoked:key:k"), {}, None),
        (("revoked:key:k", "freeze:all"), {}, FenceRefusalReason.HELD),
        ((), {"authorization": replace(WORD, until_ms=NOW)}, FenceRefusalReason.GRANT_LAPSED),
        ((), {"authorization": replace(WORD, policy_hash="policy-2")}, FenceRefusalReason.GRANT_LAPSED),
        ((), {"approval_id": "apr_none"}, FenceRefusalReason.APPROVAL_MISSING),
        ((), {"resources": ("site/shop/a",)}, FenceRefusalReason.OUT_OF_SCOPE),
    ],
)
async def test_operator_authorization_replaces_the_grant_but_no_other_fence_check(
    store: Store, restricted: tuple[str, ...], changes: dict[str, Any], reason: FenceRefusalReason | None
) -> None:
    details = json.dumps([{"actions": ["propose_publish"], "resources": ["site/blog/*"]}])
    saga = await accept(store, "cmd_a", until_ms=NOW, details=details)
    await store.transact(lambda conn: acts.record(conn, ACT))
    for scope in restricted:
        await store.transact(partial(authority.restrict, scope=scope, reason="why", by="ann", now_ms=NOW))
    fence = {"authorization": WORD, "resources": ("site/blog/a",), "scopes": (*SCOPES, *restricted)}
    assert await _refusal(store, fenced(saga, **{**fence, **changes})) is reason


async def test_operator_authorization_covers_one_request_and_identical_retries(store: Store) -> None:
    sagas = [await accept(store, f"cmd_{name}", until_ms=NOW) for name in "abc"]
    await store.transact(lambda conn: acts.record(conn, ACT))
    digests = ("d" * 64, "e" * 64, "d" * 64)
    units = [
        fenced(saga, authorization=WORD, request_digest=digest) for saga, digest in zip(sagas, digests, strict=True)
    ]
    assert outcomes(await together(*map(store.commit, units))) == [None, "FenceRefused", None]


async def test_policy_change_blocks_even_a_finish_only_fence(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    assert (
        await _refusal(store, fenced(saga, finish_only=True, policy_hash="policy-2"))
        is FenceRefusalReason.POLICY_CHANGED
    )
    assert await _refusal(store, fenced(saga, finish_only=True)) is None


@pytest.mark.behaviour("threat.10")
@pytest.mark.parametrize(
    ("columns", "reason"),
    [
        ({}, None),
        ({"state": ApprovalState.PENDING}, FenceRefusalReason.APPROVAL_MISSING),
        ({"state": ApprovalState.VOID}, FenceRefusalReason.APPROVAL_MISSING),
        ({"expires_at_ms": NOW}, FenceRefusalReason.APPROVAL_MISSING),
        ({"request_digest": "e" * 64}, FenceRefusalReason.APPROVAL_DIFFERS),
        ({"approval_id": "apr_other"}, FenceRefusalReason.APPROVAL_MISSING),
    ],
)
async def test_fence_requires_a_granted_unexpired_approval_of_the_same_content(
    store: Store, columns: dict[str, Any], reason: FenceRefusalReason | None
) -> None:
    saga = await accept(store, "cmd_a")
    draft = building.draft_of(saga)
    draft.put_approval(building.approval(saga, **columns))
    await store.commit(draft.unit())
    saga = await stored(store, "cmd_a")
    assert await _refusal(store, fenced(saga, approval_id="apr_cmd_a")) is reason


@pytest.mark.behaviour("approval.one-open")
async def test_second_open_approval_for_the_same_gate_is_rejected(store: Store) -> None:
    """The version of the root stops the loser first; here both hold the newest one, as if that guard were gone."""
    saga = await accept(store, "cmd_a")

    def asking(known: SagaState, name: str, was: Approval | None = None) -> CommitUnit:
        draft = UnitOfWork(known, actor="worker", now_ms=NOW)
        if was is not None:
            draft.put_approval(replace(was, state=ApprovalState.VOID))
        draft.put_approval(building.approval(saga, ApprovalState.PENDING, approval_id=name))
        return draft.unit()

    await store.commit(asking(saga, "apr_1"))
    for state in (ApprovalState.PENDING, ApprovalState.APPROVED):
        (first,) = (await stored(store, "cmd_a")).approvals
        given = UnitOfWork(await stored(store, "cmd_a"), actor="worker", now_ms=NOW)
        given.put_approval(replace(first, state=state))
        await store.commit(given.unit())
        with pytest.raises(DuplicateRow):
            await store.commit(asking(await stored(store, "cmd_a"), "apr_2"))
    known = await stored(store, "cmd_a")
    await store.commit(asking(known, "apr_2", known.approvals[0]))
    kept = {each.approval_id: each.state for each in (await stored(store, "cmd_a")).approvals}
    assert kept == {"apr_1": ApprovalState.VOID, "apr_2": ApprovalState.PENDING}


@pytest.mark.behaviour("threat.11")
async def test_an_approval_of_another_saga_does_not_count(store: Store) -> None:
    first, second = await accept(store, "cmd_a"), await accept(store, "cmd_b")
    draft = building.draft_of(first)
    draft.put_approval(building.approval(first))
    await store.commit(draft.unit())
    assert await _refusal(store, fenced(second, approval_id="apr_cmd_a")) is FenceRefusalReason.APPROVAL_MISSING


async def test_a_refused_fence_fails_only_its_own_unit_and_writes_nothing(store: Store) -> None:
    sagas = [await accept(store, "cmd_a"), await accept(store, "cmd_b", until_ms=NOW), await accept(store, "cmd_c")]
    results = await together(*(store.commit(fenced(saga)) for saga in sagas))
    assert outcomes(results) == [None, "FenceRefused", None]
    assert await stored(store, "cmd_b") == sagas[1]


@pytest.mark.behaviour("threat.15")
async def test_a_revocation_submitted_between_two_fences_stops_the_second(store: Store) -> None:
    first, second = await accept(store, "cmd_a"), await accept(store, "cmd_b")
    scope = "revoked:agent:agent:w"
    results = await together(
        store.commit(fenced(first)),
        store.transact(lambda conn: authority.restrict(conn, scope, reason="why", by="ann", now_ms=NOW)),
        store.commit(fenced(second)),
    )
    assert outcomes(results) == [None, None, "FenceRefused"]


async def test_every_change_of_authority_raises_its_revision(store: Store) -> None:
    await accept(store, "cmd_a")

    def revision(conn: Connection) -> int:
        found: int = conn.execute(text("SELECT revision FROM authority")).scalar_one()
        return found

    def revisions(conn: Connection) -> list[int]:
        seen = [revision(conn)]
        authority.restrict(conn, "freeze:all", reason="why", by="ann", now_ms=NOW)
        seen.append(revision(conn))
        authority.lift(conn, "freeze:all")
        return [*seen, revision(conn)]

    seen = await store.transact(revisions)
    assert seen == sorted(set(seen))


async def test_invalid_restriction_scope_is_rejected(store: Store) -> None:
    with pytest.raises(ValueError, match="invalid restriction scope"):
        await store.transact(lambda conn: authority.restrict(conn, "freeze:al", reason="", by="ann", now_ms=NOW))


async def test_locks_are_acquired_atomically_and_are_reentrant(store: Store) -> None:
    await accept(store, "cmd_a", locks=("post/1", "post/2"))
    with pytest.raises(LocksHeld) as refused:
        await store.commit(opened("cmd_b", locks=("post/0", "post/2"))[0])
    assert refused.value.owner == "cmd_a"
    assert await store.hot(lambda conn: registry.lock_owner(conn, "acme", "post/0")) is None
    draft = building.draft_of(await stored(store, "cmd_a"))
    draft.take_locks(("post/2", "post/3"))
    await store.commit(draft.unit())
    held = await store.hot(lambda conn: registry.locks_of(conn, "cmd_a"))
    assert [lock.resource for lock in held] == ["post/1", "post/2", "post/3"]


async def test_first_commit_in_a_batch_wins_a_contended_lock(store: Store) -> None:
    wanting = [store.commit(opened(f"cmd_{name}", locks=("post/1",))[0]) for name in "abc"]
    assert outcomes(await together(*wanting)) == [None, "LocksHeld", "LocksHeld"]


async def test_a_lock_freed_earlier_in_the_batch_can_be_taken(store: Store) -> None:
    draft = building.draft_of(await accept(store, "cmd_a", locks=("post/1",)))
    draft.free_locks()
    taking = [opened(f"cmd_{name}", locks=("post/1",))[0] for name in "bcd"]
    results = await together(*(store.commit(unit) for unit in (taking[0], draft.unit(), taking[1], taking[2])))
    assert outcomes(results) == ["LocksHeld", None, None, "LocksHeld"]


@pytest.mark.behaviour("threat.6")
async def test_locks_are_isolated_between_tenants(store: Store) -> None:
    await accept(store, "cmd_a", locks=("post/1",))
    await accept(store, "cmd_b", locks=("post/1",), tenant="other")
    assert await store.hot(lambda conn: registry.lock_owner(conn, "other", "post/1")) == "cmd_b"


@pytest.mark.behaviour("threat.17")
async def test_token_cannot_exceed_its_maximum_uses(store: Store) -> None:
    def use(conn: Connection) -> bool:
        return authority.use_token(conn, iss="i", jti="t", tenant="acme", max_uses=2, now_ms=NOW)

    assert await together(*(store.transact(use) for _ in range(4))) == [True, True, False, False]
    assert await store.hot(lambda conn: authority.token_uses(conn, "i", "t")) == 2


async def test_attempt_is_open_until_it_is_settled(store: Store) -> None:
    await store.commit(fenced(await accept(store, "cmd_a")))
    saga = await stored(store, "cmd_a")
    (attempt,) = saga.attempts
    assert attempt.settlement is AttemptSettlement.OPEN
    draft = building.draft_of(saga)
    draft.put_attempt(replace(attempt, settlement=AttemptSettlement.LANDED, settled_at_ms=NOW, sent_late=True))
    await store.commit(draft.unit())
    (settled,) = (await stored(store, "cmd_a")).attempts
    assert (settled.settlement, settled.sent_late) == (AttemptSettlement.LANDED, True)


async def test_due_sagas_are_read_in_pages_that_skip_and_repeat_none(store: Store) -> None:
    for name, due in (("e", NOW), ("c", NOW - 5), ("b", NOW - 5), ("d", NOW - 5), ("a", NOW - 9), ("early", NOW + 1)):
        await accept(store, name, next_check_at_ms=due)
    await accept(store, "unknown", definition_version=2)
    pages, after = [], due_work.START
    while page := await store.hot(
        partial(due_work.due_page, after=after, now_ms=NOW, limit=2, definitions={("NOOP", 1)})
    ):
        pages.append([each.root_id for each in page])
        after = due_work.Position(page[-1].due_ms, page[-1].root_id)
    assert pages == [["a", "b"], ["c", "d"], ["e"]]


async def test_the_sweep_puts_each_saga_in_the_lane_that_its_worker_would(store: Store) -> None:
    await accept(store, "proposed", principal="agent:other")
    await accept(store, "cancelled", ending="cancelled")
    await accept(store, "ruled", human_review_required=True)
    await store.commit(fenced(await accept(store, "unknown")))
    for name, state in (("approved", ApprovalState.APPROVED), ("outdated", ApprovalState.VOID)):
        saga = await accept(store, name)
        draft = building.draft_of(saga)
        draft.put_approval(building.approval(saga, state))
        draft.note(name, FactType.APPROVAL_REQUESTED)
        await store.commit(draft.unit())
    await accept(store, "halfway", steps=3)
    await accept(store, "compensating")
    for command_id, columns in (
        ("halfway.1", {"state": "SUCCESS"}),
        ("halfway.2", {"kind": CommandKind.GATE.value, "target_system": "remit"}),
        ("halfway.3", {"target_system": "mail"}),
        ("compensating", {"state": "COMPENSATING"}),
    ):
        change = update(schema.COMMANDS).where(schema.COMMANDS.c.command_id == command_id).values(columns)
        await store.transact(lambda conn, change=change: conn.execute(change).rowcount)

    found = await store.hot(lambda conn: due_work.due_page(conn, due_work.START, NOW, 99, {("NOOP", 1)}))
    lanes = {each.root_id: each.lane for each in found}
    assert lanes == {name: lane_of(await stored(store, name)) for name in lanes}
    assert {name: lane.kind for name, lane in lanes.items()} == {
        **dict.fromkeys(("proposed", "halfway"), WorkKind.PROPOSAL),
        **dict.fromkeys(("approved", "outdated"), WorkKind.APPROVED),
        **dict.fromkeys(("cancelled", "ruled", "unknown", "compensating"), WorkKind.RECOVERY),
    }
    assert (lanes["halfway"].system, lanes["proposed"].agent) == ("mail", "agent:other")


async def test_sweep_finds_due_root_commands_of_known_definitions(store: Store) -> None:
    for name, due, version in (("late", NOW, 1), ("later", NOW - 5, 1), ("early", NOW + 1, 1), ("new", NOW, 2)):
        await accept(store, f"cmd_{name}", next_check_at_ms=due, definition_version=version)
    late, later = DueSaga("cmd_late", "acme"), DueSaga("cmd_later", "acme")
    assert await store.hot(lambda conn: registry.due_roots(conn, NOW, 9, {("NOOP", 1)})) == (later, late)
    assert await store.hot(lambda conn: registry.due_roots(conn, NOW, 1, {("NOOP", 1)})) == (later,)
    assert await store.hot(lambda conn: registry.due_roots(conn, NOW, 9, ())) == ()
    assert await store.hot(lambda conn: registry.active_roots_by_definition(conn, but={("NOOP", 1)})) == {
        ("NOOP", 2): ("cmd_new",)
    }
    overdue = await store.hot(lambda conn: registry.active_roots_by_definition(conn, due_before_ms=NOW))
    assert overdue == {("NOOP", 1): ("cmd_later",)}


async def test_pagination_returns_each_root_command_once_newest_first(store: Store) -> None:
    for number in range(7):
        await accept(store, f"cmd_{number}", created_at_ms=NOW + number // 2)

    def walk(conn: Connection) -> list[str]:
        rows, after = registry.page_of_roots(conn, registry.RootFilter(), limit=3)
        seen = [row.command_id for row in rows]
        while after is not None:
            rows, after = registry.page_of_roots(conn, registry.RootFilter(), limit=3, after=after)
            seen += [row.command_id for row in rows]
        return seen

    seen = await store.read(walk)
    assert seen == [f"cmd_{number}" for number in (6, 5, 4, 3, 2, 1, 0)]
    assert await store.read(registry.counts_by_state) == {State.QUEUED: 7}
    wanted = registry.RootFilter(tenant="acme", states=frozenset({State.QUEUED}), principal="agent:w", unfinished=True)
    assert len((await store.read(lambda conn: registry.page_of_roots(conn, wanted)))[0]) == 7
    assert await store.read(lambda conn: registry.recent_roots(conn, "acme", principal="agent:x")) == ()


async def test_the_newest_generation_is_found_by_the_key_of_the_first(store: Store) -> None:
    key = "acme:wp:publish:blog:article-1:v1"
    await accept(store, "cmd_a", idempotency_key=key)
    for before, name in (("cmd_a", "cmd_b"), ("cmd_b", "cmd_c")):
        suffix = generation_suffix(before)
        await accept(store, name, idempotency_key=key + suffix, generation=suffix, repeat_of=before)
    newest = await store.hot(lambda conn: registry.newest_generation(conn, "acme", key))
    assert newest is not None
    assert newest.command_id == "cmd_c"
    assert await store.hot(lambda conn: registry.newest_generation(conn, "acme", "other")) is None


async def test_outbox_returns_only_unsent_messages(store: Store) -> None:
    for name in "abc":
        await accept(store, f"cmd_{name}")
    first, second, third = await store.hot(lambda conn: outbox.unsent_messages(conn, 10))
    assert await store.transact(lambda conn: outbox.mark_sent(conn, [first.outbox_id, third.outbox_id], NOW)) == 2
    assert await store.hot(lambda conn: outbox.unsent_messages(conn, 10)) == (second,)
    assert await store.transact(lambda conn: outbox.mark_sent(conn, [first.outbox_id], NOW)) == 0
    assert await store.transact(lambda conn: outbox.prune(conn, NOW + 1, 10)) == 2


async def test_decision_enforces_its_budget_and_expiry(store: Store) -> None:
    await store.transact(lambda conn: authority.open_decision(conn, DECISION))
    assert await store.hot(lambda conn: authority.find_decision(conn, "dec_1")) == DECISION
    assert await store.transact(lambda conn: authority.spend_token(conn, "dec_1", NOW))
    assert not await store.transact(lambda conn: authority.spend_token(conn, "dec_1", NOW))
    assert not await store.transact(lambda conn: authority.spend_use(conn, "dec_1", LATER))
    assert await store.transact(lambda conn: authority.close_decision(conn, "dec_1", by="ann", now_ms=NOW))
    assert not await store.transact(lambda conn: authority.spend_use(conn, "dec_1", NOW))


@pytest.mark.behaviour("threat.39")
async def test_artifacts_are_deduplicated_permanently_named_and_erasable(store: Store) -> None:
    put: dict[str, Any] = {"media_type": "text/html", "now_ms": NOW, "bytes_max": 10}
    digest = await store.transact(lambda conn: artifacts.put(conn, b"one", **put))
    assert await store.transact(lambda conn: artifacts.put(conn, b"one", **put)) == digest
    other = await store.transact(lambda conn: artifacts.put(conn, b"two", **put))
    with pytest.raises(ArtifactTooLarge):
        await store.transact(lambda conn: artifacts.put(conn, b"12345678901", **put))
    for _ in range(2):
        await store.transact(lambda conn: artifacts.bind_name(conn, "article/1/v1", digest, NOW))
    with pytest.raises(NameTaken):
        await store.transact(lambda conn: artifacts.bind_name(conn, "article/1/v1", other, NOW))
    assert await store.hot(lambda conn: artifacts.resolve_name(conn, "article/1/v1")) == digest
    for path in ("article/1/../1/v1", "../article/1/v1", "/etc/passwd", "article/1/v1/."):
        assert await store.hot(lambda conn, path=path: artifacts.resolve_name(conn, path)) is None, "a name is no path"  # type: ignore[misc]  # a default argument binds the loop's value
    found = await store.read(lambda conn: artifacts.get(conn, digest))
    assert found is not None
    assert found.content == b"one"
    assert await store.transact(lambda conn: artifacts.erase(conn, digest, NOW))
    erased = await store.read(lambda conn: artifacts.get(conn, digest))
    assert erased is not None
    assert erased.content is None


async def test_refusals_are_recorded_with_long_fields_truncated(store: Store) -> None:
    refused = refusals.RefusedProposal(
        tenant="acme", who="agent:w", intent="publish", target="x" * 999, code="scope", at_ms=NOW
    )
    await store.transact(lambda conn: refusals.record(conn, refused))
    kept = await store.read(lambda conn: conn.scalars(select(schema.REFUSALS.c.target)).all())
    assert kept == ["x" * refusals.FIELD_CHARS_MAX]


async def test_pending_approvals_are_grouped_and_low_risk_ones_come_first(store: Store) -> None:
    for name, decision_id in (("cmd_a", "dec_1"), ("cmd_b", "dec_1"), ("cmd_c", "dec_2")):
        saga = await accept(store, name, decision_id=decision_id)
        draft = building.draft_of(saga)
        draft.put_approval(building.approval(saga, ApprovalState.PENDING, requested_at_ms=NOW + len(name)))
        await store.commit(draft.unit())
    routine = replace(DECISION, decision_id="dec_2", risk_class="low")
    await store.transact(lambda conn: authority.open_decision(conn, routine))
    groups = await store.read(lambda conn: pending.group_pending(conn, "acme", after_ms=0, until_ms=NOW))
    found = {(each.decision_id, each.risk, each.count, each.fresh, each.example) for each in groups}
    assert found == {("dec_1", "", 2, 0, "cmd_a"), ("dec_2", "low", 1, 0, "cmd_c")}
    every, one = pending.ApprovalFilter(), pending.ApprovalFilter(decision_id="dec_1", principal="agent:w", site="blog")
    assert await store.read(lambda conn: pending.awaiting_approval(conn, "acme", every, 2)) == ("cmd_c", "cmd_a")
    assert await store.read(lambda conn: pending.awaiting_approval(conn, "acme", one, 9)) == ("cmd_a", "cmd_b")
    assert await store.read(lambda conn: pending.awaiting_approval(conn, "other", every, 9)) == ()


async def test_tenant_usage_resets_daily_and_open_commands_are_recounted_at_the_limit(
    store: Store,
) -> None:
    async def accepted(name: str, open_max: int, now_ms: int) -> usage.QuotaUsage:
        def count(conn: Connection) -> usage.QuotaUsage:
            before = usage.read_quota_usage(conn, "acme", open_max=open_max, now_ms=now_ms)
            usage.count_proposal(conn, "acme", before, content_bytes=10, now_ms=now_ms)
            return before

        await accept(store, name)
        return await store.transact(count)

    tomorrow = NOW + usage.DAY_MS
    assert await accepted("cmd_a", 3, NOW) == usage.QuotaUsage(proposals=0, content_bytes=0, open_now=1)
    assert await accepted("cmd_b", 3, NOW) == usage.QuotaUsage(proposals=1, content_bytes=10, open_now=2)
    assert await accepted("cmd_c", 3, tomorrow) == usage.QuotaUsage(proposals=0, content_bytes=0, open_now=3)
    await store.transact(lambda conn: conn.execute(update(schema.COMMANDS).values(state="SUCCESS")))
    assert await accepted("cmd_d", 3, tomorrow) == usage.QuotaUsage(proposals=1, content_bytes=10, open_now=1)


async def test_replayed_token_is_recorded_once(store: Store) -> None:
    token = token_replays.ReplayedToken(
        iss="i", jti="tok_1", tenant="acme", sub="agent:w", client_id="c", code="revoked", at_ms=NOW
    )
    saga = await accept(store, "cmd_a")
    for later in range(2):
        again = replace(token, at_ms=NOW + later)
        assert await store.transact(partial(token_replays.record_replay, returned=again)) is (later == 0)
    assert await store.read(lambda conn: token_replays.replays_between(conn, "acme", NOW - 1, NOW, 9)) == (1, (token,))
    assert await store.read(lambda conn: token_replays.replays_between(conn, "acme", NOW, LATER, 9)) == (0, ())
    assert await store.read(lambda conn: token_replays.commands_of_token(conn, token)) == (saga.root.command_id,)


@pytest.mark.behaviour("threat.43")
async def test_journal_identity_is_stable_and_its_clock_mark_never_decreases(store: Store) -> None:
    first = await incarnation.establish_identity(store, installation="inst_1", incarnation="inc_1", now_ms=NOW)
    again = await incarnation.establish_identity(store, installation="inst_2", incarnation="inc_2", now_ms=LATER)
    assert (first.created, first.changed) == (True, False)
    assert (again.installation, again.incarnation, again.created, again.changed) == ("inst_1", "inc_1", False, False)
    assert await incarnation.record_tick(store, now_ms=LATER, vouched_ms=LATER) == LATER
    assert await incarnation.record_tick(store, now_ms=NOW, vouched_ms=NOW) == LATER
    await incarnation.record_position(store)
    assert not await incarnation.has_changed(store)


async def test_an_untouched_journal_has_no_findings(store: Store) -> None:
    for name in "abcde":
        await store.commit(noted(await accept(store, f"cmd_{name}", steps=2))[0])
    batches = await store.read(lambda conn: list(journal.verify_all(conn, 4)))
    assert sum(batch.commands for batch in batches) == 15
    assert [finding for batch in batches for finding in batch.findings] == []
    assert await store.read(lambda conn: len(journal.saga_chain(conn, "cmd_a"))) == 7


@pytest.mark.parametrize(
    ("table", "where", "values", "kinds"),
    [
        ("events", "command_id = 'cmd_a' AND seq = 2", {"body": '{"a":1}'}, {"HASH_DIFFERS"}),
        ("events", "command_id = 'cmd_a' AND seq = 2", {"at_ms": 1}, {"HASH_DIFFERS"}),
        ("events", "command_id = 'cmd_a' AND seq = 2", {"hash": "0" * 64}, {"HASH_DIFFERS", "LINK_BROKEN"}),
        ("events", "command_id = 'cmd_a' AND seq = 5", {"seq": 9}, {"HASH_DIFFERS", "SEQUENCE_BROKEN", "END_DIFFERS"}),
        ("commands", "command_id = 'cmd_a'", {"state": "SUCCESS"}, {"STATE_DIFFERS"}),
        ("commands", "command_id = 'cmd_a'", {"idempotency_key": "another"}, {"PLAN_DIFFERS"}),
        ("commands", "command_id = 'cmd_a'", {"chain_seq": 9}, {"END_DIFFERS"}),
        ("commands", "command_id = 'cmd_a'", {"chain_head": "0" * 64}, {"END_DIFFERS"}),
        ("events", "command_id = 'cmd_a' AND seq = 2", {"type": "UNWOUND"}, {"HASH_DIFFERS", "MOVE_ILLEGAL"}),
    ],
)
async def test_journal_verification_detects_tampering(
    store: Store, table: str, where: str, values: dict[str, Any], kinds: set[str]
) -> None:
    await store.commit(noted(await accept(store, "cmd_a"))[0])
    tampered = update(schema.METADATA.tables[table]).where(text(where)).values(values)
    await store.transact(lambda conn: conn.execute(tampered).rowcount)
    findings = await store.read(lambda conn: journal.verify_chain(conn, "cmd_a"))
    assert {finding.kind.value for finding in findings} == kinds


async def test_verification_reports_a_plan_corrupted_to_invalid_utf8(tmp_path: Path) -> None:
    """As a failing disk leaves it."""
    store = open_store(tmp_path / "journal.db")
    try:
        await store.commit(noted(await accept(store, "cmd_a"))[0])
        damaged = text("UPDATE commands SET params = CAST(x'7b22ff' AS TEXT) WHERE command_id = 'cmd_a'")
        await store.transact(lambda conn: conn.execute(damaged).rowcount)
        said = '{"params_sha256":"' + "0" * 64 + '"}'
        await store.transact(lambda conn: conn.execute(update(schema.EVENTS).values(body=said)).rowcount)
        findings = await store.read(lambda conn: journal.verify_chain(conn, "cmd_a"))
        assert journal.ChainFaultKind.PLAN_DIFFERS in {finding.kind for finding in findings}
    finally:
        await store.close()


async def test_verification_detects_a_truncated_event_chain(store: Store) -> None:
    await store.commit(noted(await accept(store, "cmd_a"))[0])
    cut = schema.EVENTS.delete().where(schema.EVENTS.c.command_id == "cmd_a", schema.EVENTS.c.seq == 5)
    await store.transact(lambda conn: conn.execute(cut).rowcount)
    (batch,) = await store.read(lambda conn: list(journal.verify_all(conn)))
    assert [finding.kind for finding in batch.findings] == [journal.ChainFaultKind.END_DIFFERS]


async def _refusal(store: Store, unit: Any) -> FenceRefusalReason | None:
    try:
        await store.commit(unit)
    except FenceRefused as refused:
        return refused.reason
    return None


async def test_stored_system_pause_can_be_extended_but_not_shortened(store: Store) -> None:
    for until, code in ((NOW + 5_000, "rate_limited"), (NOW + 1_000, "no_answer"), (NOW + 9_000, "busy")):
        found = {"wordpress/blog": Pause(until_ms=until, code=code)}
        await store.transact(partial(pauses.record_pauses, closed=found))
    await store.transact(lambda conn: pauses.record_pauses(conn, {"mail": Pause(until_ms=NOW + 10, code="busy")}))
    in_force = await store.read(lambda conn: pauses.active_pauses(conn, NOW + 10))
    assert in_force == {"wordpress/blog": Pause(until_ms=NOW + 9_000, code="busy")}


async def listed_ids(store: Store, limit: int = 10, **wanted: Any) -> list[str]:
    """Open questions of acme, with the number of all that match where some found no place."""
    which = pending.ReviewFilter(tenant="acme", **wanted)
    listed = await store.read(lambda conn: pending.open_reviews(conn, which, limit))
    more = [f"of {listed.count}"] if listed.count > len(listed.questions) else []
    return [question.review.review_id for question in listed.questions] + more


def asked(saga: SagaState, name: str, **columns: Any) -> Review:
    """A question about that command."""
    about = {"root_id": saga.root.command_id, "command_id": saga.root.command_id, "owner": "operators"}
    known = {"facts": "{}", "kind": ReviewKind.OUTCOME_UNKNOWN, "verdicts": "present,absent", "opened_at_ms": NOW}
    return Review(**{"review_id": name, **about, **known, **columns})


async def ask(store: Store, saga: SagaState, *reviews: Review) -> None:
    """Write them down with the saga's next commit."""
    draft = building.draft_of(saga)
    for review in reviews:
        draft.put_review(review)
    await store.commit(draft.unit())


async def ask_about_objects(store: Store, *names: str, at_ms: int) -> None:
    """What an audit asks about objects that belong to no command."""
    facts = {name: orphan_facts("wordpress blog", name, marker="m", state="draft") for name in names}
    seen = orphans.SystemListing(
        tenant="acme", system="wordpress blog", at_ms=at_ms, orphans=facts, claimed=(), whole=True
    )
    ids = iter(names)
    by = {"owner": "operators", "by": "audit", "now_ms": at_ms}
    await store.transact(lambda conn: orphans.sync_orphan_reviews(conn, seen, lambda: next(ids), **by))  # type: ignore[arg-type]  # arguments by their names


async def test_review_can_be_found_among_hundreds_of_others(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    flood = [asked(saga, f"rev_{number:03}", facts='{"code":"timeout"}') for number in range(601)]
    drift = {"kind": ReviewKind.DRIFT, "verdicts": "rebase", "opened_at_ms": NOW + 1}
    await ask(store, saga, *flood, asked(saga, "rev_drift", **drift))
    await ask_about_objects(store, "orphan_1", "orphan_2", at_ms=NOW + 2)
    assert await listed_ids(store, 2) == ["rev_000", "rev_001", "of 604"]
    assert await listed_ids(store, kind=ReviewKind.DRIFT) == ["rev_drift"]
    assert await listed_ids(store, 1, kind=ReviewKind.ORPHAN) == ["orphan_1", "of 2"]
    few = await store.read(lambda conn: pending.sample_open_reviews(conn, "acme", 1))
    assert [question.review.review_id for question in few.questions] == ["rev_000", "rev_drift", "orphan_1"]
    assert few.count == 604


async def test_reviews_can_be_filtered_by_owner_cause_age_and_allowed_ruling(store: Store) -> None:
    saga = await accept(store, "cmd_a")
    texts = {"code": "timeout", "three_way": "\0"}
    reviews = (
        asked(saga, "rev_1", facts=canonical(texts), owner="operator:pat"),
        asked(saga, "rev_2", facts=canonical({"findings": [{"code": "link_dead"}, {"code": "timeout"}]})),
        asked(saga, "rev_3", facts=canonical(texts), opened_at_ms=NOW + 1, verdict="present", owner="pat"),
        asked(saga, "rev_4", opened_at_ms=NOW + 2, verdicts="rebase"),
    )
    await ask(store, saga, *reviews)
    await ask_about_objects(store, "orphan", at_ms=NOW + 3)
    for review in reviews:
        alike = [other.review_id for other in reviews if other.cause == review.cause]
        assert await listed_ids(store, cause=review.cause) == alike
    assert await listed_ids(store, cause="no_command_here") == ["orphan"]
    assert await listed_ids(store, owner="pat") == ["rev_1", "rev_3"]
    assert await listed_ids(store, owner="operators", kind=ReviewKind.ORPHAN) == ["orphan"]
    assert await listed_ids(store, offers=Verdict.ABSENT) == ["rev_1", "rev_2"]
    assert await listed_ids(store, offers=Verdict.CONTINUE) == ["orphan"]
    assert await listed_ids(store, opened_after_ms=NOW, opened_until_ms=NOW + 2) == ["rev_3", "rev_4"]
    assert await listed_ids(store, root_id="cmd_a", opened_after_ms=NOW + 1) == ["rev_4"]


async def test_orphan_gets_one_review_whose_ruling_holds_until_the_object_changes(
    store: Store,
) -> None:
    numbers = iter(range(100))

    async def audit(at_ms: int, *, whole: bool = True, claimed: tuple[str, ...] = (), **states: str) -> list[str]:
        """What is asked afterwards."""
        facts = {name: orphan_facts("wordpress blog", name, marker="m", state=state) for name, state in states.items()}
        listed = orphans.SystemListing(
            tenant="acme", system="wordpress blog", at_ms=at_ms, orphans=facts, claimed=claimed, whole=whole
        )
        by = {"owner": "operators", "by": "audit", "now_ms": at_ms}
        await store.transact(
            lambda conn: orphans.sync_orphan_reviews(conn, listed, lambda: f"rev_{next(numbers)}", **by)
        )  # type: ignore[arg-type]  # arguments by their names
        return await listed_ids(store)

    def left(known: Review) -> Review:
        return replace(known, verdict=Verdict.CONTINUE, closed_by="operator:o", reason="old", answered_at_ms=NOW + 1)

    assert await audit(NOW, a="draft", b="draft", c="draft") == ["rev_0", "rev_1", "rev_2"]
    settled = await store.transact(lambda conn: orphans.apply_orphan_ruling(conn, "rev_0", left))
    assert settled == await store.read(lambda conn: pending.find_review(conn, "rev_0"))
    assert await audit(NOW + 2, whole=False, a="draft", b="draft") == ["rev_1", "rev_2"], "c may lie further back"
    assert await audit(NOW + 3, claimed=("c",), a="draft", b="pending") == ["rev_3"]
    assert await audit(NOW + 4, a="private", b="pending") == ["rev_3", "rev_4"]
    assert await audit(NOW + 4) == ["rev_3", "rev_4"], "whoever asked later saw them"
    (alike,) = await store.read(lambda conn: pending.group_pending(conn, "acme", after_ms=NOW + 3, until_ms=NOW + 4))
    assert (alike.asked, alike.site, alike.count, alike.fresh) == ("ORPHAN", "wordpress blog", 2, 1)
    assert await audit(NOW + 5) == []
    ended = [await store.read(partial(pending.find_review, review_id=f"rev_{number}")) for number in range(1, 5)]
    assert [review and review.reason for review in ended] == ["changed", "claimed", "gone", "gone"]


async def test_a_delivery_is_recorded_once_and_only_for_its_command(store: Store) -> None:
    record = partial(deliveries.record_delivery, root_id="cmd_a", now_ms=NOW)
    await asyncio.gather(*(store.transact(record, locks=deliveries.LOCKS) for _ in range(3)))
    found = [await store.read(partial(deliveries.is_delivered, root_id=each)) for each in ("cmd_a", "cmd_b")]
    assert found == [True, False]
