"""Checks the article inside each fence of an added step, whoever has approved that step.

The fence follows the lookup before a send, so a step whose earlier request has arrived is adopted and never gets here.
"""

import json
from collections.abc import Mapping
from functools import partial
from typing import Any

from _remit.error_codes import ErrorCode
from execution.admission.history import load_object_state
from execution.articles.added_steps.outdated.article_state import load_objection, load_origin, unsettled_write
from execution.core.command import SagaState
from execution.core.decisions.apply import void_approvals
from execution.core.events import FactType
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, FailureClass, Refused
from execution.core.plans.step_notices import StepNotice
from execution.core.plans.step_runs import article_workflow
from execution.core.states import EffectClass, Phase, Verdict
from execution.core.transitions import Trigger
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.engine.hooks import Guard
from execution.engine.leased_saga import LeasedSaga
from execution.store.commands import journal
from execution.store.connection import Connection
from execution.store.errors import FenceRefusalReason, FenceRefused


class StepOutdated(FenceRefused):
    """The article is no longer as the step's approver knew it."""

    def __init__(self, notice: StepNotice) -> None:
        super().__init__(FenceRefusalReason.APPROVAL_INVALID, (notice.objection,))
        self.notice = notice


class ArticleUnsettled(FenceRefused):
    """Another write of the article was sent at `since_ms`, and its outcome is not known yet."""

    def __init__(self, since_ms: int) -> None:
        super().__init__(FenceRefusalReason.NOT_ITS_TURN, ("the article is being changed",))
        self.since_ms = since_ms


class PostUnconfirmed(FenceRefused):
    """The post is not visible or hidden as the step expects, or could not be read."""

    def __init__(self, cause: CannotTell) -> None:
        super().__init__(FenceRefusalReason.NOT_ITS_TURN, (cause.code,))
        self.cause = cause


def with_article_check(
    leased: LeasedSaga, step_id: str, other: Guard | None, post: Mapping[str, Any] | CannotTell | None
) -> Guard:
    """Add the check of the article to a fence's guard. `post` is the result of `read_live_post`."""

    def guard(conn: Connection, unit: CommitUnit) -> None:
        if other is not None:
            other(conn, unit)
        if unit.fence is not None and not unit.fence.finish_only:  # compensations and repairs go on
            _check_article(conn, leased, step_id, unit.fence.approval_id, post)

    return guard


def _check_article(
    conn: Connection,
    leased: LeasedSaga,
    step_id: str,
    approval_id: str | None,
    post: Mapping[str, Any] | CannotTell | None = None,
) -> None:
    """`approval_id` is None for a write after the pivot of the step's own intent."""
    saga = leased.saga
    origin = load_origin(conn, saga)
    if origin is None:
        return  # no article's approval covers such a command, so a person has approved it as it is
    article, listed, step = origin
    if step.is_harmless and saga.attempts:
        return  # a harmless write that may have arrived cannot be cancelled, and only another attempt ends it

    # This is read first, so that a write which succeeds between the two reads is seen by one of them.
    unsettled = None if step.is_harmless else unsettled_write(conn, article.root)
    if unsettled is not None:
        raise ArticleUnsettled(unsettled.last_attempt_at_ms or unsettled.created_at_ms)
    fields = None if isinstance(post, CannotTell) else post
    notice = load_objection(conn, leased.env.catalog, article, listed, step, fields)
    if isinstance(post, CannotTell) and not notice.lapse:
        raise PostUnconfirmed(post)  # no approval or ruling overrides this
    if not notice.objection or _was_signed(saga, approval_id, notice):
        return
    if approval_id is None and _was_ruled_to_continue(conn, saga, step_id, article, notice):
        return
    raise StepOutdated(notice)


def _was_signed(saga: SagaState, approval_id: str | None, notice: StepNotice) -> bool:
    """Whether a person has approved the step although they were told this."""
    approvals = [each for each in saga.approvals if approval_id in (None, each.approval_id)]
    return bool(approvals) and notice.has_same_objection(StepNotice.of(approvals[-1]))


