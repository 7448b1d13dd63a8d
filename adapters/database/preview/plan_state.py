"""Lets a plan's approval cover a row whose timestamp an earlier call sets, which no preview can know."""

import re
from collections import defaultdict
from collections.abc import Hashable
from dataclasses import dataclass, replace
from typing import Final

from adapters.database.preview.forecast import Forecast
from adapters.database.preview.prediction import Effect, Mode, SetDigest, compared_columns, digest_of
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Overlay, RowChange, Unknown, by_table, pick
from remit import Preview

_REST: Final = "rest"
_TIME: Final = re.compile(r"^(date|time)|(_at|_on|date|time|stamp)$", re.IGNORECASE)
"""Matches a type and a name. SQLite has no type for times."""
_MAY_ASK_AGAIN: Final = (
    "Earlier calls of the plan affect these rows in ways that are known only at their write. "
    "If the rows then differ from this page, the plan pauses and asks again."
)


@dataclass
class _Column:
    """The old values of one column in one statement's rows. It is left out only if the page shows none of them."""

    digest: SetDigest
    known: int = 0
    unknown: int = 0


def for_plans(shown: Preview, found: Forecast, earlier: Overlay) -> Preview:
    """Add the state in parts. In a plan, leave out those that the earlier calls decide, and say what may pause it."""
    columns: defaultdict[str, _Column] = defaultdict(lambda: _Column(SetDigest()))
    effects = [_set_times_aside(effect, index, columns) for index, effect in enumerate(found.effects)]
    parts = {name: f"{each.digest.value:x}" for name, each in columns.items() if each.known}
    parts[_REST] = replace(found, effects=effects).signed_state
    if not shown.is_provisional:
        return replace(shown, state_parts=parts if columns else None)
    is_mixed = any(each.known and each.unknown for each in columns.values())
    if is_mixed or any(_is_uncertain(effect, earlier) for effect in effects):
        shown = replace(shown, changes=replace(shown.changes, notes=(*shown.changes.notes, _MAY_ASK_AGAIN)))
    return shown if all(each.known for each in columns.values()) else replace(shown, state=parts)


def _set_times_aside(effect: Effect, index: int, columns: defaultdict[str, _Column]) -> Effect:
    """Return the effect without the old values of its timestamps, and add those to `columns`."""
    if effect.mode is not Mode.LISTED:
        return effect
    changes: list[RowChange] = []
    for table, group in by_table(effect.changes).items():
        times = _time_columns(table)
        examples = {(change.action, change.written): change for change in group}
        if all(times.isdisjoint(compared_columns(change)) for change in examples.values()):
            changes += group
            continue
        for change in group:
            names = [name for name in compared_columns(change) if name in times]
            for name in names:
                _add(columns[f"{index} {table.root}.{name}"], change, name)
            changes.append(
                replace(change, before={**(change.before or {}), **dict.fromkeys(names)}) if names else change
            )
    return replace(effect, changes=changes, digest=digest_of(changes)) if columns else effect


def _add(column: _Column, change: RowChange, name: str) -> None:
    assert change.before is not None
    cell: Hashable = (pick(change.before, change.table.visible_key), change.before[name])
    column.digest.add(cell)
    is_unknown = isinstance(change.before[name], Unknown)
    column.unknown += is_unknown
    column.known += not is_unknown


def _time_columns(table: Table) -> set[str]:
    if not table.visible_key:
        return set()
    stamped = table.stamped(table.triggers)
    return {
        name
        for name, column in table.columns.items()
        if name not in table.key and (name in stamped or _TIME.search(f"{column.base} {name}"))
    }


def _is_uncertain(effect: Effect, earlier: Overlay) -> bool:
    """Whether the real rows may differ from the predicted ones in more than their timestamps."""
    if any(map(earlier.is_disturbed, {effect.table, *by_table(effect.changes)})):
        return True
    compared = (pick(change.before or {}, compared_columns(change)) for change in effect.changes)
    return any(isinstance(value, Unknown) for values in compared for value in values)
