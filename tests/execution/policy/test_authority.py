"""Authority is checked at every fence, in the same database, before anything is sent."""

import contextlib
import sqlite3
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest

from capabilities.issuer import RiskClass
from execution.admin.operations import OperationRefused
from execution.articles.publishing import saga as publish_article
from execution.articles.settings import SiteRules
from execution.articles.withdrawal import saga as withdraw_article
from execution.catalog import Catalog
from execution.core.states import ApprovalState
from execution.engine.after_restore import mark_all_outcomes_unknown
from execution.policy.risk import RiskMinimum
from execution.proposal import IntakeRefused
from execution.store import incarnation
from execution.store.access import authority
from server.simulation.sandbox.faults import FaultKind
from tests.support.access.tokens import restricting
from tests.system.integration.passage import CANCEL, CREATE, NOTIFY, PUBLISH, RECORD, STAGE, TRASH
from tests.system.integration.world import PROPOSER, World, decided, proposal

REVOCATIONS = (
    "revoked:token:https://issuer.example tok_1",
    "revoked:decision:dec_1",
    "revoked:agent:agent:writer",
    "revoked:client:mcp-host:desk",
)
HOLDS = (
    "freeze:all",
    "freeze:tenant:acme",
    "freeze:site:blog",
    "revoked:key:acme-2026",
    "revoked:tenant:acme",
)
HOLDS_BY_STEP = [HOLDS[first:] + HOLDS[:first] for first in range(len(HOLDS))]
"""Each has one scope for each step, so together they try every pair."""
TURNS_MAX = 8
BEFORE_PIVOT = (CREATE, STAGE, PUBLISH)
EVERY_STEP = (CREATE, STAGE, PUBLISH, RECORD, NOTIFY)
SYSTEM_OF = {CREATE: "wordpress", STAGE: "publications", PUBLISH: "wordpress", RECORD: "publications", NOTIFY: "mail"}
UNDOING = {CREATE: [], STAGE: [TRASH], PUBLISH: [CANCEL, TRASH]}


def configured(world: World, **changed: Any) -> None:
    """The worker starts anew with other rules of publishing."""
    rules = replace(world.publish, **changed)
    catalog = Catalog([publish_article.publish_intent(rules), withdraw_article.withdrawal_intent(rules)])
    world.first.worker.env = replace(world.first.worker.env, catalog=catalog)


def with_blog(world: World, **changed: Any) -> dict[str, SiteRules]:
    return {**world.publish.sites, "blog": replace(world.publish.sites["blog"], **changed)}


async def run(world: World) -> str:
    """From proposal as far as it comes, with an approval when one is asked for."""
    command_id = await world.accepted(proposal(notify=["team"]))
    if (await world.settle(command_id)).state == "AWAITING_APPROVAL":
        await world.approve(command_id)
        await world.settle(command_id)
    return command_id


@pytest.mark.behaviour("threat.15")
@pytest.mark.behaviour("law.fence")
@pytest.mark.parametrize("scope", REVOCATIONS)
@pytest.mark.parametrize("step", BEFORE_PIVOT)
async def test_revocation_blocks_the_next_fence_and_compensates_earlier_steps(
    world: World, step: str, scope: str
) -> None:
    world.passage.before_fence[step] = restricting(world, scope)
    command_id = await run(world)
    view = await world.view(command_id)
    made = EVERY_STEP[: EVERY_STEP.index(step)]
    assert world.passage.sent == [*made, *UNDOING[step]]
    assert (view.state, view.ending) == ("COMPENSATED" if made else "FAILED", "revoked")
    assert "authorization" in view.say_to_user
    real = world.reality()
    assert real.live == []
    assert real.messages == ()
    assert [row["status"] for row in real.rows] == (["cancelled"] if step == PUBLISH else [])


@pytest.mark.parametrize("scope", REVOCATIONS)
async def test_revocation_after_the_pivot_blocks_only_steps_that_need_authorization(world: World, scope: str) -> None:
    world.passage.before_fence[RECORD] = restricting(world, scope)
    command_id = await run(world)
    view = await world.view(command_id)
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]
    assert (view.state, view.live, view.done) == ("NEEDS_REVIEW", True, False)
    assert [(r.kind, r.step, r.verdicts) for r in view.reviews] == [
        ("REVOKED_AFTER_PIVOT", "SEND_NOTIFICATION", ("continue", "abandon"))
    ]
    assert [row["status"] for row in world.reality().rows] == ["published"]


