"""Reduces a change of many rows to about a screen of a terminal. It counts what it omits, and `--full` shows that."""

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from execution.core.calls.changes import Change, ChangeList
from execution.core.calls.list_summary import is_irregularity
from execution.core.calls.signed_changes import is_exception
from execution.text.plurals import plural
from server.operations.approvals.argument_layout import ArgumentBlock, has_certain_quoting

_WHOLE_LINES_MAX: Final = 48
_FIRST_ROWS: Final = 2
_FIRST_VALUES: Final = 6
_LAST_VALUES: Final = 2
_WHOLE_VALUES_MAX: Final = 40
_FIELD_NAME: Final = re.compile(r"[+-]([^\s:]+): ")
_VALUE: Final = r"(?:'(?:[^']|'')*+'|(?<![\w.])-?\d[\d.]*+\b|\b(?:null|true|false)\b)(?:::\w++)?"
_VALUES: Final = re.compile(_VALUE, re.IGNORECASE)
_NAME_OR_LIST: Final = re.compile(
    rf""""[^"]*"|`[^`]*`|{_VALUE}(?:(?:[\s,()]|\b(?:when|then|row)\b)++{_VALUE})*+""", re.IGNORECASE
)
"""A list has only literals, as in `IN`, `VALUES` and a simple `CASE`. So no condition or column is ever omitted."""


class DiffSection(NamedTuple):
    """The lines about one entry of a list of changes. `change` is None for any other lines."""

    change: Change | None
    lines: list[str]


def with_few_rows(sections: Sequence[DiffSection], listed: ChangeList) -> list[DiffSection]:
    """Keep the first rows and the last of those that change alike, and each row that stands out."""
    if sum(len(each.lines) for each in sections) <= _WHOLE_LINES_MAX:
        return list(sections)
    rows = {index: each.change for index, each in enumerate(sections) if each.change and each.change.kind == "row"}
    omitted = _ordinary_rows(sections, rows, listed)
    abridged = {_event(rows[index]) for index in omitted}
    omitted |= {index for index, row in rows.items() if row.count > 1 and _event(row) in abridged}
    counts = Counter[tuple[str, str]]()
    for index in omitted:
        counts[_event(rows[index])] += rows[index].count
    ends = {_event(row): index for index, row in rows.items()}
    kept = []
    for index, section in enumerate(sections):
        if index not in omitted:
            kept.append(section)
        if index in rows and (event := _event(rows[index])) in counts and ends[event] == index:
            action, table = event
            count = counts[event]
            kept.append(DiffSection(None, [f"… and {count:,} more {plural('row', count)} of {table} to {action}"]))
    return kept


def _ordinary_rows(sections: Sequence[DiffSection], rows: dict[int, Change], listed: ChangeList) -> set[int]:
    remarks = " ".join([*filter(is_exception, listed.summary), *filter(is_irregularity, listed.highlights)])
    alike = defaultdict(list)
    for index, row in rows.items():
        is_named = re.search(rf"{re.escape(row.key or row.name)}(?!\w)", remarks)
        if row.count == 1 and not is_named:
            fields = frozenset(found[1] for line in sections[index].lines if (found := _FIELD_NAME.match(line)))
            alike[_event(row), fields, row.caution].append(index)
    return {index for indexes in alike.values() for index in indexes[_FIRST_ROWS:-1]}


def _event(row: Change) -> tuple[str, str]:
    """Return the action and the table, whose name starts that of a row."""
    return row.action.value, row.name.partition(" ")[0].removesuffix(":")


def with_short_lists(block: ArgumentBlock) -> ArgumentBlock:
    """Omit the middle of each long list of values in a statement."""
    sql = "\n".join(block.lines)
    if not block.path.endswith(": SQL") or not has_certain_quoting(sql):
        return block
    return replace(block, lines=_NAME_OR_LIST.sub(_short_list, sql).split("\n"))


def _short_list(found: re.Match[str]) -> str:
    text = found[0]
    values = [] if text.startswith(('"', "`")) else list(_VALUES.finditer(text))
    if len(values) <= _WHOLE_VALUES_MAX:
        return text
    start = text[: values[_FIRST_VALUES - 1].end()]
    end = text[values[-_LAST_VALUES].start() :]
    return f"{start} … [{len(values) - _FIRST_VALUES - _LAST_VALUES:,} more values] … {end}"
