"""Finds before the approval the constraint violations that are certain. The database finds the rest at the write.

The rest includes a trigger's errors, exclusion constraints, one partition's constraints, and hidden or generated
values.
"""

from collections import Counter
from collections.abc import Collection, Coroutine, Iterable, Iterator, Sequence
from typing import Any, Final

from adapters.database.connection.rounds import together, together_by_key
from adapters.database.preview.expression_constraints import failed_check, require_unique_expression
from adapters.database.preview.trigger_adjustments import settable_columns
from adapters.database.rows.cascades import Cascade
from adapters.database.rows.catalog import Column, ForeignKey, Table, UniqueKey
from adapters.database.rows.changes import RowChange, by_table, known, pick
from adapters.database.rows.display import row_name, shown_values
from adapters.database.rows.source import RowSource
from remit import ErrorCode, Rejected

ALREADY_INVALID: Final = "The earlier rows already violate a constraint, so the database would refuse an undo:"


def _violation(message: str) -> Rejected:
    return Rejected(ErrorCode.CONSTRAINT_VIOLATED, message)


def require_no_blockers(source: RowSource, cascade: Cascade) -> None:
    """Raises Rejected if a row still refers to one that goes away. The overlay must have the statement's changes."""
    for link, parent in cascade.blockers:
        if not (link.key.is_deferred and link.rule == "no action") and not source.overlay.is_disturbed(link.child):
            raise _violation(
                f"Rows of {link.child.label} refer to {row_name(source.dialect, parent.table, parent.before or {})} "
                f"through ({', '.join(link.key.columns)}). Delete or change them in an earlier statement."
            )


async def require_valid_rows(source: RowSource, changes: Sequence[RowChange]) -> None:
    """Raises Rejected for a null, a failed CHECK, a duplicate or a missing parent. The overlay has these changes."""
    groups = by_table(change for change in changes if change.after is not None)
    await together(source.session, [test for table, group in groups.items() for test in _tests(source, table, group)])


def _tests(source: RowSource, table: Table, changes: Sequence[RowChange]) -> Iterator[Coroutine[Any, Any, None]]:
    if table.root in source.overlay.opaque:
        return
    triggers = [trigger for trigger, own in source.overlay.triggers.items() if own.root == table.root]
    certain = {name for name in table.visible if not any(trigger.may_set(name) for trigger in triggers)}
    stored = _stored_as_predicted(source, table, changes)

    async def require_allowed_values() -> None:
        if found := await failed_check(source, table, changes, stored):
            raise _violation(f"{found}.")
        _require_values(table, changes, stored if triggers else table.columns)

    yield require_allowed_values()
    if not source.overlay.is_disturbed(table):
        for unique in table.unique_keys.values():
            if set(unique.columns) <= certain:
                yield _require_unique(source, table, unique, changes)
        for index in table.expression_indexes:
            yield require_unique_expression(source, table, index, changes, stored & set(table.visible))
    for key in table.references:
        if set(key.columns) <= certain and not key.is_deferred and (values := _new_values(changes, key.columns)):
            yield _require_parents(source, table, key, values)


async def doubtful_checks(source: RowSource, changes: Sequence[RowChange]) -> list[str]:
    """Return a note for each table whose new rows fail a CHECK constraint, unless a trigger corrects them."""
    tests = []
    for table, group in by_table(change for change in changes if change.after is not None).items():
        given = {name for name, column in table.columns.items() if not column.is_generated}
        if given != _stored_as_predicted(source, table, group):
            tests.append(failed_check(source, table, group, given))
    failures = filter(None, await together(source.session, tests))
    return [f"Unless a trigger corrects it, {each}. The call would then be rolled back." for each in failures]


def _stored_as_predicted(source: RowSource, table: Table, changes: Sequence[RowChange]) -> set[str]:
    """Return the columns that nothing sets before the database tests a row's constraints."""
    names = {name for name, column in table.columns.items() if not column.is_generated}
    for action, written in {(change.action, change.written) for change in changes}:
        for trigger in table.fired_by(action, written):
            if trigger.is_instead:
                return set()
            if trigger.is_before_row:
                names -= settable_columns(source.dialect, table, trigger, action)
                names -= {name for name in names if trigger.may_set(name)}
    return names