FOR_THE_ARTICLE = replace(
    PROPOSER, details=({"actions": ["propose_publish"], "resources": ["site/blog/article-0028"]},)
)
ELSEWHERE = {
    "the row's site": "UPDATE commands SET site = 'shop' WHERE root_id = ?",
    "the row's article": "UPDATE commands SET object_id = 'article-0029' WHERE root_id = ?",
    "the plan": 'UPDATE commands SET params = replace(params, \'"article_id":"article-0028"\', '
    '\'"article_id":"article-0029"\') WHERE root_id = ? AND parent_id IS NULL',
}


def aimed_elsewhere(world: World, statement: str) -> Callable[[], Awaitable[None]]:
    async def aim() -> None:
        with contextlib.closing(sqlite3.connect(world.database)) as other, other:
            root_id = other.execute("SELECT root_id FROM commands WHERE parent_id IS NULL").fetchone()[0]
            assert other.execute(statement, (root_id,)).rowcount > 0

    return aim


@pytest.mark.behaviour("threat.8")
@pytest.mark.behaviour("incident.47")
@pytest.mark.parametrize("statement", ELSEWHERE.values(), ids=ELSEWHERE)
async def test_command_retargeted_outside_the_token_scope_sends_nothing(world: World, statement: str) -> None:
    """Whatever led the worker there: what is about to be touched is not what the token was for."""
    command_id = await world.accepted(proposer=FOR_THE_ARTICLE)
    await aimed_elsewhere(world, statement)()
    view = await world.settle(command_id)
    assert world.passage.sent == []
    assert (view.state, (await world.saga(command_id)).root.error_code) == ("FAILED", "out_of_scope")


@pytest.mark.behaviour("threat.8")
async def test_command_within_the_token_scope_is_published(world: World) -> None:
    command_id = await world.until_approval(proposer=FOR_THE_ARTICLE)
    await world.approve(command_id)
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("incident.72")
@pytest.mark.behaviour("law.freeze")
@pytest.mark.parametrize("scopes", [*HOLDS_BY_STEP, [f"freeze:system:{SYSTEM_OF[step]}" for step in EVERY_STEP]])
async def test_freeze_holds_a_command_at_any_step_until_it_is_lifted(world: World, scopes: Sequence[str]) -> None:
    command_id = await world.accepted(proposal(notify=["team"]))

    async def held_before(step: str) -> None:
        for _ in range(TURNS_MAX):
            await world.turn(command_id)
            world.clock.move_on(1.0)
            if step not in world.passage.before_fence and "HELD" in (await world.saga(command_id)).root.blockers:
                return
        raise AssertionError(f"it is not held before {step}")

    for step, scope in zip(EVERY_STEP, scopes, strict=True):
        world.passage.before_fence[step] = restricting(world, scope)
        if step == PUBLISH:
            await world.settle(command_id)
            await world.approve(command_id)
        await held_before(step)
        for _ in range(3):
            world.clock.move_on(10.0)
            await world.turn(command_id)
        view = await world.view(command_id)
        assert world.passage.sent == list(EVERY_STEP[: EVERY_STEP.index(step)])
        assert (view.state, view.next_action, view.live) == ("HELD", "tell_user", step in (RECORD, NOTIFY))
        assert view.waiting_for is not None
        assert view.waiting_for.who == "an operator"
        root = (await world.saga(command_id)).root
        assert (root.state, root.phase) == ("RUNNING", "POST_PIVOT" if step in (RECORD, NOTIFY) else "PRE_PIVOT")
        await world.lift(scope)
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert world.passage.sent == list(EVERY_STEP)


@pytest.mark.parametrize("scope", ["freeze:all", "revoked:tenant:acme"])
async def test_a_freeze_stops_a_compensation_too(world: World, scope: str) -> None:
    command_id = await world.until_approval()
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    world.passage.before_fence[CANCEL] = restricting(world, scope)
    for _ in range(5):
        await world.turn(command_id)
        world.clock.move_on(1.0)
    view = await world.view(command_id)
    assert world.passage.sent == [CREATE, STAGE]
    assert "HELD" in view.blockers
    assert not view.done
    await world.lift(scope)
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH]


