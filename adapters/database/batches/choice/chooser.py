"""Evaluates an approved statement once. One query reads everything, so that it sees one snapshot."""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice import storage
from adapters.database.batches.choice.checksums import FamilyChecksums
from adapters.database.batches.choice.retest import Retest
from adapters.database.batches.choice.storage import Portion, Spool
from adapters.database.batches.choice.trees import HEIGHT_MAX, equal, heights, too_deep, tree_keys
from adapters.database.batches.target import Target, not_in_batches
from remit import ErrorCode, Rejected

_NUMBERS_PER_RESULT: Final = 2_000
_DIGEST_BYTES: Final = 8
_CHARS_PER_VALUE: Final = 4


def row_digest(values: Iterable[Any]) -> str:
    """Return the digest of the values that the driver has returned for `Retest.compared`."""
    return hashlib.blake2b(ascii(tuple(values)).encode(), digest_size=_DIGEST_BYTES).hexdigest()


class Chooser:
    """Writes the rows of a statement to a spool, in the order of their batches."""

    def __init__(self, target: Target, retest: Retest, spool: Spool, rows_max: int) -> None:
        self._target = target
        self._batcher = Batcher.of(target.source.dialect.kind)(target)
        self._retest = retest
        self._spool = spool
        self._rows_max = rows_max
        self._stored = [target.table.columns[name] for name in retest.stored]
        self._portion = Portion()
        self._portion_rows = 0
        self._portion_chars = 0
        self._height = 0
        self._previous_key: object = None
        self._previous_values: list[str | None] = []

    async def choose(self) -> None:
        """Raises Rejected, also if there are more than `rows_max`."""
        target = self._target
        retest = self._retest
        batcher = self._batcher
        if target.action == "insert":
            await target.derived.read(target.derived.select_items(await self._value_items()), self._add_new_row)
        elif target.action == "delete":
            is_numbered = batcher.has_integer_key and not tree_keys(target)
            add = self._add_numbered_family if is_numbered else self._add_family
            await target.derived.read(await self._families_query(), add)
        elif retest.stored or not batcher.has_integer_key:
            await target.derived.read(await self._rows_query(), self._add_row)
        elif retest.compared:
            await target.derived.read(await self._rows_query(), self._add_numbered_row)
        else:
            await target.derived.read(self._numbers_query(batcher), self._add_numbers)
        self._end_portion()

    def _numbers_query(self, batcher: Batcher) -> str:
        """Fetching each key by itself would take longer than the plain statement."""
        group = f"remit_0 {batcher.integer_division} {_NUMBERS_PER_RESULT}"
        keys = self._target.derivation.select(self._target.table.key)
        listed = batcher.comma_separated.format("remit_0")
        return f"SELECT {listed} FROM ({keys}) AS remit_rows GROUP BY {group} ORDER BY {group}"

    async def _value_items(self) -> list[str]:
        derivation = self._target.derived
        expressions = {cell.column.name: cell.sql for cell in await derivation.cells()}
        return [item for column in self._stored for item in derivation.items(column, expressions[column.name])]

    async def _rows_query(self) -> str:
        """Return a query of each row's key, new values and compared values."""
        target = self._target
        table = target.table
        items: list[str] = []

        def selected(expressions: Iterable[str]) -> list[str]:
            start = len(items)
            items.extend(expressions)
            return [f"remit_rows.remit_{index}" for index in range(start, len(items))]

        order = selected(map(target.column, table.key))
        results = list(map(target.source.dialect.read, order, (table.columns[name] for name in table.key)))
        results += selected(await self._value_items())
        results += selected(target.source.select_list(table, self._retest.compared, target.derivation.alias))
        return _ordered(results, f"({target.derived.select_items(items)}) AS remit_rows", order)

    async def _families_query(self) -> str:
        """Return a query of each row's key, checksums and height."""
        target = self._target
        table = target.table
        checksums = await FamilyChecksums.of(self._batcher, self._retest.family)
        rows = f"({checksums.query(target.derived.select_items, with_columns=True)}) AS remit_rows"
        order = [f"remit_rows.remit_{index}" for index in range(len(table.key))]
        results = [*map(target.source.dialect.read, order, (table.columns[name] for name in table.key))]
        results += ["remit_sums", "remit_columns"]
        if tree_keys(target):
            is_same_row = equal(order, (f"remit_heights.remit_{index}" for index in range(len(order))))
            rows += f" JOIN ({heights(target)}) AS remit_heights ON {is_same_row}"
            results.append("remit_height")
            order = ["remit_height", *order]
        return _ordered(results, rows, order)

    def _add_numbered_family(self, result: Sequence[Any]) -> None:
        self._portion.numbers.append(int(result[0]))
        self._add_checksums(result[1], result[2])

    def _add_family(self, result: Sequence[Any]) -> None:
        fields = iter(result)
        key = self._key(fields)
        checksums = next(fields)
        columns = next(fields)
        self._reach_height(int(next(fields, 0)))
        self._portion.keys.append(key)
        self._add_checksums(checksums, columns, key)

    def _add_checksums(self, listed: str | bytes, columns: str | bytes, key: Sequence[str] = ()) -> None:
        self._portion.checksums.append(listed if isinstance(listed, str) else listed.decode())
        self._portion.columns.append(columns if isinstance(columns, str) else columns.decode())
        self._portion_chars += len(listed) + len(columns)
        self._count(1, key)

    def _key(self, fields: Iterator[Any]) -> list[str]:
        target = self._target
        decoded = map(target.source.dialect.decode, islice(fields, len(target.table.key)))
        key = [value for value in decoded if value is not None]
        if len(key) < len(target.table.key):
            raise not_in_batches(f"Some rows of {target.table.label} have NULL in their key.")
        return key

    def _add_numbers(self, result: Sequence[Any]) -> None:
        listed = self._target.source.dialect.decode(result[0]) if isinstance(result[0], bytes) else result[0]
        numbers = sorted(set(map(int, str(listed).split(","))))  # a join can match a row twice
        while numbers:
            fitting = numbers[: storage.PORTION_ROWS - self._portion_rows]
            del numbers[: len(fitting)]
            self._portion.numbers += fitting
            self._count(len(fitting))

    def _add_new_row(self, result: Sequence[Any]) -> None:
        values = self._target.stored_values(self._stored, iter(result))
        self._portion.values.append(values)
        self._count(1, values)

    def _add_numbered_row(self, result: Sequence[Any]) -> None:
        if result[0] != self._previous_key:  # a join can match a row twice
            self._previous_key = result[0]
            self._portion.numbers.append(int(result[0]))
            self._portion.digests.append(row_digest(result[1:]))
            self._count(1)

    def _add_row(self, result: Sequence[Any]) -> None:
        target = self._target
        retest = self._retest
        fields = iter(result)
        key = self._key(fields)
        values = target.stored_values(self._stored, fields)
        if self._is_repeated(key, values):
            return
        compared = list(islice(fields, len(retest.compared)))
        self._portion.keys.append(key)
        if values:
            self._portion.values.append(values)
        if compared:
            self._portion.digests.append(row_digest(compared))
        self._count(1, [*key, *values])

    def _is_repeated(self, key: list[str], values: list[str | None]) -> bool:
        """Whether a join has matched the previous row again. Raises Rejected if it gives that other values."""
        is_repeated = key == self._previous_key
        if is_repeated and values != self._previous_values:
            label = self._target.table.label
            raise Rejected(ErrorCode.AMBIGUOUS_UPDATE, f"The join matches some rows of {label} more than once.")
        self._previous_key = key
        self._previous_values = values
        return is_repeated

    def _reach_height(self, height: int) -> None:
        """A batch stays within one portion, so it never has both a row and that row's parent."""
        if height >= HEIGHT_MAX:
            raise too_deep(self._target)
        if height != self._height:
            self._end_portion()
            self._height = height

    def _count(self, rows: int, values: Sequence[str | None] = ()) -> None:
        self._portion_rows += rows
        if values:
            self._portion_chars += sum(map(len, filter(None, values))) + _CHARS_PER_VALUE * len(values)
        if self._portion_rows >= storage.PORTION_ROWS or self._portion_chars >= storage.PORTION_CHARS:
            self._end_portion()

    def _end_portion(self) -> None:
        self._spool.add(self._portion)
        self._portion = Portion()
        self._portion_rows = 0
        self._portion_chars = 0
        if self._spool.rows > self._rows_max:
            raise Rejected(
                "row_limit_reached",
                f"More rows have come to match the statement than the {self._rows_max:,} approved. "
                "Count them again, and propose a change for those.",
            )


def _ordered(results: Sequence[str], rows: str, order: Sequence[str]) -> str:
    named = ", ".join(f"{sql} AS remit_result{index}" for index, sql in enumerate(results))
    return f"SELECT {named} FROM {rows} ORDER BY {', '.join(order)}"
