"""Lists the values that a call changes, with the function that compares them with its agent's queries."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal

from adapters.database.connection.client import Database
from adapters.database.preview.forecast import Forecast
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.catalog import Catalog, Table
from adapters.database.rows.changes import Row, RowChange, known, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.assignments import (
    checked_columns,
    checked_members,
    computed_columns,
    deleted_columns,
    fallback_columns,
    literals_of,
    selecting_key,
    selection_of,
)
from adapters.database.stale_reads.documents import is_within
from adapters.database.stale_reads.member_edits import Edits
from adapters.database.stale_reads.members import members_of
from adapters.database.stale_reads.own_changes import RECORDED_ROWS_MAX, record_of
from adapters.database.stale_reads.verdicts import ReadCheck
from adapters.database.stale_reads.written import (
    NO_ROW,
    UNSEEN,
    CheckedValue,
    Key,
    Selection,
    Words,
    WrittenRow,
    WrittenTable,
    words_of,
)
from adapters.database.tools import SQL_READ
from remit import ReplacedValue, Replacements

_ROWS_WITH_ALL_MEMBERS_MAX: Final = 100
_ADVICE: Final = "SELECT those columns with the row's key, or use a relative update such as `n = n + 1`."
_UNLISTED_ADVICE: Final = "Change fewer rows, which must have a key, or leave out `based_on`."


def replacements_of(database: Database, found: Forecast) -> Replacements:
    """Return what the forecast's statements replace."""
    return replacements_of_effects(database, found.catalog, found.dialect, found.effects)


def replacements_of_effects(
    database: Database,
    catalog: Catalog,
    dialect: Dialect,
    effects: Sequence[Effect],
    *,
    ignored: Collection[str] = (),
    is_partial: bool = False,
    skip: Callable[[Collection[str]], Mapping[str, str] | None] | None = None,
) -> Replacements:
    """For a change in batches, `ignored` has columns as `table.column`, and `skip` takes results of `object_of`.

    is_partial: the effects have only some of the statement's rows.
    """
    changes = _Changes(dialect, ignored, is_complete=not is_partial)
    for effect in effects:
        changes.add(effect)
    changes.add_members()
    check = ReadCheck(database, catalog, changes.values, can_skip=skip is not None, is_partial=is_partial)

    def skip_rows(changed: Collection[ReplacedValue]) -> Mapping[str, str] | None:
        if skip is None or not check.unattributed.isdisjoint(changed):
            return None
        return skip({each.object for each in changed})

    return Replacements(
        values=list(changes.values),
        name=check.name,
        reads=(SQL_READ.name,),
        compare=check.compare,
        advice=_ADVICE if changes.is_complete else _UNLISTED_ADVICE,
        is_complete=changes.is_complete,
        tested=[each for each in changes.computed if each.how == "edits"],
        present=changes.present_texts,
        skip=skip_rows if skip else None,
        record=record_of(dialect, effects, is_partial=is_partial),
    )


def object_of(table: Table, key: Key) -> str:
    """Return the `ReplacedValue.object` of the row with these values in its key."""
    return ascii((table.root, key))


@dataclass(frozen=True)
class _Assignments:
    """What a statement does to its own rows, or a cascade to those of one table.

    key: identifies the rows. checked: the columns that get a constant or are deleted.
    computed: those that get a value from other columns or rows.
    with_fallback: those that get such a value or keep their own. literals: those of the statement, if there are any.
    """

    key: Key
    selection: Selection
    checked: set[str]
    edits: Mapping[str, Edits] = field(default_factory=dict)
    computed: set[str] = field(default_factory=set)
    with_fallback: set[str] = field(default_factory=set)
    literals: frozenset[Words] = frozenset()

    def replaces(self, name: str, before: Any, after: Any) -> bool:
        """A value that stays as it is has taken the fallback, unless the statement has the same one."""
        if name not in self.with_fallback:
            return name in self.checked
        is_given = isinstance(before, str) and words_of(before) in self.literals
        return before != after or after is ReplacedValue.UNKNOWN or is_given