@pytest.mark.behaviour("operator.hold")
async def test_hold_pauses_only_that_command_until_it_is_resumed(world: World) -> None:
    command_id = await world.accepted(proposal(notify=["team"]))
    around: list[int] = []

    async def hold() -> None:
        around.append(world.clock.now_ms())
        await world.operations.hold(command_id, operator="operator:olivia", reason="wait for the lawyer")
        around.append(world.clock.now_ms())

    for step in EVERY_STEP:
        around.clear()
        world.passage.before_fence[step] = hold
        for _ in range(TURNS_MAX):
            await world.turn(command_id)
            world.clock.move_on(1.0)
            view = await world.view(command_id)
            if view.state == "AWAITING_APPROVAL" and view.approval.state == "PENDING":
                await world.approve(command_id)
        assert world.passage.sent == list(EVERY_STEP[: EVERY_STEP.index(step)])
        assert (view.state, view.live) == ("HELD", step in (RECORD, NOTIFY))
        assert view.waiting_for is not None
        assert view.waiting_for.who == "an operator"
        assert around[0] <= view.waiting_for.since_ms <= around[1]
        assert "HOLD_REQUESTED" in await world.facts(command_id)

        if step == PUBLISH:
            other = await world.published(proposal(article="article-0029", slug="another-one"))
            assert (await world.view(other)).live
            del world.passage.sent[EVERY_STEP.index(step) :]
        await world.operations.resume(command_id, operator="operator:olivia")
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert world.passage.sent == list(EVERY_STEP)


async def test_hold_shows_immediately_and_resume_does_not_lift_a_freeze(world: World) -> None:
    command_id = await world.until_approval()
    await world.operations.hold(command_id, operator="operator:olivia", reason="why")
    assert (await world.view(command_id)).state == "HELD"
    await world.approve(command_id)
    await world.restrict("freeze:site:blog")
    await world.operations.resume(command_id, operator="operator:olivia")
    for _ in range(3):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    assert (await world.view(command_id)).state == "HELD"
    assert world.passage.sent == [CREATE, STAGE]
    await world.lift("freeze:site:blog")
    assert (await world.settle(command_id)).live


async def test_held_command_still_expires_and_is_compensated_after_resume(world: World) -> None:
    command_id = await world.until_approval()
    await world.operations.hold(command_id, operator="operator:olivia", reason="why")
    world.clock.move_on(73 * 3600)
    for _ in range(5):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    view = await world.view(command_id)
    assert (view.state, view.ending, world.passage.sent) == ("HELD", "approval_expired", [CREATE, STAGE])
    await world.operations.resume(command_id, operator="operator:olivia")
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH]


async def test_hold_refuses_ended_commands_and_resume_refuses_unheld_ones(world: World) -> None:
    command_id = await world.published()
    with pytest.raises(OperationRefused, match="already_ended: PUBLISH_WORDPRESS_POST succeeded on 1"):
        await world.operations.hold(command_id, operator="operator:olivia", reason="why")
    with pytest.raises(OperationRefused, match="not_held"):
        await world.operations.resume(command_id, operator="operator:olivia")
    with pytest.raises(OperationRefused, match="unknown_command"):
        await world.operations.hold("cmd_nothing", operator="operator:olivia", reason="why")


async def test_system_freeze_accepts_proposals_and_holds_them_at_that_system(world: World) -> None:
    await world.restrict("freeze:system:publications")
    command_id = await world.accepted()
    for _ in range(TURNS_MAX):
        await world.turn(command_id)
        world.clock.move_on(1.0)
    assert ((await world.view(command_id)).state, world.passage.sent) == ("HELD", [CREATE])


@pytest.mark.parametrize("scope", ["freeze:all", "freeze:tenant:acme", "freeze:site:blog"])
async def test_freeze_refuses_new_proposals_only_within_its_scope(world: World, scope: str) -> None:
    await world.restrict(scope)
    with pytest.raises(IntakeRefused, match="frozen") as caught:
        await world.propose()
    assert caught.value.retryable
    elsewhere = proposal(site="shop", slug="in-the-shop")
    if scope == "freeze:site:blog":
        await world.accepted(elsewhere)
    else:
        with pytest.raises(IntakeRefused, match="frozen"):
            await world.propose(elsewhere)


async def test_a_revoked_token_does_not_stop_a_compensation(world: World) -> None:
    command_id = await world.until_approval()
    await world.restrict(REVOCATIONS[0])
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    view = await world.settle(command_id)
    assert (view.state, view.ending) == ("COMPENSATED", "rejected")


