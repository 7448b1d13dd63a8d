"""Has the database count and sum up the rows of a large change, so that Remit reads only a few of them."""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal, InvalidOperation
from typing import Any, Final

from adapters.database.batches.target import Target, not_in_batches
from adapters.database.preview.derivation import Cell
from adapters.database.review.summary import rows
from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import known
from adapters.database.rows.display import shown_safely
from adapters.database.rows.timestamps import holds_times
from remit import ErrorCode, Rejected

_NUMBER: Final = re.compile(r"(tiny|small|medium|big)?int(eger)?|numeric|decimal|real|float|double( precision)?", re.I)
_TIME: Final = re.compile(r"date|datetime|timestamp( with(out)? time zone)?|TEXT")
_KEYS_PER_END: Final = 5
_VALUE_CHARS_MAX: Final = 60
_COMPARED_TABLE_FACTOR: Final = 2
"""The table's own rows are counted up to this many times the matching ones, since that can take long."""
Figures = Mapping[str, Any]


@dataclass(frozen=True)
class Survey:
    """What the database has found.

    Attributes:
        keys: The lowest and the highest few keys that match, in order. Empty unless the reader can use them.
        figures: The aggregates of each assigned column that can be evaluated now.
    """

    rows: int
    keys: Sequence[tuple[str, ...]]
    summary: Sequence[str]
    figures: Mapping[str, Figures]


async def survey(target: Target, cells: Sequence[Cell]) -> Survey:
    """Evaluate the statement for every row. Raises Rejected, also if an expression fails for one."""
    evaluated = [cell for cell in cells if cell.sql and not cell.column.is_hidden]
    tested = _tested_columns(target)
    is_insert = target.action == "insert"
    items = ["1"]
    wanted: list[dict[str, str]] = [{"rows": "count(*)"}]
    for cell in evaluated:
        wanted.append(_aggregates(target, cell.column, *(f"remit_{len(items) + each}" for each in range(2))))
        old = target.source.dialect.literal(None, cell.column) if is_insert else target.column(cell.column.name)
        items += [old, target.source.dialect.assigned(cell.sql, cell.column)]
    for column in tested:
        read = target.source.dialect.read
        wanted.append({end: read(f"{end}(remit_{len(items)})", column) for end in ("min", "max")})
        items.append(target.column(column.name))
    totals, *figures = await _aggregate(target, items, wanted)
    count = await _distinct_count(target, int(totals["rows"]))
    assigned = {cell.column.name: each for cell, each in zip(evaluated, figures, strict=False)}
    if is_insert:
        return Survey(count, (), [f"The statement inserts {rows(count)} into {target.table.label}."], assigned)
    summary = [await _share(target, count)]
    for cell in cells:
        summary += _assignment(target, cell.column, assigned.get(cell.column.name), count)
    for column, each in zip(tested, figures[len(evaluated) :], strict=True):
        summary += _spread(target, column, each)
    return Survey(count, await outer_keys(target), summary, assigned)


async def _aggregate(target: Target, items: Sequence[str], wanted: Sequence[Mapping[str, str]]) -> list[Figures]:
    expressions = (sql for each in wanted for sql in each.values())
    selected = ", ".join(f"{sql} AS remit_figure{index}" for index, sql in enumerate(expressions))
    query = f"SELECT {selected} FROM ({target.derived.select_items(items)}) AS remit_rows"
    results: list[Sequence[Any]] = []
    await target.derived.read(query, results.append)
    values = iter(results[0])
    return [{name: next(values) for name in each} for each in wanted]


async def _distinct_count(target: Target, matches: int) -> int:
    if not target.screened.statement.joined:
        return matches
    count = await target.derivation.count()
    if target.action == "update" and count != matches:
        raise Rejected(
            ErrorCode.AMBIGUOUS_UPDATE, f"The join matches some rows of {target.table.label} more than once."
        )
    return count


def _is_shown(target: Target, column: Column) -> bool:
    return not (column.is_hidden or column.is_unreviewed or column.name in target.table.name_columns)


def _is_number(target: Target, column: Column) -> bool:
    return _NUMBER.fullmatch(column.base) is not None and _is_shown(target, column)


def _tested_columns(target: Target) -> list[Column]:
    """Return the numbers and times in the conditions. Their ranges show a wrong cutoff."""
    names = target.screened.statement.where.names
    columns = (each for each in target.table.columns.values() if target.source.dialect.name(each.name) in names)
    others = (each for each in columns if each.name not in target.columns and _is_shown(target, each))
    return [
        each
        for each in others
        if _is_number(target, each) or (_TIME.fullmatch(each.base) and (each.base != "TEXT" or holds_times(each)))
    ]