@dataclass
class _Changes:
    dialect: Dialect
    ignored: Collection[str]
    is_complete: bool = True
    values: dict[ReplacedValue, CheckedValue] = field(default_factory=dict)
    computed: dict[ReplacedValue, None] = field(default_factory=dict)
    _rows: dict[str, WrittenRow] = field(default_factory=dict)
    _tables: dict[str, WrittenTable] = field(default_factory=dict)

    def add(self, effect: Effect) -> None:
        """Add a statement. A value keeps the `before` of the first statement that changes it."""
        own = self._own_assignments(effect)
        is_listed = effect.mode is Mode.LISTED
        if own.checked and effect.rows and not (is_listed and effect.table.visible_key):
            self.is_complete = False
        # Values that are not checked serve only later writes, and Remit keeps none of a large one.
        is_small = len(effect.changes) <= RECORDED_ROWS_MAX
        others: dict[tuple[Table, str], _Assignments] = {}
        for change in effect.changes if is_listed else ():
            assignments = own
            if change.cause or change.before is None:
                kind = (change.table, change.action)
                assignments = others.get(kind) or others.setdefault(kind, _other_assignments(change, own.selection))
            names = change.written if change.action == "update" else _deleted_or_inserted(change.table)
            guarded = {*assignments.checked, *assignments.edits, *assignments.computed}
            kept = [name for name in names if is_small or name in guarded]
            if kept:
                self._add_row(change, kept, assignments, effect.adjusted)
        selecting = selecting_key(self.dialect, effect.screened.statement, effect.table)
        if selecting and effect.table.sql in self._tables:
            self._tables[effect.table.sql].selecting_keys.append(selecting)

    def _own_assignments(self, effect: Effect) -> _Assignments:
        """In a table without a key, the columns by which the statement chooses a row identify it."""
        dialect = self.dialect
        statement = effect.screened.statement
        table = effect.table
        checked = checked_columns(dialect, statement, table)
        if statement.action == "delete":
            checked |= {name for name, column in table.columns.items() if column.is_masked}
        edits = {name: each for name, each in checked_members(dialect, statement, table).items() if each}
        key = table.visible_key or (selecting_key(dialect, statement, table) if effect.rows == 1 else ())
        with_fallback = fallback_columns(dialect, statement, table)
        computed = computed_columns(dialect, statement, table) - with_fallback
        literals = literals_of(statement) if with_fallback else frozenset()
        selection = selection_of(dialect, statement, table)
        return _Assignments(key, selection, checked | with_fallback, edits, computed, with_fallback, literals)

    def present_texts(self) -> list[str]:
        """Return what restores the written rows in a result of which only digests are left."""
        return [text for table in self._tables.values() for text in table.present_texts()]

    def add_members(self) -> None:
        """Add the members of the JSON documents, once all statements have been added."""
        lists_all = len(self._rows) <= _ROWS_WITH_ALL_MEMBERS_MAX
        for whole, checked in list(self.values.items()):
            edits = checked.row.edits.get(whole.field, {})
            members = members_of(checked.table.table, whole, edits, lists_all=lists_all)
            if members:
                checked.row.members[whole.field] = members
            for path, value in members.items():
                # A name is shown outside `untrusted`, so it has only a path that the statement itself has.
                named = next((each for each in edits if is_within(path, each)), ())
                self.values[value] = replace(checked.as_member(path, value), label=".".join((whole.field, *named)))

    def _add_row(self, change: RowChange, names: Sequence[str], assignments: _Assignments, adjusted: set[str]) -> None:
        table = change.table
        row = change.before or change.row
        key = known(pick(row, assignments.key))
        if not key:
            return
        row_id = object_of(table, key)
        if table.sql not in self._tables:
            self._tables[table.sql] = WrittenTable(self.dialect, table)
        written_table = self._tables[table.sql]
        written = self._rows.get(row_id)
        if written is None:
            written = WrittenRow(row_id, row, assignments.selection)
            self._rows[row_id] = written
            written_table.rows.append(written)
        for name in filter(written_table.is_readable, names):
            is_masked = table.columns[name].is_hidden
            after = ReplacedValue.UNKNOWN if name in adjusted or is_masked else self._value(table, change.after, name)
            is_replaced = assignments.replaces(name, self._value(table, change.before, name), after)
            how: Literal["sets", "removes", "edits"] = "edits"
            if is_replaced and f"{table.label}.{name}" not in self.ignored:
                how = "removes" if change.after is None else "sets"
            value = written.values.get(name)
            if value is None:
                before = UNSEEN if is_masked and change.before else self._value(table, change.before, name)
                # `based_on` needs no read of a pseudonym, or of a row that goes with its parent.
                needs_no_read = before is NO_ROW or is_masked or (assignments.selection.is_cascade and how == "removes")
                value = ReplacedValue(
                    object=row_id, field=name, before=before, after=after, how=how, is_new=needs_no_read
                )
                written.values[name] = value
                self.values[value] = CheckedValue(written_table, written, name, value, label=name)
            value.after = after
            if name in assignments.edits:
                written.edits.setdefault(name, {}).update(assignments.edits[name])
            if how != "edits" and value.before is not NO_ROW:
                value.how = how
            if name in assignments.computed and value.how == "edits" and value.before is not NO_ROW:
                value.is_new = True  # the agent has computed nothing, so `based_on` needs no read of it
                self.computed[value] = None

    def _value(self, table: Table, row: Row | None, name: str) -> Any:
        if row is None:
            return NO_ROW
        if name not in row:
            return ReplacedValue.UNKNOWN
        return spelling.of_stored(self.dialect, table.columns[name], row[name])


def _other_assignments(change: RowChange, selection: Selection) -> _Assignments:
    """A row that a cascade deletes is lost like the statement's own, and was chosen by its references."""
    table = change.table
    if change.action != "delete":
        return _Assignments(table.visible_key, selection, set())
    references = frozenset(name for key in table.references for name in key.columns)
    chosen = Selection(columns=references, literals=selection.literals, is_cascade=True)
    return _Assignments(table.visible_key, chosen, deleted_columns(table))


def _deleted_or_inserted(table: Table) -> list[str]:
    return [name for name, column in table.columns.items() if column.is_masked or not column.is_hidden]