def _require_values(table: Table, changes: Sequence[RowChange], certain: Collection[str]) -> None:
    """Raises Rejected with all of these columns that are required and would be null."""
    required = [column for name, column in table.columns.items() if column.is_required and name in certain]
    missing = [column for column in required if any(_nulls(change, column) for change in changes)]
    if not missing:
        return
    message = f"{', '.join(f'{table.label}.{column.name}' for column in missing)} must not be null."
    if any(column.is_hidden for column in missing):
        message += " A statement can set a left-out column to a constant."
    raise _violation(message)


def _nulls(change: RowChange, column: Column) -> bool:
    """Whether a change makes a column null. A preview's rows lack the left-out columns that are not assigned."""
    if column.name in change.row:
        return change.row[column.name] is None and change.alters([column.name])
    return change.before is None and not (column.default or column.is_serial or column.is_generated)


def _new_values(changes: Iterable[RowChange], columns: Sequence[str]) -> list[tuple[str, ...]]:
    found = (known(pick(change.row, columns)) for change in changes if change.alters(columns))
    return [values for values in found if values]


async def _require_unique(source: RowSource, table: Table, key: UniqueKey, changes: Sequence[RowChange]) -> None:
    values = filter(None, (key.entry(change.row) for change in changes if change.alters(key.columns)))
    matches = await source.matching(table, key.columns, values, is_only=True, comparison=key.comparison)
    for each, count in Counter(match.values for match in matches).items():
        if count > 1:
            shown = shown_values(source.dialect, table, key.columns, each)
            raise _violation(f"Two rows of {table.label} would have {shown}.")


async def _require_parents(source: RowSource, table: Table, key: ForeignKey, values: list[tuple[str, ...]]) -> None:
    parent = await source.table(key.parent)
    if source.overlay.rows[parent.root] or source.overlay.is_disturbed(parent):
        return
    if missing := await _missing_parent(source, table, key, values):
        raise _violation(missing)


async def _missing_parent(source: RowSource, table: Table, key: ForeignKey, values: list[tuple[str, ...]]) -> str:
    """Return a sentence on values that have no parent, unless a trigger has made one."""
    parent = await source.table(key.parent)
    overlay = source.overlay
    is_unsure = parent.root in overlay.opaque or parent.has_row_security
    if is_unsure or not set(key.parent_columns) <= set(parent.visible) - overlay.unknown_columns(parent.root):
        return ""
    types = [table.columns[name] for name in key.columns]
    matches = await source.matching(parent, key.parent_columns, values, types=types, comparison=parent.referred_as(key))
    found = {match.values for match in matches}
    for each in values:
        if each not in found:
            shown = shown_values(source.dialect, table, key.columns, each)
            return f"A row of {table.label} would have {shown}, which does not exist in {parent.label}."
    return ""


async def invalid_old_rows(source: RowSource, changes: Sequence[RowChange]) -> dict[Table, str]:
    """Return why the database would not take each table's old rows back. The overlay must lack these changes.

    Rows can be older than a constraint, or have been written while it was turned off.
    """
    old = (change for change in changes if change.before is not None and change.alters(change.written))
    groups = by_table(change.with_rows(change.after, change.before) for change in old)
    tests = {table: _violation_on_return(source, table, group) for table, group in groups.items()}
    return {
        table: f"{ALREADY_INVALID} {violation}"
        for table, violation in (await together_by_key(source.session, tests)).items()
        if violation
    }


async def _violation_on_return(source: RowSource, table: Table, restored: Sequence[RowChange]) -> str:
    parents = await source.tables(key.parent for key in table.references)
    tests = [failed_check(source, table, restored, table.visible)]
    for key in table.references:
        parent = parents[key.parent]
        if key.is_deferred and any(map(source.overlay.covers, (table, parent))):
            continue  # an earlier statement may have broken the reference, and its undo then repairs it
        # A row that an earlier statement has inserted may refer to one that its trigger has made.
        doubtful = source.overlay.rows[table.root] if source.overlay.is_disturbed(parent) else {}
        stored = source.overlay.removed[table.root]
        tested = (change for change in restored if change.id not in doubtful or change.id in stored)
        if set(key.columns) <= set(table.visible) and (values := _new_values(tested, key.columns)):
            tests.append(_missing_parent(source, table, key, values))
    found = next(filter(None, await together(source.session, tests)), "")
    return found and f"{found.removesuffix('.')}."