async def test_unknown_outcome_is_reconciled_before_a_freeze_holds_the_command(world: World) -> None:
    world.arm("POST /wp-json/wp/v2/posts/", FaultKind.DROP_AFTER)
    world.passage.after_send[PUBLISH] = restricting(world, "freeze:all")
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    for _ in range(5):
        await world.turn(command_id)
        world.clock.move_on(1.0)
    view = await world.view(command_id)
    assert "OUTCOME_LOST" in await world.facts(command_id)
    assert (view.state, view.live) == ("HELD", True)
    assert world.passage.sent == [CREATE, STAGE, PUBLISH]


async def test_held_command_is_reconciled_when_its_outcome_becomes_unknown(world: World) -> None:
    """Another worker's request lands and its answer is lost after a second step was refused by the freeze."""
    first = await world.published()
    version_2 = proposal(version=2, content="# Second", notify=["team"])
    command_id = await world.until_approval(version_2)
    await world.approve(command_id)
    world.passage.before_fence[RECORD] = restricting(world, "freeze:all")
    for _ in range(3):
        await world.turn(command_id)
    assert (await world.view(command_id)).state == "HELD"
    async with world.another() as other:
        await mark_all_outcomes_unknown(other.store, world.clock, other.worker.env.ids, "inc_other")
    for _ in range(6):
        world.clock.move_on(1.0)
        await world.turn(command_id)
    facts = await world.facts(command_id)
    assert "PROBING" in facts[facts.index("INCARNATION_CHANGED") :]
    assert first != command_id


async def test_grant_expiry_before_the_pivot_pauses_the_command_until_reauthorized(world: World) -> None:
    lapsing = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 3600)
    command_id = await world.until_approval(proposer=lapsing)
    world.clock.move_on(3700)
    await world.approve(command_id)
    for _ in range(3):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    view = await world.view(command_id)
    assert (view.state, view.live) == ("AWAITING_AUTHORIZATION", False)
    assert {"CREATE_WORDPRESS_DRAFT", "STAGE_PUBLICATION_RECORD"} <= set(view.answers.succeeded)
    assert world.passage.sent == [CREATE, STAGE]
    assert view.answers.human is not None

    await world.reauthorize(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]


async def test_grant_expiry_after_the_pivot_still_allows_finish_only_steps(world: World) -> None:
    lapsing = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 3600)
    command_id = await world.until_approval(proposal(notify=["team"]), lapsing)
    await world.approve(command_id)

    async def lapse() -> None:
        world.clock.move_on(3700)

    world.passage.before_fence[RECORD] = lapse
    for _ in range(6):
        await world.turn(command_id)
        world.clock.move_on(5.0)
    view = await world.view(command_id)
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]
    assert (view.state, view.live) == ("AWAITING_AUTHORIZATION", True)
    assert view.answers.remaining == ("SEND_NOTIFICATION",)


CHANGES: dict[str, Callable[[World], dict[str, Any]]] = {
    "the site is another one": lambda world: {"sites": with_blog(world, system="https://elsewhere.example")},
    "the site is gone": lambda world: {"sites": {"shop": SiteRules()}},
    "its gate insists on more": lambda world: {"sites": with_blog(world, require=frozenset({"sources", "title"}))},
    "others are behind the list": lambda world: {"lists": {**world.publish.lists, "team": ("new@remit.invalid",)}},
}
IRRELEVANT: dict[str, Callable[[World], dict[str, Any]]] = {
    "another site": lambda world: {"sites": {**world.publish.sites, "shop": SiteRules(system="https://x.example")}},
    "a new site": lambda world: {"sites": {**world.publish.sites, "third": SiteRules()}},
    "another list": lambda world: {"lists": {**world.publish.lists, "board": ("new@remit.invalid",)}},
    "addresses and clocks": lambda world: {"sites": with_blog(world, timezone="Europe/Berlin", purge=("{url}",))},
    "times": lambda world: {"approval_ttl_s": 60.0, "deadline_s": 3600.0, "max_lateness_s": 1.0, "monitoring": True},
}


