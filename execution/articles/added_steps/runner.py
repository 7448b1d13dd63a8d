"""Starts an article's added steps, one move at a time (`execution.core.plans.added_steps.next_move`).

A step's command is inserted in the transaction that lists it in the article's progress, so a crash repeats nothing. The
command wakes the article whenever it ends or has to wait, and polling covers a lost message.
"""

from dataclasses import dataclass, replace
from functools import partial
from typing import assert_never

from execution.admission.added_steps import step_proposer
from execution.admission.insertion import insert_command, locks_to_admit
from execution.admission.new_saga import PlannedProposal
from execution.articles.added_steps.approval import load_scope
from execution.articles.added_steps.outdated.article_state import lapse_reason, was_restored
from execution.articles.added_steps.outdated.requests import void_outdated_requests
from execution.articles.added_steps.preview import plan_step, refusal_reason
from execution.catalog import Catalog
from execution.core.command import DueSaga, SagaState
from execution.core.events import FactType
from execution.core.follow_up import STEP_FAILED, StepLink
from execution.core.next_action import Next, open_review
from execution.core.plans.added_steps import (
    MAY_HAVE_RUN,
    LeaveOut,
    Move,
    Report,
    Rest,
    ShownStep,
    Start,
    StepProgress,
    next_move,
    state_of,
)
from execution.core.states import Blocker, EffectClass, ReviewKind
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.renewals import renewed_until_ms
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.policy.schedules import approved_until_ms
from execution.proposal import IntakeRefused
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.commands.added_steps import ListedSteps, load_listed_steps
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True)
class _Decision:
    move: Move
    listed: ListedSteps | None = None


async def run_added_steps(leased: LeasedSaga) -> Next:
    """Make the article's next move."""
    decision = await leased.env.store.hot(partial(_decide, leased.env.catalog, leased.saga))
    match decision.move:
        case Start(step=step):
            assert decision.listed is not None
            return await _start(leased, decision.listed, step)
        case LeaveOut(name=name, reason=reason):
            if was_restored(leased.env, leased.saga):
                reason = MAY_HAVE_RUN
            return await leased.commit(partial(_leave_out, name, reason))
        case Report(name=name):
            return await leased.commit(partial(_report, leased, name))
        case Rest.PAUSE:
            await void_outdated_requests(leased.env, leased.saga)
            return await leased.commit(partial(_pause, leased.env))
        case Rest.FINISH:
            return await leased.commit(_finish)
        case _:
            assert_never(decision.move)


def _decide(catalog: Catalog, article: SagaState, conn: Connection) -> _Decision:
    if registry.is_in_unfinished_plan(conn, article.root):
        return _Decision(Rest.PAUSE)  # the plan may still roll this edit back
    listed = load_listed_steps(conn, article)
    if listed is None or not listed.preview.steps:
        return _Decision(Rest.FINISH)

    progress = StepProgress.of(article.root)
    states = {name: state_of(registry.load_saga(conn, each)) for name, each in progress.commands.items()}
    lapse = lapse_reason(conn, catalog, article, listed)
    # While an operator checks what readers get, nothing that cannot be recalled points them to it.
    pivots = {row.command_id for row in article.members if row.effect_class is EffectClass.PIVOT}
    is_in_review = any(review.closed_at_ms is None and review.command_id in pivots for review in article.reviews)
    return _Decision(next_move(listed.preview.steps, progress, states, lapse=lapse, holds_unsafe=is_in_review), listed)


