"""Lists the columns of each row that a call reads and sets, so that changes to the same rows can take turns.

A trigger, an erased command, a change in batches and a table without a key leave no footprint, so their changes count
as someone else's edit.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from adapters.database.preview.bookkeeping import bookkeeping_columns
from adapters.database.preview.forecast import Forecast
from adapters.database.preview.inner_edits import inner_edits
from adapters.database.preview.prediction import Effect, Mode, compared_columns, signature
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, Unknown, by_table, known, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.clauses import OnConflict, Statement
from adapters.database.statement.text import Fragment
from remit import FieldUse, Footprint

_ROWS_MAX: Final = 500
"""Remit ignores a larger footprint."""
_NO_ROW: Final = "no row"
_QUERY_WORDS: Final = frozenset({"select", "table"})
_Rows = dict[str, dict[str, FieldUse]]


def footprint_of(found: Forecast) -> Footprint | None:
    """Return None if the call's rows are not all listed, or are too many."""
    if any(effect.mode is not Mode.LISTED for effect in found.effects):
        return None
    if sum(len(effect.changes) for effect in found.effects) > _ROWS_MAX:
        return None
    rows: _Rows = {}
    unnamed: list[str] = []
    for effect in found.effects:
        for table, changes in by_table(effect.changes).items():
            unnamed += _add_rows(rows, found.dialect, effect, table, changes)
    without_rows = replace(found, effects=[replace(effect, digest=0) for effect in found.effects])
    return Footprint(rows, ascii((without_rows.signed_state, sorted(unnamed))))


def undo_footprint(changes: Sequence[RowChange]) -> Footprint | None:
    """Return the footprint of the changes that restore some rows."""
    if len(changes) > _ROWS_MAX:
        return None
    rows: _Rows = {}
    for change in changes:
        name = _row_name(change)
        if name is not None:
            _merge(rows.setdefault(name, {}), _uses(change, _set_columns(change)))
    return Footprint(rows)


def _add_rows(rows: _Rows, dialect: Dialect, effect: Effect, table: Table, changes: Sequence[RowChange]) -> list[str]:
    """Add a statement's rows of one table. Return what the approval covers of them outside their fields."""
    statement = effect.screened.statement
    # Triggers and clocks move these times, so no preview can say which write left their values.
    times = bookkeeping_columns(dialect, statement, table)
    inputs = _inputs_by_column(dialect, statement, table)
    member_readers = _columns_reading_own_member(dialect, statement, table)
    unnamed = []
    for change in changes:
        name = _row_name(change)
        if name is None:
            unnamed.append(ascii(signature(change)))
            continue
        uses = _uses(change, [column for column in _set_columns(change) if column not in times])
        if change.action == "update" and not change.cause:
            uses = _with_inputs(uses, change, inputs)
            unnamed += _edits_inside_values(dialect, change, uses, member_readers)
        if table is effect.table:
            uses |= {column: replace(uses[column], after=None) for column in effect.adjusted if column in uses}
        _merge(rows.setdefault(name, {}), uses)
    return unnamed


def _row_name(change: RowChange) -> str | None:
    """Return None if the row has no key, or gets it only at the write."""
    row = change.before or change.row
    key = known(pick(row, change.table.visible_key))
    if not key:
        return None
    return ascii((change.table.root, key))


def _set_columns(change: RowChange) -> list[str]:
    if change.action != "update":
        return list(change.table.visible)
    return [column for column in compared_columns(change) if column in change.written]


def _uses(change: RowChange, columns: Iterable[str]) -> dict[str, FieldUse]:
    """A value that is unknown before the change comes from an earlier statement or call."""
    uses = {}
    for column in columns:
        before = _text(change.before, column)
        uses[column] = FieldUse(before or "", _text(change.after, column), "elsewhere")
    return uses


def _text(row: Row | None, column: str) -> str | None:
    if row is None:
        return _NO_ROW
    if column not in row or isinstance(row[column], Unknown):
        return None
    return ascii(row[column])


def _inputs_by_column(dialect: Dialect, statement: Statement, table: Table) -> dict[str, set[str]]:
    """Return the columns that each assignment reads, if it reads nothing but its own row."""
    if statement.ctes or statement.joined or statement.tables.find(",", "join") < len(statement.tables):
        return {}
    if statement.source.words & _QUERY_WORDS:
        return {}
    inputs = {}
    conflict = statement.conflict or OnConflict()
    for assignment in (*statement.assignments, *conflict.assignments):
        column = dialect.column(table, assignment.column)
        if column is None or assignment.value.words & _QUERY_WORDS:
            continue
        inputs[column.name] = _columns_in(dialect, table, assignment.value)
    return inputs


def _columns_in(dialect: Dialect, table: Table, value: Fragment) -> set[str]:
    """In an upsert, `excluded.credit` is the proposed value and not the row's."""
    names = {name for qualifier, name in value.qualified_names() if qualifier != "excluded"}
    columns = (dialect.column(table, name) for name in names - value.calls)
    return {column.name for column in columns if column is not None and column.name in table.visible}


def _with_inputs(uses: dict[str, FieldUse], change: RowChange, inputs: dict[str, set[str]]) -> dict[str, FieldUse]:
    """Mark the values that are computed from the row, and add the columns that they are computed from."""
    marked = dict(uses)
    for column, use in uses.items():
        read = inputs.get(column, set())
        if column in read:
            marked[column] = replace(use, source="itself")
        elif read:
            marked[column] = replace(use, source="object")
        for other in (name for name in read if name not in uses):
            value = _text(change.before, other) or ""
            marked[other] = FieldUse(value, value, "unchanged")
    return marked


def _edits_inside_values(
    dialect: Dialect, change: RowChange, uses: dict[str, FieldUse], member_readers: set[str]
) -> Iterator[str]:
    """Describe the edits inside the values that are computed from themselves. A rule approves only the same again."""
    for name, use in uses.items():
        if use.source != "itself" or use.after is None:
            continue
        values = [(row or {}).get(name) for row in (change.before, change.after)]
        column = change.table.columns[name]
        before, after = (str(dialect.show(value, column)) if isinstance(value, str) else None for value in values)
        if edits := inner_edits(before, after, may_start_empty=name in member_readers):
            yield ascii((_row_name(change), name, edits))


def _columns_reading_own_member(dialect: Dialect, statement: Statement, table: Table) -> set[str]:
    """An assignment that only sets a member names its column once. One that also reads a member names it again."""
    conflict = statement.conflict or OnConflict()
    mentions: Counter[str] = Counter()
    for assignment in (*statement.assignments, *conflict.assignments):
        if column := dialect.column(table, assignment.column):
            tokens = (*assignment.part.tokens, *assignment.value.tokens)
            names = (token.text for token in tokens if token.is_name)
            mentions[column.name] += sum(dialect.column(table, name) is column for name in names)
    return {name for name, count in mentions.items() if count > 1}


def _merge(row: dict[str, FieldUse], later: dict[str, FieldUse]) -> None:
    """Add a later statement's uses. A column builds on its old value only if every statement that sets it does."""
    for column, use in later.items():
        earlier = row.get(column)
        if earlier is None:
            row[column] = use
        elif use.source == "unchanged":
            continue
        elif earlier.source in ("unchanged", use.source):
            row[column] = replace(use, before=earlier.before)
        else:
            row[column] = FieldUse(earlier.before, use.after, "elsewhere")
