"""Records which of a write's rows the parts of its undo have put back.

The record is a row of the marker table. It commits with each part, and is encrypted like the rows of the write.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from adapters.database.markers import Marker
from adapters.database.rows.changes import RowChange
from adapters.database.rows.dialect import Dialect
from adapters.database.side_effects.leftovers import paired
from adapters.database.side_effects.model import TableEffect
from adapters.database.side_effects.unreversed import is_reversed
from adapters.database.tools import Action
from adapters.database.undo.row_histories import Place

_SUFFIX: Final = ":parts"


def parts_marker(original: Marker) -> Marker:
    """Return the marker of the record.

    Its document has the numbers of the saved changes under `back`, by the command that reversed them. Under
    `side_effects`, it has what the write's triggers have done that still has to be compared.
    """
    return replace(original, key=original.key + _SUFFIX)


def undone_by_number(parts: Mapping[str, Any] | None) -> dict[int, str]:
    """Return the command that has reversed each change."""
    return {number: command_id for command_id, numbers in (parts or {}).get("back", {}).items() for number in numbers}


def without_rows(effects: Sequence[TableEffect], places: Collection[Place]) -> list[TableEffect]:
    """Leave out what triggers have set in these rows."""
    remaining = []
    for effect in effects:
        root = effect.table.root
        rows = [each for each in effect.rows if each.action != "update" or (root, each.id) not in places]
        remaining.append(_with_rows(effect, rows))
    return [each for each in remaining if each.counts or each.is_truncated or each.may_have_more]


def _with_rows(effect: TableEffect, rows: Sequence[RowChange]) -> TableEffect:
    """`rows` lacks some of the effect's updates."""
    return replace(effect, rows=rows, counts=effect.counts - Counter[Action]({"update": len(effect.rows) - len(rows)}))


def remaining_effects(
    dialect: Dialect, of_write: Sequence[TableEffect], of_part: Sequence[TableEffect]
) -> list[TableEffect]:
    """Return what is left of the write's side effects after those of a part of its undo."""
    remaining = []
    for write, part in paired(of_write, of_part):
        updates = {change.id: change for change in part.changes("update")}
        rows = [_remaining_change(dialect, change, updates.get(change.id)) for change in write.rows]
        effect = _with_rows(write, [each for each in rows if each.action != "update" or each.written])
        counts = effect.counts + Counter[Action]({"insert": part.counts["insert"], "delete": part.counts["delete"]})
        remaining.append(replace(effect, counts=counts))
    return remaining


def _remaining_change(dialect: Dialect, write: RowChange, part: RowChange | None) -> RowChange:
    if part is None or write.after is None:
        return write
    after = {**write.after, **{name: part.row[name] for name in part.written if name in write.after}}
    if write.before is None:
        return write.with_rows(None, after)
    gone = {name for name in write.written if name in part.written and is_reversed(dialect, write, part, name)}
    names = [name for name in write.before if name not in gone]
    return write.with_rows(
        {name: write.before[name] for name in names},
        {name: value for name, value in after.items() if name not in gone},
        tuple(name for name in write.written if name not in gone),
    )
