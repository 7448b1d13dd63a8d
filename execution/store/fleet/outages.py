"""Finds the steps that are waiting for an unavailable system."""

from typing import Final, NamedTuple

from sqlalchemy import Connection, bindparam, func, literal_column, select

from execution.store import schema
from execution.store.sql.statements import CompiledQuery

_ATTEMPT: Final = schema.ATTEMPTS.c
_STEP: Final = schema.COMMANDS.c
_LOST: Final = select(_ATTEMPT.command_id).where(
    _ATTEMPT.settlement == literal_column("'OPEN'"), _ATTEMPT.code.is_not(None)
)
_LOST_WRITE: Final = CompiledQuery(
    select(_STEP.command_id)
    .where(_STEP.command_id.in_(_LOST), _STEP.target_system == bindparam("system_"), _STEP.site == bindparam("site_"))
    .limit(literal_column("1")),
    *("system_", "site_"),
)
_ROOT: Final = schema.COMMANDS.alias("root").c
_DUE: Final = select(_ROOT.command_id).where(_ROOT.parent_id.is_(None), _ROOT.next_check_at_ms <= bindparam("due_"))
_WAITING_GROUPS: Final = CompiledQuery(
    select(func.min(_STEP.command_id), func.min(_STEP.not_before_ms), func.count())
    .where(_STEP.root_id.in_(_DUE), _STEP.parent_id.is_not(None), _STEP.not_before_ms.is_not(None))
    .group_by(_STEP.command_type, _STEP.site, _STEP.error_code),
    "due_",
)


class WaitingSteps(NamedTuple):
    """Steps with the same type, site and error. `example` is the command id of one of them."""

    example: str
    since_ms: int
    steps: int


def has_lost_write(conn: Connection, system: str, site: str) -> bool:
    """Whether a write to the system got no usable response and is still unresolved."""
    return _LOST_WRITE.first(conn, system, site) is not None


def waiting_step_groups(conn: Connection, due_before_ms: int) -> tuple[WaitingSteps, ...]:
    """Group the waiting steps of the sagas that are due before that time. Only those sagas are read."""
    return tuple(WaitingSteps(*row) for row in _WAITING_GROUPS.rows(conn, due_before_ms))
