"""Builds the event for a command's current status. It has no arguments or messages, and of results only URLs."""

from collections.abc import Callable
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.admission.history import load_previous_version
from execution.core.calls.event_ids import ended_at_ms, event_id
from execution.core.command import SagaState
from execution.core.decisions.stale_gates import pivot_done
from execution.core.saga_outcome import WITH_GAPS, Extent
from execution.core.states import ApprovalState, Blocker, RejectionReason
from execution.outcome_events.requests import reported_request_id, undone_command
from execution.ports import WebhookEvent
from execution.proposal import CommandView
from execution.store.commands import outcome_queue, registry
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp

ConsoleLink = Callable[[str, str], str | None]
"""Returns the URL of a console page, given its section and an ID."""


class Outcome(StrEnum):
    """What an event reports."""

    NEEDS_APPROVAL = "needs_approval"
    NEEDS_OPERATOR = "needs_operator"
    SUCCEEDED = "succeeded"
    PARTLY_DONE = "partly_done"
    REJECTED = "rejected"
    CHANGES_REQUESTED = "changes_requested"
    EXPIRED = "expired"
    CANCELLED = "cancelled"
    SUPERSEDED = "superseded"
    FAILED = "failed"
    ENDED = "ended"
    """Stands for any ending that an agent without access may not learn."""


