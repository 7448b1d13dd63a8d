"""Finds lagging sequences, and moves them forwards.

The approval covers the value that each moves to. A sequence past it stays as it is, so a resend needs no marker.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from adapters.database.postgresql.maintenance.server import Connection, Locked, Server, rows_of, value_of
from adapters.database.postgresql.maintenance.tables import find_table
from adapters.database.postgresql.maintenance.tools import Tables
from remit import Call, Change, ChangeAction, ChangeList, ErrorCode, Pending, Preview, Rejected, Result

_Call = Call[Tables, Server]
_POSITIONS: Final = """
SELECT sequence_id AS oid, sequence_id::regclass::text AS name, highest, next_value, problem, seqincrement AS step,
  seqcycle AS cycles, seqcache > 1 AS is_cached,
  ARRAY(SELECT t::regclass || '.' || c FROM unnest(table_ids, column_names) u (t, c)) AS columns,
  least(seqmax, (SELECT min(CASE attlen WHEN 2 THEN 32767 WHEN 4 THEN 2147483647 END)
    FROM unnest(table_ids, column_names) u (t, c) JOIN pg_attribute ON attrelid = t AND attname = c)) AS last_possible
FROM {function}($1::int8[]::oid[]) JOIN pg_sequence ON seqrelid = sequence_id ORDER BY sequence_id
"""
_TRIES: Final = 4
_PAUSE_S: Final = 1.0
_WARNING: Final = "The skipped numbers are never given out. Inserts into these tables may wait a few seconds."


@dataclass(frozen=True, kw_only=True)
class Position:
    """A sequence, and the `highest` value in the columns that use it. `problem` says why those could not be read."""

    oid: int
    name: str
    columns: list[str]
    highest: int | None
    next_value: Decimal | None
    last_possible: int
    step: int
    cycles: bool
    is_cached: bool
    problem: str | None

    @property
    def is_lagging(self) -> bool:
        """Whether it can give out a number that a row has."""
        if self.highest is None or self.next_value is None:
            return False
        return self.step > 0 and self.next_value <= self.highest


async def read_positions(server: Server, connection: Connection, oids: Sequence[int] | None) -> list[Position]:
    """Return the sequences with these OIDs or of these tables, or else all, if agents can read their columns."""
    query = _POSITIONS.format(function=server.function("remit_sequences"))
    return [Position(**row) for row in await rows_of(connection, query, None if oids is None else list(oids))]


async def preview(call: _Call) -> Preview:
    """List the sequences that lag. Raises Rejected if none does, or if one cannot be moved safely."""
    positions = await _positions_of_tables(call)
    for position in positions:
        _require_movable(position)
    lagging = [position for position in positions if position.is_lagging]
    if not lagging:
        raise Rejected("not_lagging", "No sequence of these tables is behind the values in its readable ID column.")
    state = [[position.oid, str(position.highest)] for position in lagging]
    return Preview(ChangeList(tuple(map(_change, lagging))), state=state, warning=_WARNING)


async def apply(call: _Call) -> Result:
    """Move all of them in one transaction. Between two tries, the inserts that have queued behind it go on."""
    for _ in range(_TRIES - 1):
        with suppress(Locked):
            return await _move(call)
        await asyncio.sleep(_PAUSE_S)
    return await _move(call)


async def _move(call: _Call) -> Result:
    query = f"SELECT {call.client.function('remit_move_sequence')}($1::int8::oid, $2::int8)"
    async with call.client.transaction(writes=True) as connection:
        for oid, highest in call.approved:
            await value_of(connection, query, oid, int(highest))
    return Result("sequences")


async def lookup(call: _Call) -> Result | Pending | None:
    """Return the result if each is past its approved value."""
    approved = {oid: int(highest) for oid, highest in call.approved}
    async with call.client.transaction() as connection:
        positions = await read_positions(call.client, connection, list(approved))
    if any(each.problem == "locked" for each in positions):
        return Pending()
    moved = [each for each in positions if each.next_value is not None and each.next_value > approved[each.oid]]
    return Result("sequences") if len(moved) == len(approved) else None


async def still_shows(call: _Call) -> bool:
    """After another restore, the same call is a new proposal."""
    return not any(position.is_lagging for position in await _positions_of_tables(call))


async def _positions_of_tables(call: _Call) -> list[Position]:
    async with call.client.transaction() as connection:
        tables = [await find_table(connection, call.client.settings, name) for name in call.args.tables]
        return await read_positions(call.client, connection, [table.oid for table in tables])


def _require_movable(position: Position) -> None:
    if position.problem == "locked":
        raise Locked
    if position.problem:
        problem = f"The login that ran setup cannot read {position.name}, or all rows of its table."
        raise Rejected(ErrorCode.PERMISSION_DENIED, problem)
    if position.step < 0:
        reason = "it counts downwards"
    elif position.highest is None or not position.is_lagging:
        return
    elif position.cycles:
        reason = "it starts again after its last value"
    elif position.is_cached:
        reason = "open sessions have cached some of its numbers"
    elif position.highest + position.step > position.last_possible:
        reason = "no number would be left"
    elif (position.highest - (position.next_value or 0)) % position.step:
        reason = f"the highest ID is not on its steps of {position.step}"
    else:
        return
    raise Rejected("unsupported_table", f"Remit does not move {position.name}, because {reason}.")


def _change(position: Position) -> Change:
    assert position.highest is not None and position.next_value is not None
    return Change(
        kind="sequence",
        name=position.name,
        action=ChangeAction.CHANGE,
        before={"next value": int(position.next_value)},
        after={"next value": position.highest + position.step},
        context={"used by": ", ".join(position.columns), "highest stored ID": str(position.highest)},
        irreversible="Moving it back would give out IDs that rows have.",
    )
