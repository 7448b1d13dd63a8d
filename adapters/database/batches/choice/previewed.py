"""Tells which of the chosen rows are not as the preview found them, in the columns whose values the change destroys.

Nothing may be written to the database before the approval, and the journal cannot hold millions of rows. So the memo
of the preview has a `DifferenceTable` of the checksums of the matching rows.
"""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.checksums import checksum_of
from adapters.database.batches.choice.differences import DifferenceTable
from adapters.database.batches.choice.retest import Retest
from adapters.database.batches.choice.watching import Watched
from adapters.database.batches.target import Target
from adapters.database.write.verification import CHANGED
from remit import Rejected

_MEMO_COLUMNS: Final = "previewed columns"
_MEMO_ROWS: Final = "previewed rows"
_CHECKSUM_MASK: Final = 2**32 - 1
_DIFFERENCES_MIN: Final = 2_000
_DIFFERENCES_MAX: Final = 40_000
_ROWS_PER_DIFFERENCE: Final = 10
"""An edit makes two differences, so one row in twenty can be edited."""


def guarded_columns(target: Target, retest: Retest) -> list[str]:
    """Return the columns that the reader can compare for the preview. Without a key, rows cannot be told apart."""
    if not target.has_readable_key:
        return []
    table = target.table
    names = retest.family[0]["columns"] if retest.family else retest.replaced
    readable = (name for name in names if name in table.visible and not table.columns[name].is_unreviewed)
    return [name for name in readable if name not in table.key]


async def previewed_rows(target: Target, retest: Retest, rows: int) -> dict[str, str]:
    """Read the matching rows, and return the entries of the preview's memo."""
    table = target.table
    guarded = guarded_columns(target, retest)
    if not guarded:
        return {}
    columns = {name: table.columns[name].type for name in (*table.key, *guarded)}
    watched = Watched(table=[table.schema, table.name], path=[], columns=columns)
    differences = min(2 * rows, max(rows // _ROWS_PER_DIFFERENCE, _DIFFERENCES_MIN), _DIFFERENCES_MAX)
    checksums = DifferenceTable.for_differences(differences)
    await _read_checksums(target, watched, checksums.add)
    return {_MEMO_COLUMNS: json.dumps(watched), _MEMO_ROWS: checksums.pack()}


async def note_edited_rows(target: Target, retest: Retest, memo: Mapping[str, str] | None) -> None:
    """Fill in `Retest.edited`. Call it after the choice, which guards against later edits. Raises Rejected."""
    if not memo or _MEMO_ROWS not in memo:  # as in the previews up to release 0.13.0
        return
    watched: Watched = json.loads(memo[_MEMO_COLUMNS])
    checksums = DifferenceTable.unpack(memo[_MEMO_ROWS])
    await _read_checksums(target, watched, lambda checksum: checksums.add(checksum, -1))
    edited = checksums.missing_numbers()
    if edited is None:
        raise Rejected(
            CHANGED,
            f"Too many of the rows of {target.table.label} were changed after the preview. Nothing was written. "
            "Query them again, and propose the change again if it is still right.",
        )
    retest.previewed = watched
    retest.edited = sorted(edited)


async def row_checksum(target: Target, watched: Watched) -> str:
    """Return the expression for the checksum of a row inside the statement. Raises Rejected after a migration."""
    batcher = Batcher.of(target.source.dialect.kind)(target)
    await batcher.prepare_checksums()
    return f"({checksum_of(batcher, target.table, watched, target.derivation.alias)} & {_CHECKSUM_MASK})"


async def _read_checksums(target: Target, watched: Watched, consume: Callable[[int], None]) -> None:
    items: Sequence[str] = [await row_checksum(target, watched)]
    if target.screened.statement.joined:  # a join can match a row twice
        items = [*items, *map(target.column, target.table.key)]
        query = f"SELECT DISTINCT * FROM ({target.derived.select_items(items)}) AS remit_matches"
    else:
        query = target.derived.select_items(items)
    await target.derived.read(query, lambda result: consume(int(result[0])))
