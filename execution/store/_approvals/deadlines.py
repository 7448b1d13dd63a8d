"""Reads until when each waiting proposal can be approved, in one query."""

from __future__ import annotations

from typing import Final, NamedTuple

from sqlalchemy import Connection, and_, bindparam, case, exists, select

from execution.core._decisions.schedules import RENEWS_UNTIL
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
