"""Masks the credentials in changed rows that go back to an agent, and refuses a write that would store the mask."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from adapters._database.rows.changes import Masked, Row, RowChange
from adapters._database.rows.dialect import Dialect
from remit import CREDENTIAL_MASK, Rejected

_MASK_WRITTEN: Final = (
    f"The write contains {CREDENTIAL_MASK}, which would replace the real value. Change only the other parts, with "
    "replace() or a JSON function, or ask the user for the value."
)


def for_agent(dialect: Dialect, change: RowChange) -> RowChange:
    """Return a copy for display, or the change itself if it has no credential."""
    old, new = (_masked_values(dialect, change, row or {}) for row in (change.before, change.after))
    if not (old or new):
        return change
    for name in old.keys() & new.keys():
        if not change.alters([name]):
            new[name] = old[name]
        elif old[name].description == new[name].description:
            new[name] = Masked(f"{new[name].description} (changed)")
    return replace(
        change, before=change.before and {**change.before, **old}, after=change.after and {**change.after, **new}
    )


def refuse_mask(sql: str) -> None:
    """Raises Rejected if a statement's text has the mask."""
    if CREDENTIAL_MASK in sql.lower():
        raise Rejected("masked_value", _MASK_WRITTEN)


def refuse_computed_mask(dialect: Dialect, changes: Iterable[RowChange]) -> None:
    """Raises Rejected if a row would gain the mask, however the statement spells it."""
    for change in changes:
        for name in change.written:
            has_mask = CREDENTIAL_MASK in _text(dialect, change, change.after or {}, name)
            if has_mask and CREDENTIAL_MASK not in _text(dialect, change, change.before or {}, name):
                raise Rejected("masked_value", _MASK_WRITTEN)


def _masked_values(dialect: Dialect, change: RowChange, row: Row) -> dict[str, Masked]:
    table = change.table
    found: dict[str, Masked] = {}
    if table.masker is None:
        return found
    for column in table.visible:
        text = _text(dialect, change, row, column)
        name = table.name_columns.get(column)
        if not text or table.columns[column].is_unreviewed:
            continue
        if name is None:
            masked = table.masker.value(text)
        elif name in row:
            names = [_text(dialect, change, side, name) for side in (change.before, change.after) if side]
            masked = table.masker.value(text, names)
        else:  # the sample of a large update has only the key and the assigned columns
            masked = CREDENTIAL_MASK
        if masked != text:
            found[column] = Masked(masked)
    return found


def _text(dialect: Dialect, change: RowChange, row: Row, name: str) -> str:
    value = row.get(name)
    return str(dialect.show(value, change.table.columns[name])) if isinstance(value, str) else ""
