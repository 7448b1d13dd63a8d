"""Queries for the console's inbox, and for what happened while a proposal waited."""

from typing import Final, NamedTuple

from sqlalchemy import Connection, bindparam, exists, func, or_, select

from execution.core.calls.batches import SKIPPED_SOME, STOPPED_EARLY
from execution.core.calls.late_pivots import LANDED_LATE
from execution.core.calls.tools import TOOL_ERROR
from execution.core.command import Command
from execution.core.decisions.restored_steps import asks_whether_it_ran
from execution.core.states import ApprovalState, Blocker, ReviewKind, State
from execution.store import schema
from execution.store.approvals.dropped_writes import dropped_writes
from execution.store.approvals.recent import is_recent
from execution.store.commands.registry import ROOTS, UNFINISHED, C
from execution.store.sql.rows import COMMAND, REVIEW
from execution.store.sql.statements import CompiledQuery

_ENDED_ON_PURPOSE: Final = (
    "rejected",
    "withdrawn",
    "cancelled",
    "revoked",
    "abandoned",
    "approval_expired",
    "superseded",
)
_STOPPING: Final = (Blocker.HELD, Blocker.AWAITING_AUTHORIZATION, Blocker.FINDING_OPEN)
_A: Final = schema.APPROVALS.c
_STEPS: Final = schema.COMMANDS.alias("steps").c
HAS_TOOL_ERROR: Final = exists().where(_STEPS.root_id == C.command_id, _STEPS.external_resource_id == TOOL_ERROR)
"""Whether a row of `commands` is a call whose tool returned an error."""
_HAS_FAILED: Final = C.state.in_((State.FAILED.value, State.COMPENSATED.value))
_REQUEST: Final = schema.REQUESTS.c
_LATER_REQUEST: Final = schema.REQUESTS.alias("later_request").c
_LATER: Final = schema.COMMANDS.alias("later").c
_WAS_MADE_UP_FOR: Final = exists().where(
    _REQUEST.root_id == C.command_id,
    _LATER_REQUEST.request_key == _REQUEST.request_key,
    _LATER_REQUEST.principal == _REQUEST.principal,
    _LATER_REQUEST.tool == _REQUEST.tool,
    _LATER_REQUEST.number > _REQUEST.number,
    _LATER.command_id == _LATER_REQUEST.root_id,
    _LATER.ending == "completed",
)
"""Whether a later command for the same request has succeeded. A person might otherwise do the job a second time."""
_HAS_PENDING_APPROVAL: Final = schema.REVIEWS.c.root_id.in_(
    select(_A.root_id).where(_A.state == ApprovalState.PENDING.value)
)


class WaitingRequest(NamedTuple):
    """A pending approval request, without its contents."""

    command_id: str
    command_type: str
    site: str
    principal: str
    capability_id: str
    blockers: str
    decided_by: str | None


class CallOutcome(NamedTuple):
    """How far a call has got, without its contents."""

    command_id: str
    state: str
    error_code: str | None
    created_at_ms: int
    completed_at_ms: int | None


_LATEST_CALLS: Final = CompiledQuery(
    select(*(C[name] for name in CallOutcome._fields))
    .where(ROOTS, C.tenant == bindparam("tenant_"), C.principal == bindparam("principal_"))
    .where(C.command_type == bindparam("type_"), C.site == bindparam("site_"), C.created_at_ms >= bindparam("since_"))
    .order_by(C.created_at_ms.desc(), C.command_id.desc())
    .limit(bindparam("limit_")),
    *("tenant_", "principal_", "type_", "site_", "since_", "limit_"),
)


def latest_calls_like(conn: Connection, root: Command, since_ms: int, limit: int) -> list[CallOutcome]:
    """Return the calls that the command's agent has proposed with the same tool at the same place, newest first."""
    rows = _LATEST_CALLS.rows(conn, root.tenant, root.principal, root.command_type, root.site, since_ms, limit)
    return [CallOutcome(*row) for row in rows]


def waiting_requests(conn: Connection, tenant: str, now_ms: int) -> list[WaitingRequest]:
    """Return the unexpired requests in the order proposed."""
    wanted = (
        select(C.command_id, C.command_type, C.site, C.principal, C.capability_id, C.blockers, _A.decided_by)
        .join_from(schema.APPROVALS, schema.COMMANDS, _A.root_id == C.command_id)
        .where(C.tenant + "" == tenant, _A.state == ApprovalState.PENDING.value, C.ending.is_(None))
        .where(_A.expires_at_ms > now_ms)
    )
    return [WaitingRequest(*row) for row in conn.execute(wanted.order_by(C.created_at_ms + 0, C.command_id))]


