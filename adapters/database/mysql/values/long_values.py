"""Sends long values in pieces, because a whole statement must fit in `max_allowed_packet`."""

from collections.abc import Sequence
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.mysql.values.types import type_of
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange
from remit import ErrorCode, Rejected

_PIECE_BYTES: Final = 2**17


async def packet_limit(session: Session) -> int:
    """Return the most bytes that a statement or a computed value can have."""
    return int((await session.run("SELECT @@max_allowed_packet")).rows[0][0])


async def sent_ahead(session: Session, table: Table, columns: Sequence[str], row: Row) -> dict[str, str]:
    """Put a row's long values in variables, and return an expression for each by its column. Raises Rejected."""
    expressions = {}
    for position, (name, content) in enumerate(_long_values(table, columns, row).items()):
        if problem := await _excess(session, table, name, content):
            raise Rejected(ErrorCode.INVALID_VALUE, problem)
        variables = []
        for start in range(0, len(content), _PIECE_BYTES):
            variables.append(f"@remit_{position}_{start}")
            await session.defer((f"SET {variables[-1]} = $1", [content[start : start + _PIECE_BYTES]]))
        kind = type_of(table.columns[name])
        expressions[name] = kind.exact(kind.from_bytes(f"CONCAT({', '.join(variables)})"), str(row[name]))
    return expressions


async def unrestorable(session: Session, changes: Sequence[RowChange]) -> dict[Table, str]:
    """Return the tables with an earlier value that is too long even when it is sent in pieces, and the reason."""
    found = {}
    for change in changes:
        before = change.before or {}
        for name, content in _long_values(change.table, change.written or tuple(before), before).items():
            if problem := await _excess(session, change.table, name, content):
                found[change.table] = f"An undo would fail. {problem}"
    return found


def has_long_values(columns: Sequence[str], row: Row) -> bool:
    """Return whether `sent_ahead` would send anything."""
    return any(isinstance(value := row.get(name), str) and len(value) > _PIECE_BYTES for name in columns)


def _long_values(table: Table, columns: Sequence[str], row: Row) -> dict[str, bytes]:
    return {
        name: type_of(table.columns[name]).to_bytes(value)
        for name in columns
        if isinstance(value := row.get(name), str) and len(value) > _PIECE_BYTES
    }


async def _excess(session: Session, table: Table, column: str, content: bytes) -> str:
    limit = await packet_limit(session)
    if len(content) <= limit:
        return ""
    return f"A value of {table.label}.{column} exceeds the server's max_allowed_packet of {limit:,} bytes."