@pytest.mark.behaviour("policy.changed")
async def test_policy_change_blocks_the_command_at_its_fence_until_reverted(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    for change in CHANGES.values():
        configured(world, **change(world))
        for _ in range(3):
            await world.turn(command_id)
            world.clock.move_on(10.0)
        assert (await world.view(command_id)).state == "AWAITING_AUTHORIZATION"
        traces = len(await world.facts(command_id))
        for _ in range(3):
            await world.turn(command_id)
            world.clock.move_on(10.0)
        assert len(await world.facts(command_id)) == traces, "polling leaves no trace"
    assert world.passage.sent == [CREATE, STAGE]
    configured(world)
    assert (await world.settle(command_id)).state == "SUCCESS", "put back it goes on by itself, under the same yes"


@pytest.mark.behaviour("policy.changed")
async def test_unrelated_configuration_change_does_not_block_a_command(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    for change in IRRELEVANT.values():
        configured(world, **change(world))
        await world.turn(command_id)
    configured(world, **{name: value for change in IRRELEVANT.values() for name, value in change(world).items()})
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"


async def test_reauthorizing_under_a_changed_policy_requires_a_new_approval(
    world: World,
) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    first = await world.approve(command_id)
    configured(world, sites=with_blog(world, require=frozenset({"title", "sources"})))
    await world.turn(command_id)
    await world.reauthorize(command_id)
    assert "REAUTHORIZED" in await world.facts(command_id)
    view = await world.settle(command_id)
    assert (view.state, world.passage.sent) == ("AWAITING_APPROVAL", [CREATE, STAGE])
    before, asked = (await world.saga(command_id)).approvals
    assert (before.state, before.reason) == ("VOID", "policy")
    assert asked.content_hash != first.content_hash, "the policy is part of what is approved"
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    with pytest.raises(OperationRefused, match="already_ended"):
        await world.reauthorize(command_id)


async def test_compensation_waits_for_reauthorization_after_a_policy_change(world: World) -> None:
    """The site may be another one: what is not there then was not undone."""
    command_id = await world.until_approval()
    configured(world, sites=with_blog(world, system="https://elsewhere.example"))
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    for _ in range(3):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    assert not (await world.view(command_id)).done
    await world.reauthorize(command_id)
    assert (await world.settle(command_id)).state == "COMPENSATED"


async def test_cancellation_compensates_even_after_the_grant_expires(world: World) -> None:
    lapsing = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 3600)
    command_id = await world.until_approval(proposer=lapsing)
    world.clock.move_on(3700)
    await world.approve(command_id)
    await world.turn(command_id)
    assert (await world.view(command_id)).state == "AWAITING_AUTHORIZATION"
    await world.operations.cancel(command_id, operator="operator:olivia", reason="too late now")
    assert (await world.settle(command_id)).state == "COMPENSATED"


async def test_replay_consumes_no_token_use_and_an_exhausted_token_is_refused(world: World) -> None:
    single = replace(PROPOSER, max_uses=1)
    command_id = await world.accepted(proposer=single)
    for _ in range(5):
        assert (await world.propose(proposer=single)).command_id == command_id
    used = await world.store.read(lambda conn: authority.token_uses(conn, single.issuer, single.token_id))
    assert used == 1
    with pytest.raises(IntakeRefused, match="token_exhausted"):
        await world.propose(proposal(article="article-0029"), single)
    with pytest.raises(IntakeRefused, match="idempotency_conflict"):
        await world.propose(proposal(content="# Changed"), single)


@pytest.mark.behaviour("decision.closed")
async def test_closed_decision_refuses_new_proposals_but_accepted_commands_continue(
    world: World,
) -> None:
    decision = await decided(world)
    first = await world.until_approval()
    async with world.another() as console:
        now_ms = world.clock.now_ms()
        assert await console.store.transact(
            lambda conn: authority.close_decision(conn, decision.decision_id, by="operator:pat", now_ms=now_ms)
        )
    with pytest.raises(IntakeRefused, match="decision_closed"):
        await world.propose(proposal(article="article-0029"))
    assert (await world.propose()).command_id == first, "a replay is the same command, whatever was decided since"
    await world.approve(first)
    assert (await world.settle(first)).live


async def test_expired_or_exhausted_decision_refuses_proposals(world: World) -> None:
    await decided(world, uses_max=2)
    for name in ("article-1", "article-2"):
        await world.accepted(proposal(article=name))
        await world.accepted(proposal(article=name))
    with pytest.raises(IntakeRefused, match="decision_exhausted") as spent:
        await world.propose(proposal(article="article-3"))
    assert spent.value.limit == 2
    kept = await world.store.hot(lambda conn: authority.find_decision(conn, PROPOSER.decision_id))
    assert kept is not None
    assert kept.uses == 2
    world.clock.move_on(3_601)
    with pytest.raises(IntakeRefused, match="decision_closed"):
        await world.propose(proposal(article="article-3"))


@pytest.mark.behaviour("law.four-eyes")
async def test_opener_of_a_high_risk_decision_cannot_approve_its_commands(world: World) -> None:
    await decided(world, risk_class="high")
    command_id = await world.until_approval()
    with pytest.raises(OperationRefused, match="proposer_cannot_approve"):
        await world.approve(command_id)
    await world.approve(command_id, "operator:pat")
    assert (await world.settle(command_id)).live


@pytest.mark.behaviour("law.four-eyes")
async def test_operator_who_repeats_a_high_risk_command_cannot_approve_it(world: World) -> None:
    await decided(world, risk_class="high")
    first = await world.until_approval()
    await world.operations.cancel(first, operator="operator:pat", reason="too early")
    await world.settle(first)
    again = await world.repeated(first, "operator:pat")
    await world.settle(again)
    for name in ("olivia", "pat"):
        with pytest.raises(OperationRefused, match="proposer_cannot_approve"):
            await world.approve(again, f"operator:{name}")


@pytest.mark.behaviour("policy.risk")
async def test_configured_high_risk_overrides_a_low_risk_decision(world: World) -> None:
    await decided(world, risk_class="low", opened_by="operator:sam")
    strict = replace(world.publish.sites["blog"], least=RiskMinimum(risk=RiskClass.HIGH, approvals=2))
    earlier = await world.until_approval(proposal(article="article-1", slug="one"))
    world.publish = replace(world.publish, sites={**world.publish.sites, "blog": strict})
    async with world.another() as process:
        command_id = (await process.intake.propose(proposal(), PROPOSER)).command_id
        await world.settle(command_id, process)
        with pytest.raises(OperationRefused, match="proposer_cannot_approve"):
            await world.approve(command_id, "operator:sam")
        for name, state in (("pat", ApprovalState.PENDING), ("olivia", ApprovalState.APPROVED)):
            assert (await world.approve(command_id, f"operator:{name}")).state is state
        assert (await world.settle(command_id, process)).live
        await world.approve(earlier)  # accepted under other rules
        await world.turn(earlier, process)
        assert (await world.view(earlier)).state == "AWAITING_AUTHORIZATION"


HOUR_S = 3_600.0


async def seen_and_set_back(world: World, seconds: float) -> None:
    """A worker sees the time that many seconds later, and then the clock is set back by as many."""
    world.clock.move_on(seconds)
    now_ms = world.clock.now_ms()
    await incarnation.record_tick(world.store, now_ms=now_ms, vouched_ms=now_ms)
    world.clock.move_on(-seconds)


@pytest.mark.behaviour("threat.43")
@pytest.mark.behaviour("clock.back")
async def test_setting_the_clock_back_does_not_undo_expiry(world: World) -> None:
    await decided(world)
    lapsing = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + int(HOUR_S))
    short = await world.until_approval(proposer=lapsing)
    lasting = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 160 * int(HOUR_S))
    approved = await world.until_approval(proposal(article="article-2", slug="another-one"), lasting)
    await seen_and_set_back(world, 2 * HOUR_S)
    with pytest.raises(IntakeRefused, match="decision_closed"):
        await world.propose(proposal(article="article-3"))
    await world.approve(short)
    for _ in range(3):  # and nobody takes it up again
        await world.turn(short)
        assert (await world.view(short)).state == "AWAITING_AUTHORIZATION"
        world.clock.move_on(1)
    await world.approve(approved)
    await seen_and_set_back(world, 80 * HOUR_S)
    assert (await world.settle(approved)).state == "AWAITING_APPROVAL", "a yes that was over is asked for anew"
    with pytest.raises(OperationRefused, match="approval_expired"):
        await world.approve(approved)
    await world.store.transact(lambda conn: incarnation.lower_clock_high_water(conn, world.clock.now_ms()))
    await world.approve(approved)
    assert (await world.settle(approved)).live, "somebody said that this clock is right"


async def test_open_commands_are_limited_and_an_ended_one_makes_room(world: World) -> None:
    limited = replace(PROPOSER, max_open_commands=2)
    first = await world.until_approval(proposal(), limited)
    await world.accepted(proposal(article="article-2"), limited)
    with pytest.raises(IntakeRefused, match="too_many_open_commands") as caught:
        await world.propose(proposal(article="article-3"), limited)
    assert (caught.value.limit, caught.value.actual, caught.value.retryable) == (2, 2, True)
    await world.approve(first)
    assert (await world.settle(first)).done
    await world.accepted(proposal(article="article-3"), limited)


async def test_revoked_caller_cannot_replay_its_own_proposal(world: World) -> None:
    await world.accepted()
    await world.restrict(REVOCATIONS[0])
    with pytest.raises(IntakeRefused, match="revoked"):
        await world.propose()
