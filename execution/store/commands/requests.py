"""Finds commands by their request ID, and by their values if a request ID is part of their key."""

from collections.abc import Collection
from typing import Final, NamedTuple

from sqlalchemy import Connection, bindparam, insert, literal_column, or_, select, text

from execution.core.calls.attachments import sealed_digest
from execution.core.calls.requests import request_key as key_of
from execution.core.command import Command
from execution.core.states import TERMINAL, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands import artifacts
from execution.store.commands.registry import C
from execution.store.sql import deferred
from execution.store.sql.rows import COMMAND
from execution.store.sql.statements import CompiledQuery

RECENT_MAX: Final = 20
"""How many of the newest commands with the same values are examined."""
_NAMED_MAX: Final = 500
_SENDING: Final = select(schema.ATTEMPTS.c.root_id).where(text("settlement = 'OPEN'"))  # the condition of the index
_ANY_SENDING: Final = CompiledQuery(_SENDING.limit(literal_column("1")))


class RequestRow(NamedTuple):
    """One command of a request. `number` counts them from 1.

    A call of a plan has no `tool`, and the number 0. So has a repeat without an ID, whose `request_key` is empty.
    """

    root_id: str
    request_key: str
    principal: str
    tool: str | None
    number: int
    values_key: str | None
    created_at_ms: int


_R: Final = schema.REQUESTS.c
_INSERT: Final = CompiledQuery(
    insert(schema.REQUESTS).values({name: bindparam(f"{name}_") for name in RequestRow._fields}),
    *(f"{name}_" for name in RequestRow._fields),
)
_OF_COMMAND: Final = CompiledQuery(select(schema.REQUESTS).where(_R.root_id == bindparam("root_")), "root_")
_NEWEST: Final = CompiledQuery(
    select(schema.REQUESTS)
    .where(_R.request_key == bindparam("key_"), _R.principal == bindparam("agent_"), _R.tool == bindparam("tool_"))
    .order_by(_R.number.desc())
    .limit(literal_column("1")),
    *("key_", "agent_", "tool_"),
)
_COMMANDS: Final = (
    select(schema.COMMANDS)
    .join_from(schema.REQUESTS, schema.COMMANDS, C.command_id == _R.root_id)
    .order_by(_R.created_at_ms.desc(), _R.root_id.desc())
)
_OF_AGENT: Final = CompiledQuery(
    _COMMANDS.where(_R.request_key == bindparam("key_"), _R.principal == bindparam("agent_")).limit(
        literal_column(str(_NAMED_MAX))
    ),
    *("key_", "agent_"),
)
_WITH_VALUES: Final = _COMMANDS.where(_R.values_key == bindparam("values_"))
_RECENT: Final = CompiledQuery(_WITH_VALUES.limit(literal_column(str(RECENT_MAX))), "values_")
_FAILURES: Final = [text_constant(State.FAILED), text_constant(State.COMPENSATED)]
_NEWEST_NOT_FAILED: Final = CompiledQuery(
    _WITH_VALUES.where(C.state.not_in(_FAILURES)).limit(literal_column("1")), "values_"
)


def add(conn: Connection, row: RequestRow) -> None:
    """Record the request of a new root, in the transaction that accepts it."""
    deferred.write(conn, *_INSERT.bound(conn, *row))


def row_of_command(conn: Connection, root_id: str) -> RequestRow | None:
    """Return the command's request, or None if it has none."""
    row = _OF_COMMAND.first(conn, root_id)
    return None if row is None else RequestRow(*row)


def newest_row(conn: Connection, request_key: str, principal: str, tool: str) -> RequestRow | None:
    """Return the latest command that the agent proposed with this tool and request ID."""
    row = _NEWEST.first(conn, request_key, principal, tool)
    return None if row is None else RequestRow(*row)


def current_commands(conn: Connection, request_key: str, principal: str | None = None) -> list[Command]:
    """Return the latest command of each agent and tool that has this request ID, newest first."""
    later = schema.REQUESTS.alias("later").c
    same_request = (later.request_key == _R.request_key, later.principal == _R.principal, later.tool == _R.tool)
    is_replaced = select(later.root_id).where(*same_request, later.number > _R.number).exists()
    wanted = _COMMANDS.where(_R.request_key == request_key, _R.tool.is_not(None), ~is_replaced)
    if principal is not None:
        wanted = wanted.where(_R.principal == principal)
    return [COMMAND.load(row) for row in conn.execute(wanted.limit(_NAMED_MAX))]


def commands_of_agent(conn: Connection, request_key: str, principal: str) -> list[Command]:
    """Return one agent's commands with this request ID, including the calls of plans, newest first."""
    return [COMMAND.load(row) for row in _OF_AGENT.rows(conn, request_key, principal)]


def all_commands(conn: Connection, request_key: str) -> list[Command]:
    """Return the commands with this request ID, including the calls of plans, newest first."""
    wanted = _COMMANDS.where(_R.request_key == request_key)
    return [COMMAND.load(row) for row in conn.execute(wanted.limit(_NAMED_MAX))]


def search(conn: Connection, tenant: str, request_id: str) -> list[Command]:
    """Like `all_commands`, for an operator's search, which must not connect an ID with what was erased."""
    roots = all_commands(conn, key_of(tenant, request_id.strip()))
    return [root for root in roots if artifacts.erased_at_ms(conn, sealed_digest(root.params) or "") is None]


def commands_with_values(conn: Connection, values_key: str) -> list[Command]:
    """Return the newest commands that have a request ID and these values. Failures never hide the last success."""
    roots = [COMMAND.load(row) for row in _RECENT.rows(conn, values_key)]
    if len(roots) < RECENT_MAX:
        return roots
    not_failed = map(COMMAND.load, _NEWEST_NOT_FAILED.rows(conn, values_key))
    return roots + [root for root in not_failed if root not in roots]


def roots_with_open_attempts(
    conn: Connection, values_keys: Collection[str], normal_keys: Collection[str] = ()
) -> list[str]:
    """Return the unfinished commands with any of these values that have sent a write without a proven outcome."""
    # Usually none is open, and the inbox would otherwise build and run the search below for each of its rows.
    if _ANY_SENDING.first(conn) is None:
        return []
    own_values = select(_R.values_key).where(_R.root_id == C.command_id).scalar_subquery()
    has_values = or_(C.workflow_id.in_(values_keys), own_values.in_(values_keys))
    if normal_keys:
        form = schema.NORMAL_FORMS.c
        own_forms = select(form.root_id).where(form.root_id == C.command_id, form.normal_key.in_(normal_keys))
        has_values = or_(has_values, own_forms.exists())
    wanted = select(C.command_id).where(C.command_id.in_(_SENDING), C.state.not_in(sorted(TERMINAL)), has_values)
    return sorted(conn.scalars(wanted))
