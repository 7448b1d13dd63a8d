"""Extends an article's approval to the commands of its added steps, and verifies that again before each write.

As in a plan, the command gets an approval row that repeats the signatures, and neither that row nor its link to the
article proves anything. Each fence verifies the signatures, plans the step again from the signed text, and compares
that with the command. A command that is not covered asks a person. `_outdated_steps` checks what has happened to the
article since.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.admission.added_steps import step_proposer
from execution.articles.added_steps.outdated.article_state import final_values, load_notice, was_restored
from execution.articles.added_steps.outdated.live_post import read_live_post
from execution.articles.added_steps.preview import described_arguments, load_article_values, load_copy, plan_step
from execution.articles.added_steps.turn import unshown_by_article
from execution.catalog import Catalog
from execution.core.command import Approval, SagaState
from execution.core.events import FactType
from execution.core.follow_up import step_link_of
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell
from execution.core.plans.added_steps import ARTICLE, COPY, MAY_HAVE_RUN, STEPS, ShownStep, StepProgress
from execution.core.plans.groups import APPROVAL_SUFFIX
from execution.core.plans.references import is_usable
from execution.core.plans.step_notices import StepNotice
from execution.core.states import ApprovalState, Phase
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.engine.approval.renewals import offer_renewal
from execution.engine.hooks import Guard
from execution.engine.leased_saga import LeasedSaga
from execution.plans.approval import frozen_values, has_same_values
from execution.policy.approvers import approval_problem, approvers_needed, is_withdrawn, matches_shown_text
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.commands.added_steps import ListedSteps, load_listed_steps
from execution.store.commands.groups import referable_results
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, FenceRefusalReason, FenceRefused

_DIFFERS: Final = "it differs from what the approver of the article saw"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Evidence:
    """What the journal offers as proof that a command is covered. `scope` has the values that its arguments read."""

    article: SagaState
    listed: ListedSteps
    step: ShownStep
    scope: Mapping[str, Any]
    shown_article: Mapping[str, Any]


async def approve_by_article(
    leased: LeasedSaga, request: Approval, record: Callable[[UnitOfWork, Approval], None]
) -> Next | CannotTell:
    """Approve the step if the article's approval covers it. Otherwise ask a person, and record why.

    Return why the request must wait if a person is needed while the post is hidden or cannot be read.
    """
    post = await read_live_post(leased, request.command_id)
    fields = None if isinstance(post, CannotTell) else post

    def read_journal(conn: Connection) -> tuple[_Evidence | None, StepNotice]:
        return _load_evidence(conn, leased.env.catalog, leased.saga), load_notice(conn, leased.env, leased.saga, fields)

    evidence, notice = await leased.env.store.hot(read_journal)
    notice = replace(notice, may_have_arrived=_needs_resend(leased))
    if notice.lapse and not notice.may_have_arrived:
        return await leased.commit(partial(_cancel, notice))
    why: str | None = _DIFFERS
    if notice.lapse:
        why = f"{notice.lapse}, and an earlier request may have arrived"
    elif notice.changed:
        why = f"{notice.objection}, and the step has the old version"
    elif evidence is not None:
        why = await _coverage_problem(leased, evidence, request) or _reason_to_ask_again(leased, evidence)
        if why is None:
            return await leased.commit(partial(_approve, evidence.listed.approval, request, record))
    if isinstance(post, CannotTell) and not notice.lapse:
        return post
    request = await offer_renewal(leased, notice.added_to(request))
    reason = f"The article's approval does not cover this step: {why}."
    return await leased.commit(lambda draft: record(draft, replace(request, reason=reason)))


async def verify_article_approval(leased: LeasedSaga) -> tuple[str | None, Guard | None]:
    """If the article's signatures cover the saga's first approval, return that approval's ID and the fence's guard."""
    approval = next(iter(leased.saga.approvals), None)
    if approval is None or not approval.approval_id.endswith(APPROVAL_SUFFIX) or not matches_shown_text(approval):
        return None, None
    catalog = leased.env.catalog
    evidence = await leased.env.store.read_for_fence(lambda conn: _load_evidence(conn, catalog, leased.saga))
    if evidence is None or approval.given != evidence.listed.approval.given:
        return None, None
    if await _coverage_problem(leased, evidence, approval) is not None:
        return None, None
    return approval.approval_id, partial(_recheck_before_sending, approval)


async def is_signed_step(leased: LeasedSaga) -> bool:
    """Whether the command is a step that its article's approvers saw, even if it needs an approval of its own."""
    env = leased.env
    evidence = await env.store.read_for_fence(lambda conn: _load_evidence(conn, env.catalog, leased.saga))
    if evidence is None:
        return False
    if approval_problem(evidence.listed.approval, evidence.listed.signed, env.approvers) is not None:
        return False
    return await _difference_from_shown(leased, evidence) is None


def _recheck_before_sending(approval: Approval, conn: Connection, unit: CommitUnit) -> None:
    if unit.fence is not None and unit.fence.approval_id != approval.approval_id:
        return  # compensations, writes after the step's own pivot and those that a person approved go on
    if is_withdrawn(conn, approval):
        raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, ("taken_back",))


def load_scope(
    conn: Connection, catalog: Catalog, article: SagaState, listed: ListedSteps, step: ShownStep
) -> dict[str, Any]:
    """Return the values that the step's arguments read. Raises IntakeRefused if an earlier result lacks one."""
    values = final_values(catalog, article, listed) or listed.preview.article
    commands = StepProgress.of(article.root).commands
    results = {name: _result_of(conn, registry.load_saga(conn, commands[name])) for name in step.needs}
    for _, name, *path in (each for each in step.reads if each[0] == STEPS):
        value: Any = results[name]
        for member in path:
            value = value.get(member) if isinstance(value, dict) else None
        # The approver has not seen it, so it may be an ID or a URL but not a text of any length.
        if not is_usable(value):
            detail = f"the result of {name} has no short text or number as {'.'.join(path)}"
            raise IntakeRefused("reference_missing", detail=detail)
    return {ARTICLE: load_article_values(conn, values), STEPS: results, COPY: load_copy(conn, step.copy)}


