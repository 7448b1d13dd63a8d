"""What is left to do by hand after the undo of an agent's work, as CSV."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from starlette.responses import Response

from execution.core.calls.changes import DecimalText, field_json, is_decimal
from execution.core.plans.selection import EditedValue, StayReason
from execution.text.timestamps import format_timestamp
from execution.views.plans.work_undo import (
    REASONS,
    STILL_DIFFERENT,
    WORTH_A_CHECK,
    Difference,
    StayingChange,
    UndoneChange,
)
from server.operations.history.csv_cells import as_spreadsheet, text_cell, value_cell

_CHANGE_COLUMNS: Final = ("command_id", "written_at", "system", "title", "reason", "detail", "blocked_by")
_VALUE_COLUMNS: Final = ("object", "field", "earlier_value", "agent_value", "present_value", "oldest_value", "warning")
_NO_VALUES: Final = [""] * len(_VALUE_COLUMNS)
_AGENTS_TOO: Final = "The earlier value may be the agent's too. See oldest_value, or the older change that stays."
_HAS_REST: Final = "The earlier value may be the agent's too. Undo the rest first, and use the list of its report."


def stays_as_csv(
    stays: Sequence[StayingChange],
    caveats: Mapping[str, list[UndoneChange]] | None = None,
    differences: Sequence[Difference] = (),
    *,
    has_rest: bool = False,
) -> Response:
    """Serve a row for each value that was edited or still differs, each other change that stays, and each caveat."""
    rows = [[*_CHANGE_COLUMNS, *_VALUE_COLUMNS]]
    for stay in stays:
        rows += _rows_of(stay, stays, has_rest=has_rest)
    for difference in differences:
        rows += _rows_of_difference(difference)
    for text, changes in (caveats or {}).items():
        rows += _rows_of_caveat(text, changes)
    headers = {"Content-Disposition": 'attachment; filename="left-to-do.csv"'}
    return Response(as_spreadsheet(rows), media_type="text/csv", headers=headers)


def _change_cells(change: StayingChange | UndoneChange, reason: str, detail: str, blocked_by: str) -> list[str]:
    written_at = format_timestamp(change.written_at_ms)
    texts = (change.command_id, written_at, change.system, change.title, reason, detail, blocked_by)
    return list(map(text_cell, texts))


def _rows_of_difference(difference: Difference) -> Iterator[list[str]]:
    for each in difference.changes:
        change = _change_cells(each.change, STILL_DIFFERENT, difference.text, "")
        if not each.values:
            yield change + _NO_VALUES
        for value in each.values:
            earlier, present = (_literal_cell(field_json(side)) for side in (value.earlier, value.present))
            yield [*change, text_cell(value.name), text_cell(value.field), earlier, "", present, "", ""]


def _rows_of_caveat(text: str, changes: Sequence[UndoneChange]) -> Iterator[list[str]]:
    """Changes that have nothing of their own to add share one row."""
    for change in (each for each in changes if each.requests):
        yield _change_cells(change, WORTH_A_CHECK, f"{text}\nThe undo sent: {change.requests}", "") + _NO_VALUES
    if plain := [each for each in changes if not each.requests]:
        others = ", ".join(each.command_id for each in plain[1:])
        detail = f"{text}\nThe same holds for {others}." if others else text
        yield _change_cells(plain[0], WORTH_A_CHECK, detail, "") + _NO_VALUES


def _rows_of(stay: StayingChange, stays: Sequence[StayingChange], *, has_rest: bool) -> Iterator[list[str]]:
    change = _change_cells(stay, REASONS[stay.reason], stay.detail, stay.blocked_by)
    if not stay.values:
        yield change + _NO_VALUES
        return
    older = [each for each in stays if each.system == stay.system and each.written_at_ms < stay.written_at_ms]
    blocks_another = any(each.reason is StayReason.BLOCKED and each.blocked_by == stay.command_id for each in stays)
    for value in stay.values:
        oldest = "" if has_rest else _oldest_value(value, older)
        warning = _AGENTS_TOO if oldest or blocks_another else ""
        if has_rest:
            warning = _HAS_REST
        literals = (value.earlier, value.written, value.present, oldest if warning else value.earlier)
        yield [*change, text_cell(value.name), text_cell(value.field), *map(_literal_cell, literals), warning]


def _oldest_value(value: EditedValue, older: Sequence[StayingChange]) -> str:
    """Return what the first of these changes found in the same field, or an empty string."""
    for stay in sorted(older, key=lambda each: each.written_at_ms):
        for other in stay.values:
            if value.name and (other.name, other.field) == (value.name, value.field):
                return other.earlier
    return ""


def _literal_cell(literal: str) -> str:
    """Convert a value that is stored as JSON."""
    number = DecimalText(literal)
    if is_decimal(number):
        return value_cell(number)
    try:
        value = json.loads(literal)
    except ValueError:  # a long value was cut
        return text_cell(re.sub(r'\\[n"\\]', lambda escape: json.loads(f'"{escape[0]}"'), literal))
    return text_cell(literal) if isinstance(value, dict | list) else value_cell(value)
