"""Builds an index concurrently, and drops it as its undo.

The index has a piece of the write's key in its name. A build outlives its client, so it holds an advisory lock of that
name, and a lookup waits while the lock is held. Otherwise a valid index means success. A build that was stopped leaves
an invalid one, which is dropped at once, or else before the next attempt, or else by `drop_leftovers`.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import psycopg

from adapters.database.postgresql.maintenance.index_definition import OWN_NAME, Definition, covering_indexes, define
from adapters.database.postgresql.maintenance.server import Connection, Server, rows_of, value_of
from adapters.database.postgresql.maintenance.tables import claim_table
from adapters.database.postgresql.maintenance.tools import Index
from adapters.database.settings import quoted
from adapters.database.setup.migration_tools import index_advice
from remit import (
    Call,
    Change,
    ChangeAction,
    ChangeList,
    ErrorCode,
    InProgress,
    Pending,
    Preview,
    Rejected,
    Result,
    Unavailable,
    format_size,
)

_Call = Call[Index, Server]
_State = Mapping[str, Any]
_ATTEMPT_S: Final = 3_600.0
_CLEANUP_S: Final = 240.0
_BUILD_S: Final = _ATTEMPT_S - 2 * _CLEANUP_S - 60
_INDEX_LOCK: Final = 0x52454D49
_TRY_LOCK: Final = f"SELECT pg_try_advisory_lock({_INDEX_LOCK}, hashtext($1))"
_IS_LOCKED: Final = f"""
SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND classid = {_INDEX_LOCK} AND objsubid = 2
  AND objid = hashtext($1)::oid AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
"""  # noqa: S608 - only a constant is inserted
_INDEXES: Final = """
SELECT indrelid AS table, nspname AS schema, relname AS name, indisvalid AS is_valid,
  pg_get_indexdef(indexrelid) AS definition, relispartition AS is_attached
FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_namespace n ON n.oid = relnamespace
"""
_BY_NAME: Final = f"{_INDEXES} WHERE nspname = $1::name AND relname = $2::name"
_LEFTOVERS: Final = f"{_INDEXES} WHERE NOT indisvalid AND relname ~ $1 AND pg_has_role(relowner, 'USAGE')"
_TABLE_NAMES: Final = "SELECT array_agg(relname::text) FROM pg_class WHERE relkind = 'r'"
_BUILD_WARNING: Final = "The build reads the whole table, and a freeze does not stop it once it has started."
_LONG_VALUES: Final = "Afterwards PostgreSQL refuses a row whose values in these columns take over about 2,700 bytes."
_DROP_WARNING: Final = "Queries that use this index will get slower."


async def preview(call: _Call) -> Preview:
    """Show the statement. Raises Rejected if the table has such an index."""
    async with call.client.transaction() as connection:
        definition = await define(connection, call.client.settings, call.args, call.write_key)
        covering = await covering_indexes(connection, definition)
        table_names = await value_of(connection, _TABLE_NAMES)
    covering.pop(definition.name, None)  # a restore of the journal can lose the attempt that built it
    if same := [name for name, is_same in covering.items() if is_same]:
        raise Rejected("index_exists", f"{definition.table.label} already has this index, as {same[0]}.")
    table = definition.table
    notes = ["Reads and writes go on during the build. It waits for all older transactions to end."]
    notes += [f"The index {name} begins with the same columns, and may be enough." for name in covering]
    notes.append(index_advice(table_names or ()))
    change = Change(
        kind="index",
        name=definition.name,
        action=ChangeAction.CREATE,
        after={"table": table.label, "columns": ", ".join(definition.keys)},
        context={"table size": f"about {table.rows:,} rows, {format_size(table.size)}"} if table.size else {},
    )
    return Preview(
        ChangeList((change,), notes=tuple(notes)),
        state=_state(definition),
        warning=f"{_LONG_VALUES} {_BUILD_WARNING}" if definition.may_be_long else _BUILD_WARNING,
        timeout_s=_ATTEMPT_S,
    )


async def apply(call: _Call) -> Result:
    """Build the index unless it is there. Raises Rejected or Unavailable only if no part of it is left."""
    server = call.client
    state = call.approved
    async with server.session(_CLEANUP_S, writes=True) as connection:
        await _claim(connection, state)
        if await _drop_if_invalid(connection, state):
            return _result(state)
        definition = await define(connection, server.settings, call.args, call.write_key)
        if _state(definition) != state:
            raise Rejected(ErrorCode.CURRENT_VALUE_CHANGED, "The table was changed after the preview.")
        await connection.execute(f"SET statement_timeout = '{_BUILD_S:g}s'".encode())
        try:
            await connection.execute(definition.statement.encode())
            return _result(state)
        except psycopg.Error as error:
            failure = _build_failure(server, error)
            is_lost = connection.broken
            with suppress(psycopg.Error):  # the next session needs the locks, and closing frees them only later
                await connection.execute("SELECT pg_advisory_unlock_all()")
    return await _settle(server, state, failure, is_lost=is_lost)


async def lookup(call: _Call) -> Result | Pending | None:
    """Wait for a running build. An invalid index counts as none."""
    is_running, index = await _observe(call.client, call.approved)
    if is_running:
        return Pending()
    return _result(call.approved) if index and index["is_valid"] else None


async def still_shows(call: _Call) -> bool:
    """Once someone has dropped the index, the same call is a new proposal."""
    async with call.client.transaction() as connection:
        definition = await define(connection, call.client.settings, call.args, call.write_key)
        return any((await covering_indexes(connection, definition)).values())


async def undo_preview(call: _Call) -> Preview:
    """Raises Rejected if the index is gone, or is no longer the one that was built."""
    state = _built(call)
    async with call.client.transaction() as connection:
        index = await _index(connection, state)
    if index is None or index["is_attached"]:
        raise Rejected(ErrorCode.CHANGED_SINCE, f"{state['name']} has been dropped, renamed or attached to another.")
    before = {"definition": index["definition"]}
    change = Change(kind="index", name=state["name"], action=ChangeAction.DELETE, before=before)
    changes = ChangeList((change,), notes=("Reads and writes go on while it is dropped.",))
    return Preview(changes, state=before, warning=_DROP_WARNING, timeout_s=_ATTEMPT_S)


async def undo_apply(call: _Call) -> Result:
    """Drop the index. A drop that was stopped has already made it invalid, so it never counts as refused."""
    state = _built(call)
    async with call.client.session(_BUILD_S, writes=True) as connection:
        await _claim(connection, state)
        try:
            if await _index(connection, state):
                await _drop(connection, state)
        except psycopg.Error as error:
            index = await _index(connection, state)
            if index and index["is_valid"]:
                raise call.client.failure(error) from None
            raise InProgress from None
    return _result(state)


async def undo_lookup(call: _Call) -> Result | Pending | None:
    """Wait for a running drop."""
    is_running, index = await _observe(call.client, _built(call))
    if is_running:
        return Pending()
    return None if index else _result(_built(call))


async def leftover_warnings(server: Server) -> list[Rejected]:
    """Name the invalid indexes of builds that no longer run."""
    return [
        Rejected(
            "invalid_index",
            "A stopped build has left an invalid index, which slows writes. A worker drops it within six hours, or "
            f"run: DROP INDEX CONCURRENTLY {quoted(index['schema'], index['name'])};",
        )
        for index in await _leftovers(server)
    ]


async def drop_leftovers(server: Server, _days: int) -> None:
    """Drop what is left of a build whose worker and connection both died, and whose command was then stopped."""
    for index in await _leftovers(server):
        with suppress(InProgress, Unavailable):
            async with server.session(_CLEANUP_S) as connection:
                await _claim(connection, index)
                await _drop_if_invalid(connection, index)


async def _leftovers(server: Server) -> list[_State]:
    async with server.transaction() as connection:
        indexes = await rows_of(connection, _LEFTOVERS, OWN_NAME)
        return [index for index in indexes if not await value_of(connection, _IS_LOCKED, index["name"])]


async def _settle(server: Server, state: _State, failure: Rejected | Unavailable, *, is_lost: bool) -> Result:
    """Remove what a failed build has left. If that cannot be done now, the next attempt does it."""
    try:
        async with server.session(_CLEANUP_S, writes=True) as connection:
            await _claim(connection, state)
            if await _drop_if_invalid(connection, state):
                return _result(state)
    except Rejected, Unavailable:
        raise InProgress from None
    raise InProgress if is_lost else failure


def _build_failure(server: Server, error: psycopg.Error) -> Rejected | Unavailable:
    if isinstance(error, psycopg.errors.ProgramLimitExceeded):
        return Rejected(ErrorCode.INVALID_VALUE, "A row's values in these columns are too long for a B-tree.")
    return server.failure(error)


async def _claim(connection: Connection, state: _State) -> None:
    if not await value_of(connection, _TRY_LOCK, state["name"]):
        raise InProgress
    await claim_table(connection, state["table"])


async def _observe(server: Server, state: _State) -> tuple[bool, _State | None]:
    """The lock is read first, so that a build which ends in between is seen with its result."""
    async with server.transaction() as connection:
        if await value_of(connection, _IS_LOCKED, state["name"]):
            return True, None
        return False, await _index(connection, state)


async def _index(connection: Connection, state: _State) -> _State | None:
    rows = await rows_of(connection, _BY_NAME, state["schema"], state["name"])
    return rows[0] if rows else None


async def _drop_if_invalid(connection: Connection, state: _State) -> bool:
    """Return whether a valid index is there."""
    index = await _index(connection, state)
    if index is None:
        return False
    if not index["is_valid"]:
        try:
            await _drop(connection, state)
        except psycopg.errors.QueryCanceled:
            raise InProgress from None
    return bool(index["is_valid"])


async def _drop(connection: Connection, state: _State) -> None:
    await connection.execute(f"DROP INDEX CONCURRENTLY {quoted(state['schema'], state['name'])}".encode())


def _state(definition: Definition) -> _State:
    table = definition.table
    return {"table": table.oid, "schema": table.schema, "name": definition.name, "statement": definition.statement}


def _built(call: _Call) -> _State:
    assert call.original is not None
    state: _State = call.original.approved
    return state


def _result(state: _State) -> Result:
    return Result(state["name"])
