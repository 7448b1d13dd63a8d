"""Lists the keys that the database gave to inserted rows, so that the history finds those rows."""

import json
import re
from collections.abc import Sequence
from typing import Any, Final

from adapters.database.preview.forecast import Forecast
from adapters.database.rows.changes import RowChange, by_table
from adapters.database.rows.display import row_key

_BYTES_MAX: Final = 8_000
_FIELD_BYTES_MAX: Final = 12_000
"""With the names of the tables. A whole result may have 16 KiB."""
_WHOLE_NUMBER: Final = re.compile(r"[1-9][0-9]{0,14}")


def result_data(found: Forecast, written: Sequence[RowChange]) -> dict[str, Any]:
    """Return the result's field for the keys that the preview did not have. Those that do not fit are counted."""
    predicted = [change for effect in found.effects for change in effect.changes if change.before is None]
    known = {row_key(found.dialect, change.table, change.row) for change in predicted}
    inserted = by_table(change for change in written if change.before is None and change.table.visible_key)
    tables = {}
    for table, changes in inserted.items():
        names = [row_key(found.dialect, table, change.row) for change in changes]
        if keys := [name.removeprefix(f"{table.label} ") for name in names if name not in known]:
            room = _BYTES_MAX // len(inserted) - len(json.dumps(table.label))
            tables[table.label] = _packed(keys, room)
    if not tables or len(json.dumps(tables)) > _FIELD_BYTES_MAX:
        return {}
    return {"remit_new_keys": tables}


def _packed(keys: Sequence[str], room: int) -> dict[str, Any]:
    """Store consecutive numbers as their first and last."""
    runs: list[list[int]] = []
    for number in sorted(int(key) for key in keys if _WHOLE_NUMBER.fullmatch(key)):
        if runs and runs[-1][1] == number - 1:
            runs[-1][1] = number
        else:
            runs.append([number, number])
    entries: list[str | list[int]] = [*runs, *(key for key in keys if not _WHOLE_NUMBER.fullmatch(key))]
    kept = []
    more = len(keys)
    for entry in entries:
        room -= len(json.dumps(entry)) + len(", ")
        if room < 0:
            break
        kept.append(entry)
        more -= 1 if isinstance(entry, str) else entry[1] - entry[0] + 1
    return {"keys": kept, "more": more}