def _aggregates(target: Target, column: Column, old: str, new: str) -> dict[str, str]:
    found = {
        "values": f"count({new})",
        "filled": _count_where(f"{old} IS NULL AND {new} IS NOT NULL"),
        "cleared": _count_where(f"{old} IS NOT NULL AND {new} IS NULL"),
    }
    if not _is_number(target, column):
        before, after = (target.source.dialect.read(each, column) for each in (old, new))
        return found | {"replaced": _count_where(f"{before} <> {after}")}
    found |= {"rises": _count_where(f"{new} > {old}"), "falls": _count_where(f"{new} < {old}")}
    for side, value in (("old", old), ("new", new)):
        found |= {f"{side} {end}": f"{end}({value})" for end in ("min", "max", "avg")}
    return found


def _count_where(condition: str) -> str:
    return f"count(CASE WHEN {condition} THEN 1 END)"


async def _share(target: Target, count: int) -> str:
    table = target.table
    limit = _COMPARED_TABLE_FACTOR * count + 1
    total = count
    if target.screened.statement.where or target.screened.statement.joined:
        total = await target.derivation.count_of(f"SELECT 1 AS one FROM {table.sql} LIMIT {limit}")
    if total == count:
        return f"The statement matches every row of {table.label}: {count:,} in all."
    if total == limit:
        return f"The statement matches {rows(count)} of {table.label}, which is less than half of the table."
    return f"The statement matches {count:,} of the {rows(total)} of {table.label}."


def _assignment(target: Target, column: Column, figures: Figures | None, count: int) -> Iterator[str]:
    if figures is None:
        yield f"{column.name} is set in every one of them."
        return
    verbs = {"rises": "rises", "falls": "falls", "replaced": "changes", "filled": "was NULL and gets a value"}
    counts = {verb: int(figures.get(name, 0)) for name, verb in (verbs | {"cleared": "becomes NULL"}).items()}
    counts["stays the same"] = count - sum(counts.values())
    yield f"{column.name} {', and '.join(f'{verb} in {rows(some)}' for verb, some in counts.items() if some)}."
    for side, when in (("old", "Now"), ("new", "Afterwards")):
        low, high, mean = (_number(figures.get(f"{side} {end}")) for end in ("min", "max", "avg"))
        if low is not None and low == high:
            yield f"{when} {column.name} is {low:f} wherever it has a value."
        elif low is not None and high is not None and mean is not None:
            yield f"{when} {column.name} is between {low:f} and {high:f}, and {mean:.2f} on average."


def _number(value: object) -> Decimal | None:
    """A numeric column of SQLite can hold any text."""
    try:
        return Decimal(str(value))
    except InvalidOperation:
        return None


def _spread(target: Target, column: Column, figures: Figures) -> Iterator[str]:
    dialect = target.source.dialect
    ends = (dialect.decode(figures[end]) for end in ("min", "max"))
    low, high = (shown_safely(dialect, target.table, column.name, each, _VALUE_CHARS_MAX) for each in ends)
    if low is not None:
        yield f"In these rows, {column.name} is {low if low == high else f'between {low} and {high}'}."


async def outer_keys(target: Target) -> list[tuple[str, ...]]:
    """Return the value of `Survey.keys`."""
    if not target.has_readable_key:
        return []
    table = target.table
    dialect = target.source.dialect
    names = [f"remit_{index}" for index in range(len(table.key))]
    matching = f"({target.derivation.select(table.key)}) AS remit_rows"
    if not all(table.columns[name].is_required or table.columns[name].is_serial for name in table.key):
        nulls = " OR ".join(f"{dialect.quoted(name)} IS NULL" for name in table.key)
        if await target.derivation.count_of(f"SELECT 1 AS one FROM {table.sql} WHERE {nulls} LIMIT 1"):
            raise not_in_batches(f"Some rows of {table.label} have NULL in their key.")
    read = map(dialect.read, names, (table.columns[name] for name in table.key))
    items = ", ".join(f"{item} AS remit_key{index}" for index, item in enumerate(read))
    ends = []
    for direction in ("ASC", "DESC"):
        order = ", ".join(f"{name} {direction}" for name in names)
        result = await target.source.session.run(
            f"SELECT {items} FROM {matching} ORDER BY {order} LIMIT {_KEYS_PER_END}"
        )
        ends.append([known(map(dialect.decode, row)) or () for row in result.rows])
    return list(dict.fromkeys([*ends[0], *reversed(ends[1])]))
