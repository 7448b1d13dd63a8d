"""ANALYZE and VACUUM. Neither changes a row, so after a lost response they are simply sent again."""

from typing import Final

import psycopg

from adapters.database.postgresql.maintenance.server import Server, value_of
from adapters.database.postgresql.maintenance.tables import (
    Table,
    claim_table,
    claim_table_in_transaction,
    find_approved_table,
    find_table,
    require_owned,
)
from adapters.database.postgresql.maintenance.tools import OneTable
from remit import Call, Change, ChangeAction, ChangeList, ErrorCode, Preview, Rejected, Result, format_size

_Call = Call[OneTable, Server]
_ANALYZE_S: Final = 600.0
_VACUUM_S: Final = 3_600.0
_MARGIN_S: Final = 30.0
_UNHARMED: Final = "No row changes, and reads and writes go on. Queries may get other plans."


async def analyze_preview(call: _Call) -> Preview:
    """Name the table."""
    return _preview(await _table(call), "ANALYZE renews its statistics.", _ANALYZE_S)


async def analyze_apply(call: _Call) -> Result:
    """Have the owner's function analyze it."""
    server = call.client
    async with server.transaction(call.timeout_s - _MARGIN_S, writes=True) as connection:
        table = await find_approved_table(connection, server.settings, call.args.table, call.approved)
        await claim_table_in_transaction(connection, table.oid)
        await value_of(connection, f"SELECT {server.function('remit_analyze')}($1::int8::oid)", table.oid)
    return Result(str(table.oid))


async def vacuum_preview(call: _Call) -> Preview:
    """Name the table. Raises Rejected if the login may not vacuum it."""
    table = await _table(call)
    require_owned(table, call.client.settings)
    return _preview(table, "VACUUM frees the space of its dead rows for reuse, and renews its statistics.", _VACUUM_S)


async def vacuum_apply(call: _Call) -> Result:
    """Vacuum it without cutting the file's end, which would need an exclusive lock."""
    server = call.client
    skipped = []

    def note(notice: psycopg.errors.Diagnostic) -> None:
        if notice.source_function in ("vacuum_is_relation_owner", "vacuum_is_permitted_for_relation"):
            skipped.append(notice.source_function)

    async with server.session(call.timeout_s - _MARGIN_S, writes=True) as connection:
        table = await find_approved_table(connection, server.settings, call.args.table, call.approved)
        require_owned(table, server.settings)
        await claim_table(connection, table.oid)
        connection.add_notice_handler(note)
        await connection.execute(f"VACUUM (ANALYZE, TRUNCATE false) {table.sql}".encode())
    if skipped:  # without the right, VACUUM only warns
        raise Rejected(ErrorCode.PERMISSION_DENIED, f"PostgreSQL skipped a part of {table.label} with another owner.")
    return Result(str(table.oid))


async def _repeat(call: _Call) -> None:
    """Nothing records that it ran."""


analyze_lookup: Final = _repeat
vacuum_lookup: Final = _repeat


async def _table(call: _Call) -> Table:
    async with call.client.transaction() as connection:
        return await find_table(connection, call.client.settings, call.args.table)


def _preview(table: Table, effect: str, timeout_s: float) -> Preview:
    context = {"rows": f"about {table.rows:,}", "size": f"about {format_size(table.size)}"} if table.size else {}
    change = Change(kind="table", name=table.label, action=ChangeAction.CHANGE, context=context)
    changes = ChangeList((change,), notes=(effect, _UNHARMED))
    return Preview(changes, state=table.oid, facts={"table": table.label}, timeout_s=timeout_s)
