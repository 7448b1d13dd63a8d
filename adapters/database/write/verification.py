"""Compares a statement's rows with the approved ones, before and after it runs."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from adapters.database.preview.inserts import derive
from adapters.database.preview.prediction import (
    Effect,
    Mode,
    count_rows,
    counted,
)
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.changes import (
    Row,
    RowChange,
    Unknown,
    by_table,
    known,
    pick,
)
from adapters.database.rows.display import row_name
from adapters.database.rows.source import RowSource, StoredRows
from remit import ErrorCode, Rejected

CHANGED: Final = ErrorCode.CURRENT_VALUE_CHANGED
_ABSENT: Final = Unknown("absent")
NOT_APPROVED: Final = "The rows are no longer the approved ones. Nothing was written."


async def lock_counted(source: RowSource, effect: Effect) -> None:
    """Lock rows that are too many to list, and require their digest and their cascades to be the approved ones."""
    actual = await count_rows(await derive(replace(source, sees_hidden=False), effect.screened), effect.rows)
    if (actual.digest, actual.counts) != (effect.digest, effect.counts):
        raise Rejected(CHANGED, NOT_APPROVED)


def require_approved(effect: Effect, actual: Effect) -> list[RowChange]:
    """Return the existing rows that a statement reaches now. Raises Rejected unless they are the approved ones."""
    reached = [change for change in actual.changes if change.before is not None]
    approved = [change for change in effect.changes if change.before is not None]
    if len(reached) == len(approved) and all(map(_is_same_change, approved, reached)):
        return reached
    if len(reached) != len(approved) or unmatched(list(map(_identity, approved)), list(map(_identity, reached))):
        hint = " If a trigger of an earlier statement changes them, propose the statements separately."
        raise Rejected(CHANGED, NOT_APPROVED + (hint if effect.triggers else ""))
    return reached


def _is_same_change(approved: RowChange, actual: RowChange) -> bool:
    """A quick test that is stricter than a comparison of `_identity`."""
    if (approved.table, approved.action, approved.written) != (actual.table, actual.action, actual.written):
        return False
    return _has_values(actual.before or {}, approved.before or {}) and _has_values(actual.row, approved.row)


def _identity(change: RowChange) -> Row:
    table = change.table
    before = change.before or {}
    old = {f"old {name}": before[name] for name in table.visible_key or table.visible}
    new = {f"new {name}": change.row[name] for name in change.written}
    return {"table": table.root, "action": change.action, **old, **new}


def require_returned(
    source: RowSource, effect: Effect, expected: Sequence[RowChange], returned: Sequence[Row], key: Sequence[str]
) -> list[Row]:
    """Require the statement's own rows to be the expected ones, and return those that it inserted."""
    patterns = []
    for change in expected:
        names = (*key, *change.written) if key or change.after else change.table.visible
        patterns.append(
            {name: change.row[name] for name in names if name in change.row and name not in effect.adjusted}
        )
    if missing := unmatched(patterns, returned):
        differing = [name for name in missing[0] if unmatched([{name: missing[0][name]}], returned)]
        shown = [name for name in differing if name in effect.table.visible]
        what = f"stored another value in {effect.table.label}.{shown[0]}" if shown else "changed other rows"
        raise other_outcome(effect.triggers, what)
    existing = {pick(change.row, key) for change in expected if change.before is not None}
    return [row for row in returned if effect.action == "insert" and not (key and pick(row, key) in existing)]


async def read_back(source: RowSource, effect: Effect, locked: Sequence[RowChange]) -> list[RowChange]:
    """Return the changes with the values that are now stored. A trigger can skip or alter a cascade too."""
    return require_stored(source, effect, locked, await stored_rows(source, effect, locked))


async def stored_rows(source: RowSource, effect: Effect, locked: Sequence[RowChange]) -> StoredRows:
    """Read the rows that `require_stored` compares."""
    is_deletion = effect.action == "delete"
    return await source.current(
        each for each in _keyed(source, locked) if not (is_deletion and each.table.is_inherited)
    )


def _keyed(source: RowSource, changes: Sequence[RowChange]) -> list[RowChange]:
    return [change for change in changes if known(pick(change.row, source.key(change.table)))]


def require_stored(
    source: RowSource, effect: Effect, locked: Sequence[RowChange], stored: StoredRows
) -> list[RowChange]:
    """Return the changes with their stored values. Raises Rejected unless those are the approved ones."""
    done = []
    for table, changes in by_table(_keyed(source, locked)).items():
        key = source.key(table)
        for change in changes:
            row = stored[table].get(pick(change.row, key))
            assigned = effect.bound_values(change, row) if row else {}
            is_expected = row is None if change.after is None else row is not None and _has_values(row, assigned)
            if not is_expected and not table.is_inherited:
                name = row_name(source.dialect, table, change.row)
                raise other_outcome(effect.triggers, f"did not {change.action} {name} as approved")
            done.append(change if row == change.after else change.with_rows(change.before, row))
    return done


def _has_values(row: Row, pattern: Row) -> bool:
    if pattern.items() <= row.items():
        return True
    return all(row.get(name, _ABSENT) == value or isinstance(value, Unknown) for name, value in pattern.items())


def unmatched(patterns: Sequence[Row], rows: Sequence[Row]) -> list[Row]:
    """Pair each pattern with a row that has its known values, and return the patterns that are left."""
    if len(patterns) == len(rows) and all(map(_has_values, rows, patterns)):  # the usual case: both have one order
        return []
    groups: defaultdict[tuple[str, ...], list[Row]] = defaultdict(list)
    for pattern in patterns:
        values = {name: value for name, value in pattern.items() if not isinstance(value, Unknown)}
        groups[tuple(sorted(values))].append(values)
    left: list[Row] = []
    for names in sorted(groups, key=len, reverse=True):
        wanted = Counter(pick(pattern, names) for pattern in groups[names])
        unpaired = []
        for row in rows:
            found = tuple(row.get(name, _ABSENT) for name in names)
            if wanted[found] > 0:
                wanted[found] -= 1
            else:
                unpaired.append(row)
        rows = unpaired
        left += [dict(zip(names, each, strict=True)) for each in wanted.elements()]
    return left


def require_count(effect: Effect, count: int) -> None:
    """Require the statement to have changed the approved number of rows."""
    if count != effect.rows:
        what = f"changed {counted(count)} of {effect.table.label} instead of {effect.rows}"
        if effect.screened.statement.conflict and effect.mode is Mode.LISTED and count < effect.rows:
            what += ", as it does if a row that was shown as new exists already"
        raise other_outcome(effect.triggers, what)


def other_outcome(triggers: Mapping[Trigger, Table], what: str) -> Rejected:
    """Return the refusal of a write in which the database did `what`."""
    names = ", ".join(sorted({f"{trigger.kind} {trigger.name}" for trigger in triggers}))
    cause = f" The cause may be one of these: {names}." if names else ""
    return Rejected(ErrorCode.OUTCOME_DIFFERS, f"The database {what}, so the transaction was rolled back.{cause}")
