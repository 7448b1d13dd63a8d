"""Tells which of the chosen rows are not as the preview found them, in the columns whose values the change destroys.

Nothing may be written to the database before the approval, and the journal cannot hold millions of rows. So the memo
of the preview has a `DifferenceTable` of the checksums of the matching rows, and for a DELETE also of those that refer
to them.
"""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import json
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.checksums import FamilyChecksums, checksum_of
from adapters.database.batches.choice.differences import DifferenceTable
from adapters.database.batches.choice.retest import Retest
from adapters.database.batches.choice.watching import Watched
from adapters.database.batches.target import Target
from adapters.database.rows.catalog import Table
from adapters.database.write.verification import CHANGED
from remit import Rejected

_MEMO_COLUMNS: Final = "previewed columns"
_MEMO_FAMILY: Final = "previewed family"
_MEMO_ROWS: Final = "previewed rows"
_MEMO_GAP: Final = "previewed with a gap"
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
    return [name for name in names if _is_readable(table, name) and name not in table.key]


def _is_readable(table: Table, name: str) -> bool:
    return name in table.visible and not table.columns[name].is_unreviewed


async def guarded_family(target: Target, retest: Retest) -> list[Watched]:
    """Return the part of `Retest.family` that the reader sees as the writer does. Empty if no other table is in it."""
    if len(retest.family) < 2 or not target.has_readable_key:
        return []
    checksums = await FamilyChecksums.of(Batcher.of(target.source.dialect.kind)(target), retest.family)
    family = []
    for member in checksums.members:
        if all(link.is_visible and not link.child.is_filtered for link in member.links):
            watched = member.watched.copy()
            columns = watched["columns"].items()
            watched["columns"] = {name: kind for name, kind in columns if _is_readable(member.table, name)}
            family.append(watched)
    return family if len(family) > 1 else []


def family_numbers(key: Sequence[str], listed: str) -> Iterator[int]:
    """Yield a number for each checksum of a row's family. Equal rows, and one with two parents, get different ones."""
    occurrences: dict[str, int] = {}
    for checksum in listed.split(","):
        occurrences[checksum] = occurrences.get(checksum, -1) + 1
        yield zlib.crc32(ascii((*key, checksum, occurrences[checksum])).encode())


async def previewed_rows(
    target: Target, retest: Retest, rows: int, cascaded: int, earlier: Mapping[str, str]
) -> dict[str, str]:
    """Read the matching rows, and return the entries of the preview's memo. `cascaded` counts the other rows.

    A repeated preview keeps the checksums in the `earlier` memo, and fills in `Retest.edited`. Raises Rejected.
    """
    table = target.table
    if family := retest.previewed_family:
        memo = {_MEMO_FAMILY: json.dumps(family)}
        read = partial(_read_families, target, family)
        rows += cascaded
    elif guarded := guarded_columns(target, retest):
        columns = {name: table.columns[name].type for name in (*table.key, *guarded)}
        watched = Watched(table=[table.schema, table.name], path=[], columns=columns)
        memo = {_MEMO_COLUMNS: json.dumps(watched)}
        read = partial(_read_checksums, target, watched)
    else:
        return {}
    is_comparable = memo.items() <= earlier.items()
    if _MEMO_GAP in earlier or (_MEMO_ROWS in earlier and not is_comparable):
        memo[_MEMO_GAP] = ""
    if is_comparable:
        await note_edited_rows(target, retest, earlier)
        return {**memo, _MEMO_ROWS: earlier[_MEMO_ROWS]}
    checksums = _empty_table(rows)
    await read(checksums.add)
    return {**memo, _MEMO_ROWS: checksums.pack()}


def has_gap(memo: Mapping[str, str]) -> bool:
    """Whether a repeated preview had to start from new checksums."""
    return _MEMO_GAP in memo


def _empty_table(rows: int) -> DifferenceTable:
    differences = min(2 * rows, max(rows // _ROWS_PER_DIFFERENCE, _DIFFERENCES_MIN), _DIFFERENCES_MAX)
    return DifferenceTable.for_differences(differences)


async def note_edited_rows(target: Target, retest: Retest, memo: Mapping[str, str] | None) -> None:
    """Fill in `Retest.edited`. Call it after the choice, which guards against later edits. Raises Rejected."""
    if not memo or _MEMO_ROWS not in memo:  # as in the previews up to release 0.13.0
        return
    checksums = DifferenceTable.unpack(memo[_MEMO_ROWS])
    subtract = partial(checksums.add, times=-1)
    if _MEMO_FAMILY in memo:
        retest.previewed_family = json.loads(memo[_MEMO_FAMILY])
        await _read_families(target, retest.previewed_family, subtract)
    else:
        watched: Watched = json.loads(memo[_MEMO_COLUMNS])
        retest.previewed = watched
        await _read_checksums(target, watched, subtract)
    edited = checksums.missing_numbers()
    if edited is None:
        others = ", or of those that refer to them," if retest.previewed_family else ""
        raise Rejected(
            CHANGED,
            f"Too many of the rows of {target.table.label}{others} were changed after the preview. "
            "Nothing was written. Query them again, and propose the change again if it is still right.",
        )
    retest.edited = sorted(edited)


async def row_checksum(target: Target, watched: Watched) -> str:
    """Return the expression for the checksum of a row inside the statement. Raises Rejected after a migration."""
    batcher = Batcher.of(target.source.dialect.kind)(target)
    await batcher.prepare_checksums()
    return f"({checksum_of(batcher, target.table, watched, target.derivation.alias)} & {_CHECKSUM_MASK})"


async def _read_families(target: Target, family: Sequence[Watched], consume: Callable[[int], None]) -> None:
    dialect = target.source.dialect
    table = target.table
    checksums = await FamilyChecksums.of(Batcher.of(dialect.kind)(target), family)
    key = ", ".join(dialect.read(f"remit_{index}", table.columns[name]) for index, name in enumerate(table.key))

    def add(result: Sequence[Any]) -> None:
        *values, listed = result
        texts = [dialect.decode(each) or "" for each in values]
        for number in family_numbers(texts, listed if isinstance(listed, str) else listed.decode()):
            consume(number)

    families = checksums.query(target.derived.select_items)
    await target.derived.read(f"SELECT {key}, remit_sums FROM ({families}) AS remit_families", add)


async def _read_checksums(target: Target, watched: Watched, consume: Callable[[int], None]) -> None:
    items: Sequence[str] = [await row_checksum(target, watched)]
    if target.screened.statement.joined:  # a join can match a row twice
        items = [*items, *map(target.column, target.table.key)]
        query = f"SELECT DISTINCT * FROM ({target.derived.select_items(items)}) AS remit_matches"
    else:
        query = target.derived.select_items(items)
    await target.derived.read(query, lambda result: consume(int(result[0])))
