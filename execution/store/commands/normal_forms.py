"""Finds the commands that make the same call in any spelling, by the hash of its normal form.

A plan has a row for each of its calls. A command from before schema 0020 has a placeholder until it has been read.
"""

from collections.abc import Mapping
from typing import Final

from sqlalchemy import Connection, bindparam, delete, insert, literal_column, or_, select, update

from execution.core.command import Command
from execution.core.root_kinds import GROUP
from execution.core.states import TERMINAL, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands.registry import C
from execution.store.sql import deferred
from execution.store.sql.rows import COMMAND
from execution.store.sql.statements import CompiledQuery

RECENT_MAX: Final = 20
"""How many of the newest commands with the same normal form are examined."""
_UNREAD: Final = "unread "

_N: Final = schema.NORMAL_FORMS.c
_NAMES: Final = ("root_id", "normal_key", "created_at_ms")
_INSERT: Final = CompiledQuery(
    insert(schema.NORMAL_FORMS).values({name: bindparam(f"{name}_") for name in _NAMES}),
    *(f"{name}_" for name in _NAMES),
)
_HAS_KEY: Final = _N.normal_key == bindparam("key_")
_ANY_ROW: Final = CompiledQuery(select(_N.root_id).where(_HAS_KEY).limit(literal_column("1")), "key_")
_COMMANDS: Final = (
    select(schema.COMMANDS)
    .join_from(schema.NORMAL_FORMS, schema.COMMANDS, C.command_id == _N.root_id)
    .order_by(_N.created_at_ms.desc(), _N.root_id.desc())
)
_ENDED: Final = [text_constant(state) for state in sorted(TERMINAL)]
_WITH_KEY: Final = _COMMANDS.where(
    _HAS_KEY,
    # The concatenation keeps the planner on the index of the keys.
    C.tenant + text_constant("") == bindparam("tenant_"),
    # A plan stands for the calls that it has yet to make. Those that it has made are commands of their own.
    or_(C.command_type != text_constant(GROUP), C.state.not_in(_ENDED)),
)
_RECENT: Final = CompiledQuery(_WITH_KEY.limit(literal_column(str(RECENT_MAX))), "key_", "tenant_")
_FAILURES: Final = [text_constant(State.FAILED), text_constant(State.COMPENSATED)]
_NEWEST_NOT_FAILED: Final = CompiledQuery(
    _WITH_KEY.where(C.state.not_in(_FAILURES)).limit(literal_column("1")), "key_", "tenant_"
)


def add(conn: Connection, root: Command, normal_key: str) -> None:
    """Record a key of a new root, in the transaction that accepts it."""
    deferred.write(conn, *_INSERT.bound(conn, root.command_id, normal_key, root.created_at_ms))


def commands_with_key(conn: Connection, tenant: str, normal_key: str) -> list[Command]:
    """Return the newest calls and unfinished plans with this key. Failures never hide the last success."""
    roots = [COMMAND.load(row) for row in _RECENT.rows(conn, normal_key, tenant)]
    if len(roots) < RECENT_MAX:
        return roots
    not_failed = map(COMMAND.load, _NEWEST_NOT_FAILED.rows(conn, normal_key, tenant))
    return roots + [root for root in not_failed if root not in roots]


def has_unread(conn: Connection, command_type: str) -> bool:
    """Whether a command of this type still has a placeholder."""
    return _ANY_ROW.first(conn, _UNREAD + command_type) is not None


def unread_commands(conn: Connection, command_type: str, limit: int) -> list[Command]:
    """Return the newest commands of this type that still have a placeholder."""
    wanted = _COMMANDS.where(_N.normal_key == _UNREAD + command_type).limit(limit)
    return [COMMAND.load(row) for row in conn.execute(wanted)]


def replace_placeholders(conn: Connection, command_type: str, keys_by_root: Mapping[str, str]) -> None:
    """Store the keys. A command with an empty one loses its row. Another process may have done so already."""
    is_unread = _N.normal_key == _UNREAD + command_type
    keyless = [root_id for root_id, key in keys_by_root.items() if not key]
    conn.execute(delete(schema.NORMAL_FORMS).where(is_unread, _N.root_id.in_(keyless)))
    rows = [{"root_": root_id, "key_": key} for root_id, key in keys_by_root.items() if key]
    if rows:
        own_row = update(schema.NORMAL_FORMS).where(is_unread, _N.root_id == bindparam("root_"))
        conn.execute(own_row.values(normal_key=bindparam("key_")), rows)