async def _start(leased: LeasedSaga, listed: ListedSteps, step: ShownStep) -> Next:
    env = leased.env
    article = leased.saga
    root = article.root
    proposer = step_proposer(root, await _authorized_until_ms(env, article))
    try:
        scope = await env.store.hot(lambda conn: load_scope(conn, env.catalog, article, listed, step))
        planned = await plan_step(env, root, step, scope, proposer)
        incoming = replace(
            planned,
            proposal=replace(planned.proposal, correlation_id=root.correlation_id, trace_id=root.trace_id),
            command_id=env.ids.new("cmd"),
            step_link=StepLink(command_id=root.command_id, site=root.site, name=step.name),
        )
        next_action = await leased.commit(
            partial(_list_command, env, step.name, incoming.command_id),
            guard=lambda conn, unit: _insert(conn, env, incoming),
            locks=locks_to_admit(incoming),
        )
    except IntakeRefused as refused:
        return await leased.commit(partial(_record_refusal, leased, step.name, refusal_reason(refused)))
    env.wake(DueSaga(incoming.command_id, root.tenant))
    return next_action


async def _authorized_until_ms(env: WorkerContext, article: SagaState) -> int:
    """A step has the article's authority, and needs `remit reauthorize` once that has ended."""
    grant = await env.store.hot(lambda conn: authority.find_grant(conn, article.root.command_id))
    if grant is None:
        return 0
    return max(grant.grant_until_ms, approved_until_ms(article, env.approvers), await renewed_until_ms(env, article))


def _insert(conn: Connection, env: WorkerContext, incoming: PlannedProposal) -> None:
    """The article has spent the token's use. Freezes and revocations stop the step at its fence."""
    tenant = incoming.proposer.tenant
    if registry.find_by_key(conn, tenant, incoming.key.shown()) is not None:
        raise IntakeRefused("call_already_made", detail="another command has its key")
    if incoming.intent.admit is not None:
        incoming.intent.admit(conn, tenant, incoming.plan.params)
    decision = authority.find_decision(conn, incoming.proposer.decision_id)
    insert_command(conn, replace(incoming, decision=decision), env.clock, env.ids)


def _list_command(env: WorkerContext, name: str, command_id: str, draft: UnitOfWork) -> None:
    _save(draft, StepProgress.of(draft.root).with_command(name, command_id))
    draft.note(draft.root.command_id, FactType.PLANNED, {"step": name, "command_id": command_id})
    _pause(env, draft)


def _leave_out(name: str, reason: str, draft: UnitOfWork) -> None:
    _save(draft, StepProgress.of(draft.root).without_step(name, reason))
    finding = {"code": "step_not_started", "where": name, "detail": reason}
    draft.note(draft.root.command_id, FactType.FINDINGS, {"findings": [finding]})


def _record_refusal(leased: LeasedSaga, name: str, reason: str, draft: UnitOfWork) -> None:
    _leave_out(name, reason, draft)
    _report(leased, name, draft)


def _report(leased: LeasedSaga, name: str, draft: UnitOfWork) -> None:
    """The step has no command that could still be retried, so the review is the article's."""
    progress = StepProgress.of(draft.root)
    _save(draft, replace(progress, reported=[*progress.reported, name]))
    facts = {"code": STEP_FAILED, "source": name}
    open_review(draft, draft.root.command_id, ReviewKind.LATE_FACT, facts, leased.decision_context(draft.saga))
    draft.block(Blocker.FINDING_OPEN)


def _save(draft: UnitOfWork, progress: StepProgress) -> None:
    draft.set(draft.root.command_id, receipt=progress.stored())


def _pause(env: WorkerContext, draft: UnitOfWork) -> None:
    """Poll less often the longer ago the article went out."""
    pivots = [row for row in draft.saga.members if row.effect_class is EffectClass.PIVOT]
    pivot_ms = max(row.completed_at_ms or 0 for row in pivots or [draft.root])  # a step run has no pivot
    poll_s = min(max(env.settings.lock_poll_s, (draft.now_ms - pivot_ms) / 2000), env.settings.held_poll_s)
    draft.set(draft.root.command_id, next_retry_at_ms=draft.now_ms + int(poll_s * 1000) + 1)


def _finish(draft: UnitOfWork) -> None:
    stored = StepProgress.of(draft.root).stored(is_finished=True)
    draft.set(draft.root.command_id, receipt=stored, next_retry_at_ms=None)