def stopped_roots(conn: Connection, tenant: str, limit: int) -> list[Command]:
    """Return the newest commands that wait for an operator for another reason than an approval, oldest first."""
    is_stopped = or_(*(C.blockers.contains(blocker.value) for blocker in _STOPPING))
    wanted = select(schema.COMMANDS).where(ROOTS, C.tenant == tenant, UNFINISHED, is_stopped)
    # Adding zero stops the planner from walking all roots by date.
    newest = wanted.order_by((C.created_at_ms + 0).desc(), C.command_id.desc()).limit(limit)
    return [COMMAND.load(row) for row in reversed(conn.execute(newest).all())]


def roots_that_may_have_run(conn: Connection) -> set[str]:
    """Return the commands with an open review that asks whether they have already taken effect."""
    wanted = select(schema.REVIEWS).where(schema.REVIEWS.c.closed_at_ms.is_(None))
    wanted = wanted.where(schema.REVIEWS.c.kind.in_((ReviewKind.OUTCOME_UNKNOWN.value, ReviewKind.STUCK.value)))
    reviews = (REVIEW.load(tuple(row)) for row in conn.execute(wanted.where(_HAS_PENDING_APPROVAL)))
    return {review.root_id for review in reviews if asks_whether_it_ran(review)}


def failed_after_approval(conn: Connection, tenant: str, since_ms: int) -> list[str]:
    """Return the recent commands that were approved and then failed, also in part or in their tool, newest first."""
    approved = exists().where(_A.root_id == C.command_id, _A.decided_by.is_not(None))
    failed = _HAS_FAILED & C.ending.not_in(_ENDED_ON_PURPOSE) & approved & ~_WAS_MADE_UP_FOR
    partial_plan = (C.object_kind == "plan") & (C.ending == "completed_with_gaps")
    went_wrong = failed | partial_plan | C.error_code.in_((STOPPED_EARLY, SKIPPED_SOME, LANDED_LATE)) | HAS_TOOL_ERROR
    wanted = select(C.command_id).where(is_recent(tenant), C.completed_at_ms > since_ms, went_wrong)
    return list(conn.scalars(wanted.order_by(C.completed_at_ms.desc(), C.command_id)))


def unwatched_failures(conn: Connection, tenant: str, since_ms: int) -> list[str]:
    """Return the approved commands that failed, newest first, however old their proposals are."""
    failed = [
        each.command_id for each in dropped_writes(conn, tenant, since_ms) if each.ending not in _ENDED_ON_PURPOSE
    ]
    if not failed:
        return []
    settled = set(conn.scalars(select(C.command_id).where(C.command_id.in_(failed), _HAS_FAILED, _WAS_MADE_UP_FOR)))
    return [command_id for command_id in failed if command_id not in settled]


def versions_of(conn: Connection, command_ids: list[str]) -> list[tuple[str, int]]:
    """Return each command's version, which changes with every commit to its saga."""
    wanted = select(C.command_id, C.version).where(C.command_id.in_(command_ids)).order_by(C.command_id)
    return [(command_id, version) for command_id, version in conn.execute(wanted)]


def calls_by_others(conn: Connection, root: Command) -> dict[str, int]:
    """Count, by agent, the reads and writes that others have sent to this call's server since it was proposed."""
    reads = schema.READS.c
    read = select(reads.principal, func.count()).where(
        reads.created_at_ms >= root.created_at_ms,
        reads.tenant + "" == root.tenant,
        reads.intent == root.object_kind,
        reads.place == root.site,
        reads.principal != root.principal,
    )
    attempts = schema.ATTEMPTS.c
    sent = exists().where(attempts.root_id == C.command_id, attempts.fenced_at_ms >= root.created_at_ms)
    written = select(C.principal, func.count()).where(
        is_recent(root.tenant), C.object_kind == root.object_kind, C.site == root.site, sent
    )
    counts: dict[str, int] = {}
    for statement in (read.group_by(reads.principal), written.group_by(C.principal)):
        for principal, count in conn.execute(statement):
            if principal != root.principal:
                counts[principal] = counts.get(principal, 0) + count
    return counts
