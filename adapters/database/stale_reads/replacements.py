"""Lists the values that a call changes, with the functions that compare them with its agent's queries."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from adapters.database.connection.client import Database
from adapters.database.preview.forecast import Forecast
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import CUT
from adapters.database.rows import display
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, known, pick
from adapters.database.rows.dialect import column_list
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.assignments import checked_columns, checked_members, selecting_key
from adapters.database.stale_reads.documents import is_within
from adapters.database.stale_reads.member_edits import Edits
from adapters.database.stale_reads.members import members_of
from adapters.database.stale_reads.selection import selection_of
from adapters.database.stale_reads.selects import Select
from adapters.database.stale_reads.tracing import NO_ROW, WrittenRow, WrittenTable
from adapters.database.tools import SQL_READ
from remit import AgentRead, Rejected, ReplacedValue, Replacements

_UNCHECKED_ROWS_MAX: Final = 500
"""Values that are not checked serve only later writes, and Remit keeps none of a large one."""
_ROWS_WITH_ALL_MEMBERS_MAX: Final = 100
_READ_AGAIN_ROWS: Final = 100
_ADVICE: Final = "SELECT those columns with the row's key, or use a relative update such as `n = n + 1`."
_UNLISTED_ADVICE: Final = "Change fewer rows, which must have a key, or leave out `based_on`."


def replacements_of(database: Database, found: Forecast) -> Replacements:
    """Return what the forecast's statements replace."""
    changes = _Changes(database, found)
    for effect in found.effects:
        changes.add(effect)
    changes.add_members()
    return Replacements(
        values=list(changes.origins),
        name=changes.name,
        reads=(SQL_READ.name,),
        shown_by=changes.shown_by,
        hinted_by=changes.hinted_by,
        read_again=changes.read_again,
        cut_mark=CUT,
        advice=_ADVICE if changes.is_complete else _UNLISTED_ADVICE,
        is_complete=changes.is_complete,
    )


