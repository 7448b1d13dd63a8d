"""Puts consecutive calls of a plan that differ only in short values into one table. Every value still appears."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Final

from execution.proposal import CallView
from execution.text.diffs.line_diff import common_prefix_length
from server.console.layout.change import Change

TABLE_CALLS_MIN: Final = 3
COLUMNS_MAX: Final = 3
ShownCall = tuple[CallView, Change, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class CallTable:
    """`columns` has each argument's name, and the folder with which all its values start. The rows omit that folder."""

    columns: Sequence[tuple[str, str]]
    rows: Sequence[tuple[CallView, Sequence[str]]]
    first: Change


def with_tables(calls: Sequence[ShownCall]) -> Iterator[ShownCall | CallTable]:
    """Yield the calls in their order, with each run of similar ones as a table."""
    for shape, group in groupby(calls, key=_shape):
        run = list(group)
        if shape is None or len(run) < TABLE_CALLS_MIN:
            yield from run
        else:
            yield _table(run)


def _shape(shown: ShownCall) -> tuple[object, ...] | None:
    """Return None for a call that has more to show than a row can hold."""
    call, change, note = shown
    has_more = change.parts or change.folded or note or call.warnings or call.references or call.facts
    if has_more or call.is_pivot or call.undoes or not 0 < len(change.fields) <= COLUMNS_MAX:
        return None
    return call.tool, call.site, call.undo, call.undo_note, tuple(name for name, _ in change.fields)


def _table(run: Sequence[ShownCall]) -> CallTable:
    names = [name for name, _ in run[0][1].fields]
    values = [[value for _, value in change.fields] for _, change, _ in run]
    prefixes = [_common_folder(column) for column in zip(*values, strict=True)]
    rows = [
        (call, [cell[len(prefix) : -1] if prefix else cell for cell, prefix in zip(cells, prefixes, strict=True)])
        for (call, _, _), cells in zip(run, values, strict=True)
    ]
    columns = [(name, prefix[1:]) for name, prefix in zip(names, prefixes, strict=True)]
    return CallTable(columns=columns, rows=rows, first=run[0][1])


def _common_folder(values: Sequence[str]) -> str:
    """The values are JSON, so the result starts with a quotation mark."""
    first = min(values)
    prefix = first[: common_prefix_length(list(first), list(max(values)))]
    return prefix[: prefix.rfind("/") + 1] if prefix.startswith('"') else ""
