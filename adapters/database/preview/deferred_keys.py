"""Judges deferred foreign keys as the commit will: by the rows that a call's last statement leaves."""

from collections.abc import Coroutine, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal, InvalidOperation
from typing import Any, Final

from adapters.database.connection.rounds import together
from adapters.database.preview.trigger_adjustments import settable_columns
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import RowChange, Unknown, by_table, known, pick
from adapters.database.rows.display import shown_values
from adapters.database.rows.source import RowSource
from remit import ErrorCode, Rejected

_Values = tuple[str, ...]
_SAME_CALL: Final = "The foreign key is checked after the last statement, so any statement of this call can fix that."
_UNLESS_FIXED: Final = "The call will be rolled back, unless a trigger or a value that is not known yet fixes that."


@dataclass(frozen=True)
class _Reference:
    """Values of a deferred key that the call has put into child rows, or else has taken from parent rows."""

    key: ForeignKey
    parent: Table
    child: Table
    values: Sequence[_Values]
    is_new: bool


async def judge_deferred_keys(
    source: RowSource, changes: Sequence[RowChange], *, advice: str = _SAME_CALL
) -> list[str]:
    """Raises Rejected if a row will lack its parent, and returns warnings if it may. The overlay has the changes."""
    warnings = []
    references = await together(source.session, _references(source, changes))
    dangling = await together(source.session, [_dangling(source, each) for each in references])
    for reference, values in zip(references, dangling, strict=True):
        if values is None:
            continue
        problem = _problem(source, reference, values)
        if _is_certain(source, reference, values):
            raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, f"{problem} {advice}".strip())
        warnings.append(f"{problem} {_UNLESS_FIXED}")
    return warnings


def _references(source: RowSource, changes: Sequence[RowChange]) -> Iterator[Coroutine[Any, Any, _Reference]]:
    async def removed(key: ForeignKey, parent: Table, values: list[_Values]) -> _Reference:
        return _Reference(key, parent, await source.table(key.child), values, is_new=False)

    async def added(key: ForeignKey, child: Table, values: list[_Values]) -> _Reference:
        return _Reference(key, await source.table(key.parent), child, values, is_new=True)

    for table, group in by_table(changes).items():
        for key in (each for each in table.referenced_by if each.is_deferred):
            if values := list(_removed_values(source, table, key, group)):
                yield removed(key, table, values)
        for key in (each for each in table.references if each.is_deferred):
            if values := list(_added_values(key, group)):
                yield added(key, table, values)


def _removed_values(source: RowSource, parent: Table, key: ForeignKey, group: Sequence[RowChange]) -> Iterator[_Values]:
    """Only NO ACTION waits for the commit. The other rules act during the statement."""
    if not set(key.parent_columns) <= set(source.columns(parent)):
        return
    for change in group:
        rule = key.on_delete if change.after is None else key.on_update
        is_removed = change.before is not None and rule == "no action" and change.alters(key.parent_columns)
        if is_removed and (values := known(pick(change.before or {}, key.parent_columns))):
            yield values


def _added_values(key: ForeignKey, group: Sequence[RowChange]) -> Iterator[_Values]:
    for change in group:
        is_added = change.after is not None and set(key.columns) <= set(change.after) and change.alters(key.columns)
        if is_added and (values := known(pick(change.row, key.columns))):
            yield values


async def _dangling(source: RowSource, reference: _Reference) -> _Values | None:
    """Return values that a child row has in the end, and no parent row."""
    key, parent, child = reference.key, reference.parent, reference.child
    if not (set(key.columns) <= set(source.columns(child)) and set(key.parent_columns) <= set(source.columns(parent))):
        return None
    if reference.is_new and parent.has_row_security:  # the parent may be hidden
        return None
    table, names = (child, key.columns) if reference.is_new else (parent, key.parent_columns)
    types = [table.columns[name] for name in names]
    comparison = parent.referred_as(key)
    parents = await source.matching(
        parent, key.parent_columns, reference.values, types=types, is_only=True, comparison=comparison
    )
    present = {match.values for match in parents}
    missing = [values for values in reference.values if values not in present]
    children = await source.matching(
        child, key.columns, missing, types=types, is_only=True, limit=1, comparison=comparison
    )
    return children[0].values if children else None


def _problem(source: RowSource, reference: _Reference, values: _Values) -> str:
    key, parent, child = reference.key, reference.parent, reference.child
    if reference.is_new:
        shown = shown_values(source.dialect, child, key.columns, values)
        return f"A row of {child.label} would have {shown}, which does not exist in {parent.label}."
    shown = shown_values(source.dialect, parent, key.parent_columns, values)
    return (
        f"Rows of {child.label} would still refer through ({', '.join(key.columns)}) to the row of {parent.label} "
        f"with {shown}, which would no longer exist."
    )


def _is_certain(source: RowSource, reference: _Reference, values: _Values) -> bool:
    key = reference.key
    for table, columns in ((reference.parent, key.parent_columns), (reference.child, key.columns)):
        if source.overlay.is_disturbed(table) or _may_be_adjusted(source, table, columns):
            return False
    return not _may_gain_parent(source, reference, values)


def _may_be_adjusted(source: RowSource, table: Table, columns: Sequence[str]) -> bool:
    """Whether a trigger may have stored other values in these columns than the overlay has."""
    fired = (trigger for trigger, own in source.overlay.triggers.items() if own.root == table.root)
    return bool(source.overlay.rows[table.root]) and any(
        not settable_columns(source.dialect, table, trigger, action).isdisjoint(columns)
        for trigger in fired
        for action in ("insert", "update")
        if action in trigger.actions
    )


def _may_gain_parent(source: RowSource, reference: _Reference, values: _Values) -> bool:
    """Whether a new or changed parent row has a key that is unknown, or that the database may take as equal."""
    key, parent = reference.key, reference.parent
    table, names = (reference.child, key.columns) if reference.is_new else (parent, key.parent_columns)
    wanted = [_loosely(source, table, name, value) for name, value in zip(names, values, strict=True)]
    return any(
        all(
            isinstance(value := row[name], Unknown)
            or (value is not None and _loosely(source, parent, name, value) == expected)
            for name, expected in zip(key.parent_columns, wanted, strict=True)
        )
        for row in source.overlay.rows[parent.root].values()
    )


def _loosely(source: RowSource, table: Table, name: str, value: str) -> str | Decimal:
    """Return a value without the differences that a collation or a conversion may ignore."""
    text = str(source.dialect.show(value, table.columns[name])).casefold().rstrip()
    with suppress(InvalidOperation):
        if (number := Decimal(text)).is_finite():
            return number
    return text