_BY_ENDING: Final = {
    "rejected": Outcome.REJECTED,
    "approval_expired": Outcome.EXPIRED,
    "cancelled": Outcome.CANCELLED,
    "withdrawn": Outcome.CANCELLED,
    "revoked": Outcome.CANCELLED,
    "superseded": Outcome.SUPERSEDED,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class EventData:
    """The `data` of an event. Every key is always sent, so that a receiver needs no defaults."""

    command_id: str | None = None
    request_id: str | None = None
    agent: str
    outcome: str
    state: str | None = None
    done: bool = False
    executed: str = "no"
    extent: str = Extent.WITHOUT_EFFECT
    verified: bool | None = None
    error_code: str | None = None
    comment: str | None = None
    console_url: str | None = None
    url: str | None = None
    links: dict[str, str] = field(default_factory=dict)
    undoes: str | None = None
    incomplete_steps: dict[str, str] = field(default_factory=dict)
    editor_changes: list[str] = field(default_factory=list)
    occurred_at_ms: int


@dataclass(frozen=True, slots=True)
class OutcomeEvent:
    """An event with its place among those of its request. `position` has the times of the event and of its command."""

    message: WebhookEvent
    data: EventData
    position: tuple[int, int]


def outcome_of(view: CommandView) -> Outcome | None:
    """Return what there is to report, or None while the command needs only Remit or time."""
    if view.done:
        return _final_outcome(view)
    if view.reviews or view.state == Blocker.AWAITING_AUTHORIZATION:
        return Outcome.NEEDS_OPERATOR
    is_pending = view.approval.state == ApprovalState.PENDING and view.ending is None
    if is_pending or view.state == Blocker.AWAITING_APPROVAL:
        return Outcome.NEEDS_APPROVAL
    return None


def _final_outcome(view: CommandView) -> Outcome:
    if view.extent == Extent.WHOLE:
        return Outcome.PARTLY_DONE if view.leaves_rest else Outcome.SUCCEEDED
    # A command whose rollback has left something behind is partial too, but is reported by why it ended.
    if view.ending == WITH_GAPS:
        return Outcome.PARTLY_DONE
    # The codes also cover a plan of which one call was rejected.
    if view.error_code == RejectionReason.CHANGES_REQUESTED.code:
        return Outcome.CHANGES_REQUESTED
    if view.error_code in {reason.code for reason in RejectionReason}:
        return Outcome.REJECTED
    return _BY_ENDING.get(view.ending or "", Outcome.FAILED)


def build_event(
    conn: Connection, view: CommandView, outcome: Outcome, link: ConsoleLink, comment: str | None
) -> OutcomeEvent:
    """Return the event for this status."""
    saga = registry.load_saga(conn, view.command_id)
    at_ms = _began_ms(view, saga, outcome)
    # An article ends before its added steps ask for a person or end, so `at_ms` alone could go back in time.
    occurred_at_ms = max(at_ms, outcome_queue.last_milestone_ms(conn, _reported_commands(view)))
    data = EventData(
        command_id=view.command_id,
        request_id=reported_request_id(conn, saga),
        agent=view.principal.removeprefix(AGENT_PREFIX),
        outcome=outcome,
        state=view.state,
        done=view.done,
        executed=view.answers.executed,
        extent=view.extent,
        verified=view.verified,
        error_code=view.error_code,
        comment=comment,
        console_url=link(*_page(view, outcome)),
        url=_article_url(conn, view, saga),
        links={step.name: step.url for step in view.nested_sagas if step.url},
        incomplete_steps=dict(view.incomplete_steps),
        editor_changes=list(view.editor_changes),
        undoes=undone_command(conn, saga.root),
        occurred_at_ms=occurred_at_ms,
    )
    message = WebhookEvent(
        event_id=event_id(view.command_id, outcome, _page(view, outcome), at_ms),
        kind=f"remit.command.{outcome}",
        data=asdict(data),
        at=format_timestamp(at_ms),
    )
    return OutcomeEvent(message, data, (occurred_at_ms, view.created_at_ms))


def without_outcome(event: OutcomeEvent, view: CommandView) -> OutcomeEvent:
    """Return the event of an ended command for an agent that has lost its access.

    That its revocation has cancelled a command which did nothing is no news to the agent, so that is still said.
    """
    whole = event.data
    data = EventData(
        command_id=view.command_id,
        request_id=whole.request_id,
        agent=whole.agent,
        outcome=Outcome.ENDED,
        done=True,
        executed="unknown",
        extent=Extent.UNKNOWN,
        occurred_at_ms=whole.occurred_at_ms,
    )
    if view.ending == "revoked" and view.extent == Extent.WITHOUT_EFFECT:
        data = replace(whole, comment=None, url=None, links={}, incomplete_steps={}, editor_changes=[])
    message = replace(event.message, kind=f"remit.command.{data.outcome}", data=asdict(data))
    return replace(event, message=message, data=data)


def _article_url(conn: Connection, view: CommandView, saga: SagaState) -> str | None:
    """If an edit has replaced this version before its steps ended, return where the article is now."""
    if view.shown_kind is not None:
        return None
    if view.reference or view.takes_down or not pivot_done(saga):
        return view.reference
    newest = load_previous_version(conn, saga.root.tenant, saga.root.workflow_id)
    return newest.url if newest.live and newest.command_id != view.command_id else None


def _reported_commands(view: CommandView) -> list[str]:
    """Return the command with its calls and added steps, which have no events of their own."""
    calls = view.group.calls if view.group else ()
    parts = [*(call.command_id for call in calls), *(step.command_id for step in view.nested_sagas)]
    return [view.command_id, *filter(None, parts)]


def _began_ms(view: CommandView, saga: SagaState, outcome: Outcome) -> int:
    """Return when the journal recorded the outcome."""
    if view.done:
        return ended_at_ms(saga)
    if outcome is Outcome.NEEDS_APPROVAL and view.approval.state == ApprovalState.PENDING:
        return saga.approvals[-1].requested_at_ms
    return view.waiting_for.since_ms if view.waiting_for else view.created_at_ms


def _page(view: CommandView, outcome: Outcome) -> tuple[str, str]:
    if view.reviews:
        return "reviews", view.reviews[0].review_id
    if outcome is Outcome.NEEDS_APPROVAL:
        paused_call = view.group.paused_at if view.group else None
        return "approvals", view.waiting_step or paused_call or view.command_id
    return "commands", view.command_id