def _result_of(conn: Connection, command: SagaState) -> dict[str, Any]:
    """Merge the results of the command's steps, of which later ones win. A tool adds its `body` or `text`."""
    merged: dict[str, Any] = {}
    for result in reversed(referable_results(conn, command)[-1].values()):
        output = result["output"] if isinstance(result["output"], dict) else {"output": result["output"]}
        if "structured" in output:
            output = {**output, "body": output["structured"]}
        merged |= {**output, **result}
    return merged


def _load_evidence(conn: Connection, catalog: Catalog, saga: SagaState) -> _Evidence | None:
    """Return None unless the article lists this command as that of one of its approved steps."""
    link = step_link_of(saga.root)
    assert link is not None
    try:
        article = registry.load_saga(conn, link.command_id)
        listed = load_listed_steps(conn, article)
        if listed is None or StepProgress.of(article.root).commands[link.name] != saga.root.command_id:
            return None
        step = next(each for each in listed.preview.steps if each.name == link.name)
        scope = load_scope(conn, catalog, article, listed, step)
        shown_article = load_article_values(conn, listed.preview.article)
    except CommandNotFound, IntakeRefused, StopIteration, LookupError, TypeError, ValueError:  # erased or altered
        return None
    return _Evidence(article=article, listed=listed, step=step, scope=scope, shown_article=shown_article)


async def _coverage_problem(leased: LeasedSaga, evidence: _Evidence, request: Approval) -> str | None:
    """Return why the article's signatures do not cover the command, or None."""
    env = leased.env
    saga = leased.saga
    listed = evidence.listed
    if approval_problem(listed.approval, listed.signed, env.approvers) is not None:
        return "the article's signatures are not valid"
    needed = approvers_needed(replace(saga, approvals=(*saga.approvals, request)))
    if env.catalog.risk_minimum(saga.root).risk == "high" or len(listed.approval.given) < needed:
        return "its system asks for an approval of its own"
    if sum(env.approvers[name].covers_command(saga.root) for name, _ in listed.approval.given) < needed:
        return "its system is outside the limits of the article's approver"
    return await _difference_from_shown(leased, evidence)


async def _difference_from_shown(leased: LeasedSaga, evidence: _Evidence) -> str | None:
    """Return how the command differs from the step on the article's approval page, or None."""
    env = leased.env
    saga = leased.saga
    step = evidence.step
    root = evidence.article.root
    try:
        expected = await plan_step(env, root, step, evidence.scope, step_proposer(root))
        shown = described_arguments(env.catalog, step, evidence.shown_article)
    except IntakeRefused:
        return _DIFFERS
    intent = expected.intent
    if intent.definition.version != step.definition or intent.policy(expected.plan.params) != step.policy_hash:
        return "its intent or settings have changed since the article's approval was requested"
    is_same_command = (saga.root.command_type, saga.root.definition_version, saga.root.idempotency_key) == (
        intent.definition.name,
        intent.definition.version,
        expected.key.shown(),
    )
    if (
        is_same_command
        and has_same_values(frozen_values(saga), expected.plan.params)
        and has_same_values(shown, step.sends)
    ):
        return None
    return _DIFFERS


def _reason_to_ask_again(leased: LeasedSaga, evidence: _Evidence) -> str | None:
    """A step that had no command at the time of a backup has no row that a restore could mark as unknown."""
    if was_restored(leased.env, evidence.article) and not evidence.step.is_harmless:
        return f"{MAY_HAVE_RUN}. Check that before approving"
    if leased.saga.approvals and leased.saga.approvals[-1].reason == ErrorCode.ARTICLE_CHANGED:
        return "the article was changed while the step waited, and now has what the step sends again"
    if leased.saga.approvals:
        return "its own approval was withdrawn or has expired"
    return unshown_by_article(leased.saga)


def _needs_resend(leased: LeasedSaga) -> bool:
    """Whether a write may have arrived, and no lookup has ruled that out. The step then cannot be cancelled."""
    if leased.saga.root.phase is Phase.POST_PIVOT:
        return True
    unsettled = (row for row in leased.saga.members if leased.saga.open_attempts(row.command_id))
    return any(leased.action(row.command_id).unverified for row in unsettled)


def _cancel(notice: StepNotice, draft: UnitOfWork) -> None:
    if draft.root.ending is None:
        code = ErrorCode.JOURNAL_RESTORED if notice.is_restored else ErrorCode.ARTICLE_CHANGED
        body = {"code": code, "by": "article", "reason": notice.lapse}
        draft.note(draft.root.command_id, FactType.CANCEL_REQUESTED, body)
        draft.set(draft.root.command_id, ending="cancelled", error_code=code)


def _approve(
    signed: Approval, request: Approval, record: Callable[[UnitOfWork, Approval], None], draft: UnitOfWork
) -> None:
    approval = replace(
        request.with_signatures(signed.given),
        approval_id=request.approval_id + APPROVAL_SUFFIX,
        state=ApprovalState.APPROVED,
        decided_at_ms=draft.now_ms,
    )
    record(draft, approval)
    body = {
        "approval_id": approval.approval_id,
        "content_hash": approval.content_hash,
        "by": f"article:{signed.root_id}",
        "signed_by": signed.decided_by,
        "article_content_hash": signed.content_hash,
    }
    draft.note(request.command_id, FactType.APPROVED, body)