def _was_ruled_to_continue(
    conn: Connection, saga: SagaState, step_id: str, article: SagaState, notice: StepNotice
) -> bool:
    """Whether an operator wants this write sent, and was asked after the article's latest change."""
    state = load_object_state(conn, article.root.tenant, article_workflow(article.root))
    changed_ms = state.since_ms if state else 0
    if notice.site_digest:
        noted = journal.events_of_types(conn, step_id, (FactType.FINDINGS,))
        if not noted or json.loads(noted[-1].body).get("site_digest") != notice.site_digest:
            return False
        changed_ms = max(changed_ms, noted[-1].at_ms)
    asked = (each for each in saga.reviews if each.command_id == step_id and each.cause == ErrorCode.ARTICLE_CHANGED)
    return any(review.verdict == Verdict.CONTINUE and review.opened_at_ms >= changed_ms for review in asked)


async def handle_article_refusal(leased: LeasedSaga, step_id: str, refused: FenceRefused) -> Next | Refused | None:
    """Journal a refusal of this module, and return None for any other.

    If something may have been sent, the step can no longer be rejected. It then gets the outcome of a failed check,
    which leads to its lookup or to a review.
    """
    if isinstance(refused, ArticleUnsettled):
        return await leased.commit(partial(_wait_for_article, leased, step_id, refused))
    if isinstance(refused, PostUnconfirmed):
        cause = refused.cause
        return Refused(
            failure=FailureClass.TRANSIENT, code=cause.code, retry_after_s=cause.retry_after_s, message=cause.message
        )
    if not isinstance(refused, StepOutdated):
        return None
    is_pivot = leased.saga.member(step_id).effect_class is EffectClass.PIVOT
    asks_to_resend = is_pivot and bool(refused.notice.lapse) and leased.action(step_id).unverified
    if leased.saga.root.phase is Phase.PRE_PIVOT or asks_to_resend:
        return await leased.commit(partial(_void_approval, step_id, refused))
    if refused.notice.site_digest:
        await leased.commit(partial(_note_edit_on_site, step_id, refused.notice), fold=False)
    message = f"Remit has held this request back, because {refused.notice.objection}."
    return Refused(failure=FailureClass.BUSINESS, code=ErrorCode.ARTICLE_CHANGED, message=message)


def _note_edit_on_site(step_id: str, notice: StepNotice, draft: UnitOfWork) -> None:
    """Record which edit the next review is about, so that its ruling covers no other."""
    finding = {"code": ErrorCode.ARTICLE_CHANGED, "where": "post", "detail": notice.objection}
    draft.note(step_id, FactType.FINDINGS, {"findings": [finding], "site_digest": notice.site_digest})


def _wait_for_article(leased: LeasedSaga, step_id: str, refused: ArticleUnsettled, draft: UnitOfWork) -> None:
    """Try again less often the longer the other write has been unsettled."""
    settings = leased.env.settings
    delay_s = min(max(settings.lock_poll_s, (draft.now_ms - refused.since_ms) / 2000), settings.held_poll_s)
    _put_back(draft, step_id, refused)
    draft.set(step_id, next_retry_at_ms=draft.now_ms + int(delay_s * 1000) + 1)


def _void_approval(step_id: str, refused: StepOutdated, draft: UnitOfWork) -> None:
    """The request that follows cancels the step or asks a person."""
    void_approvals(draft, ErrorCode.ARTICLE_CHANGED)
    _put_back(draft, step_id, refused)


def _put_back(draft: UnitOfWork, step_id: str, refused: FenceRefused) -> None:
    """This counts neither as an attempt nor as a crash."""
    draft.end_outage(step_id)
    draft.move(step_id, Trigger.FENCE_REFUSED, {"reason": refused.reason, "scopes": list(refused.scopes)})
    draft.set(step_id, claim_count=draft.row(step_id).claim_count - 1)
