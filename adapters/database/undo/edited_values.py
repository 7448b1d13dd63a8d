"""Reports the earlier, written and present values of the columns that stop an undo."""

import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.rows import display
from adapters.database.rows.changes import Row, RowChange, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.masking import without_secrets
from adapters.database.undo.saved_rows import Saved
from remit import report_edit

ROWS_MAX: Final = 10


@dataclass(frozen=True)
class EditedRow:
    """`write` is the command's change to the edited columns, and `edit` is what has happened to them since."""

    write: RowChange
    edit: RowChange


def edited_row(saved: Saved, left: RowChange, present: Row, names: Sequence[str]) -> EditedRow:
    """Each version gets the row's other columns too, because a setting's name can be what makes its value a secret."""
    table = left.table
    written = {**present, **dict.fromkeys(names), **left.row}
    earlier = None
    if left.before is not None:
        earlier = dict(written)
        for step in reversed(saved.steps):
            key = pick(earlier, table.key)
            same_table = (each for each in step if each.table == table and each.after)
            own = next((each for each in same_table if pick(each.row, table.key) == key), None)
            if own is not None:
                earlier.update(own.before or {})
    shown = tuple(name for name in names if name in table.visible)
    return EditedRow(
        RowChange(table, left.id, earlier, written, shown), RowChange(table, left.id, written, present, shown)
    )


def report_edited_row(dialect: Dialect, row: EditedRow) -> None:
    """Mask the values like those of an undo's page."""
    table = row.edit.table
    write = without_secrets(dialect, row.write)
    edit = without_secrets(dialect, row.edit)
    versions = {"earlier": write.before or {}, "written": write.row, "present": edit.row}
    for name in row.edit.written:
        values = {
            when: display.shown(dialect, table, name, each.get(name), sys.maxsize) for when, each in versions.items()
        }
        report_edit(display.row_name(dialect, table, edit.row), name, **values)