@dataclass
class _Changes:
    database: Database
    found: Forecast
    is_complete: bool = True
    origins: dict[ReplacedValue, tuple[Table, WrittenRow]] = field(default_factory=dict)
    _member_names: dict[ReplacedValue, str] = field(default_factory=dict)
    _rows: dict[str, WrittenRow] = field(default_factory=dict)
    _tables: dict[str, WrittenTable] = field(default_factory=dict)

    def add(self, effect: Effect) -> None:
        """Add a statement. A value keeps the `before` of the first statement that changes it."""
        dialect = self.found.dialect
        statement = effect.screened.statement
        checked = checked_columns(dialect, statement, effect.table)
        edits = {name: each for name, each in checked_members(dialect, statement, effect.table).items() if each}
        is_listed = effect.mode is Mode.LISTED
        if checked and effect.rows and not (is_listed and effect.table.visible_key):
            self.is_complete = False
        is_small = len(effect.changes) <= _UNCHECKED_ROWS_MAX
        for change in effect.changes if is_listed else ():
            is_own = change.before is not None and not change.cause
            own = checked if is_own else set()
            own_edits = edits if is_own else {}
            names = change.written if change.action == "update" else change.table.visible
            if own or own_edits or is_small:
                kept = [name for name in names if is_small or name in own or name in own_edits]
                self._add_row(change, kept, own, own_edits, effect.adjusted)
        if (checked or edits) and is_listed and effect.table.sql in self._tables:
            self._add_selection(effect, self._tables[effect.table.sql])

    def _add_selection(self, effect: Effect, table: WrittenTable) -> None:
        statement = effect.screened.statement
        table.selecting_keys.append(selecting_key(self.found.dialect, statement, effect.table))
        own = [change for change in effect.changes if not change.cause]
        if effect.rows != 1 or len(own) != 1:
            return
        written = self._rows.get(_row_id(own[0]))
        selection = selection_of(statement, table.trace)
        if written is not None and selection is not None:
            table.selections.append((selection, written))

    def add_members(self) -> None:
        """Add the members of the JSON documents, once all statements have been added."""
        lists_all = len(self._rows) <= _ROWS_WITH_ALL_MEMBERS_MAX
        for whole, (table, written) in list(self.origins.items()):
            edits = written.edits.get(whole.field, {})
            members = members_of(table, whole, edits, lists_all=lists_all)
            if members:
                written.members[whole.field] = members
            for path, value in members.items():
                self.origins[value] = (table, written)
                # A name is shown outside `untrusted`, so it has only a path that the statement itself has.
                named = next((each for each in edits if is_within(path, each)), ())
                self._member_names[value] = ".".join((whole.field, *named))

    def _add_row(
        self, change: RowChange, names: Sequence[str], checked: set[str], edits: Mapping[str, Edits], adjusted: set[str]
    ) -> None:
        table = change.table
        row = change.before or change.row
        row_id = _row_id(change)
        if not row_id:
            return
        written = self._rows.get(row_id)
        if written is None:
            written = WrittenRow(row, {})
            self._rows[row_id] = written
            self._tables.setdefault(table.sql, WrittenTable(self.found.dialect, table, [])).rows.append(written)
        for name in names:
            column = table.columns[name]
            if column.is_hidden or column.is_unreviewed:
                continue
            how: Literal["sets", "removes", "edits"] = "edits"
            if name in checked:
                how = "removes" if change.after is None else "sets"
            after = ReplacedValue.UNKNOWN if name in adjusted else self._value(table, change.after, name)
            value = written.values.get(name)
            if value is None:
                before = self._value(table, change.before, name)
                is_new = before is NO_ROW
                value = ReplacedValue(object=row_id, field=name, before=before, after=after, how=how, is_new=is_new)
                written.values[name] = value
                self.origins[value] = (table, written)
            value.after = after
            if name in edits:
                written.edits.setdefault(name, {}).update(edits[name])
            if how != "edits" and not value.is_new:
                value.how = how

    def _value(self, table: Table, row: Row | None, name: str) -> Any:
        if row is None:
            return NO_ROW
        if name not in row:
            return ReplacedValue.UNKNOWN
        return spelling.of_stored(self.found.dialect, table.columns[name], row[name])

    def name(self, value: ReplacedValue) -> str:
        table, written = self.origins[value]
        name = self._member_names.get(value, value.field)
        return f"{name} of {display.row_name(self.found.dialect, table, written.row)}"

    def shown_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        shown: dict[ReplacedValue, Any] = {}
        for table in self._tables.values():
            select = self._select(table, read) if table.may_be_in(read) and _has_rows(read) else None
            if select is not None:
                shown.update(table.shown_in(select, read.result))
        return shown

    def hinted_by(self, read: AgentRead, values: Collection[ReplacedValue]) -> Iterator[ReplacedValue]:
        if read.tool != SQL_READ.name or not _has_rows(read):
            return
        for table in self._tables.values():
            yield from table.hinted_in(self._select(table, read), read.result, values)

    def _select(self, table: WrittenTable, read: AgentRead) -> Select | None:
        try:
            sql = self._reader.normalized(read.arguments["sql"])
        except Rejected:
            return None
        return table.trace(sql)

    @property
    def _reader(self) -> Reader:
        return Reader.of(self.database.settings.kind)(self.database)

    async def read_again(self, values: Sequence[ReplacedValue]) -> dict[ReplacedValue, Any]:
        """Query the values as an agent would, unless their type has only one spelling. Raises Unavailable."""
        groups: dict[tuple[Table, str], list[WrittenRow]] = {}
        for value in values:
            table, written = self.origins[value]
            if not value.part_of and not spelling.is_plain(table.columns[value.field]):
                groups.setdefault((table, value.field), []).append(written)
        shown: dict[ReplacedValue, Any] = {}
        for (table, name), rows in groups.items():
            for start in range(0, len(rows), _READ_AGAIN_ROWS):
                with suppress(Rejected):  # the first comparison then stands
                    shown |= await self._query(table, name, rows[start : start + _READ_AGAIN_ROWS])
        return {value: shown[value] for value in values if value in shown}

    async def _query(self, table: Table, name: str, rows: list[WrittenRow]) -> dict[ReplacedValue, Any]:
        dialect = self.found.dialect
        key = table.visible_key
        keys = [known(pick(each.row, key)) or () for each in rows]
        condition = dialect.among([table.columns[each] for each in key], keys)
        query = f"SELECT {column_list([*key, name])} FROM {table.sql}"  # noqa: S608 (the names are quoted)
        async with self.database.reading() as session:
            result = await self._reader.query(session, f"{query} WHERE {condition}", None)
        written = WrittenTable(dialect, table, rows)
        select = written.trace(query)
        return dict(written.shown_in(select, result)) if select else {}


def _row_id(change: RowChange) -> str:
    """Return an empty string for a row whose key is not known."""
    key = known(pick(change.before or change.row, change.table.visible_key))
    return ascii((change.table.root, key)) if key else ""


def _has_rows(read: AgentRead) -> bool:
    return "rows" in read.result and "columns" in read.result
