"""Reads until when each waiting proposal can be approved, and which ones were approved before."""

from typing import Final, NamedTuple

from sqlalchemy import Connection, and_, bindparam, case, exists, select

from execution.core.decisions.schedules import RENEWS_UNTIL
from execution.core.editor_changes import REVISED
from execution.core.states import ApprovalState
from execution.store import schema

_A: Final = schema.APPROVALS.c
_C: Final = schema.COMMANDS.c
_G: Final = schema.GRANTS.c
_ACT: Final = schema.ACTS.c
_ENDS_WITH_GRANT: Final = and_(
    _G.grant_until_ms > _A.requested_at_ms,
    _G.grant_until_ms < _A.expires_at_ms,
    ~_A.subject.contains(RENEWS_UNTIL),
    ~exists().where(_ACT.subject == _A.root_id, _ACT.verb == "reauthorize"),
)
"""A grant that nothing renews can end before the request does. `execution.views.deadline` shows the same time."""
_WAITING: Final = (
    select(_A.root_id, _A.requested_at_ms, case((_ENDS_WITH_GRANT, _G.grant_until_ms), else_=_A.expires_at_ms))
    .join_from(schema.APPROVALS, schema.COMMANDS, _A.root_id == _C.command_id)
    .outerjoin(schema.GRANTS, _G.root_id == _A.root_id)
    # An expression has no index, so the join starts from the few pending requests.
    .where(_C.tenant + "" == bindparam("tenant"), _A.state == ApprovalState.PENDING.value, _C.ending.is_(None))
)
_EARLIER: Final = schema.APPROVALS.alias("earlier")
_ASKED_AGAIN: Final = (
    select(_A.root_id, _EARLIER.c.approval_id)
    .join_from(schema.APPROVALS, schema.COMMANDS, _A.root_id == _C.command_id)
    .join(_EARLIER, _EARLIER.c.root_id == _A.root_id)
    .where(_C.tenant + "" == bindparam("tenant"), _A.state == ApprovalState.PENDING.value, _C.ending.is_(None))
    .where(_EARLIER.c.reason == REVISED, _EARLIER.c.decided_by.is_not(None))
    .order_by(_EARLIER.c.requested_at_ms)
)


class ApprovalDeadline(NamedTuple):
    """A pending approval request."""

    command_id: str
    requested_at_ms: int
    deadline_ms: int


def approval_deadlines(conn: Connection, tenant: str, now_ms: int) -> list[ApprovalDeadline]:
    """Return the requests whose deadline is still ahead, the soonest first."""
    waiting = (ApprovalDeadline(*row) for row in conn.execute(_WAITING, {"tenant": tenant}))
    ahead = (each for each in waiting if each.deadline_ms > now_ms)
    return sorted(ahead, key=lambda each: (each.deadline_ms, each.command_id))


def roots_asked_again(conn: Connection, tenant: str) -> dict[str, str]:
    """Map each waiting article to its latest approval that a save of its draft has voided."""
    return {row.root_id: row.approval_id for row in conn.execute(_ASKED_AGAIN, {"tenant": tenant})}
