"""Lists the approval requests that a person or a rule has decided."""

from typing import Any, Final

from sqlalchemy import Connection, case, func, select

from execution.core.calls.batches import SKIPPED_SOME, STOPPED_EARLY
from execution.core.calls.late_pivots import LANDED_LATE
from execution.core.calls.tools import TOOL_ERROR
from execution.core.plans.groups import PARTLY_DONE
from execution.core.states import State
from execution.store import schema
from execution.store.approvals.attention import HAS_TOOL_ERROR
from execution.store.commands.registry import C

PAGE_ROWS: Final = 500
_A: Final = schema.APPROVALS.c


def decided_page(conn: Connection, tenant: str, *, since_ms: int, after: str) -> list[dict[str, Any]]:
    """Return the next requests after the approval ID `after`, each with the fields of its command."""
    request = (_A.approval_id, _A.root_id, _A.state, _A.content_hash, _A.requested_at_ms)
    command = (C.command_type, C.site, C.object_id, C.object_version, C.principal, C.params, C.error_code)
    state = case(
        ((C.state == State.SUCCESS.value) & HAS_TOOL_ERROR, TOOL_ERROR),
        (C.error_code.in_((STOPPED_EARLY, SKIPPED_SOME)), PARTLY_DONE),
        ((C.state == State.SUCCESS.value) & (C.error_code == LANDED_LATE), PARTLY_DONE),
        ((C.object_kind == "plan") & (C.ending == "completed_with_gaps"), PARTLY_DONE),
        else_=C.state,
    )
    wanted = (
        select(*request, _A.decided_at_ms, _A.decided_by, _A.signature, _A.reason, *command, C.capability_id)
        .add_columns(state.label("command_state"))
        .join_from(schema.APPROVALS, schema.COMMANDS)
        .where(
            C.tenant + "" == tenant,  # follow the approvals' primary key, so that no page needs a sort
            _A.approval_id > after,
            _A.decided_by.is_not(None),
            func.coalesce(_A.decided_at_ms, _A.requested_at_ms) >= since_ms,
        )
    )
    return [dict(row) for row in conn.execute(wanted.order_by(_A.approval_id).limit(PAGE_ROWS)).mappings()]
