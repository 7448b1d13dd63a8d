"""Lists the values that a call changes, with the functions that compare them with its agent's queries."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from adapters._database.connection.client import Database
from adapters._database.preview.forecast import Forecast
from adapters._database.preview.prediction import Effect, Mode
from adapters._database.reads.reader import Reader
from adapters._database.reads.results import CUT
from adapters._database.rows import display
from adapters._database.rows.catalog import Table
from adapters._database.rows.changes import Row, RowChange, known, pick
from adapters._database.rows.dialect import column_list
from adapters._database.stale_reads import spelling
from adapters._database.stale_reads.assignments import checked_columns
from adapters._database.stale_reads.selects import Select, parse_select
from adapters._database.stale_reads.tracing import NO_ROW, WrittenRow, WrittenTable
from adapters._database.tools import SQL_READ
from remit import AgentRead, Rejected, ReplacedValue, Replacements

_UNCHECKED_ROWS_MAX: Final = 500
"""Values that are not checked serve only later writes, and Remit keeps none of a large one."""
_READ_AGAIN_ROWS: Final = 100
_ADVICE: Final = "SELECT those columns with the row's key, or use a relative update such as `n = n + 1`."
_UNLISTED_ADVICE: Final = "Change fewer rows, which must have a key, or leave out `based_on`."


def replacements_of(database: Database, found: Forecast) -> Replacements:
    """Return what the forecast's statements replace."""
    changes = _Changes(database, found)
    for effect in found.effects:
        changes.add(effect)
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
    _rows: dict[str, WrittenRow] = field(default_factory=dict)
    _tables: dict[str, WrittenTable] = field(default_factory=dict)

    def add(self, effect: Effect) -> None:
        """Add a statement. A value keeps the `before` of the first statement that changes it."""
        checked = checked_columns(self.found.dialect, effect.screened.statement, effect.table)
        is_listed = effect.mode is Mode.LISTED
        if checked and effect.rows and not (is_listed and effect.table.visible_key):
            self.is_complete = False
        is_small = len(effect.changes) <= _UNCHECKED_ROWS_MAX
        for change in effect.changes if is_listed else ():
            own = checked if change.before is not None and not change.cause else set()
            names = change.written if change.action == "update" else change.table.visible
            if own or is_small:
                self._add_row(change, [name for name in names if is_small or name in own], own, effect.adjusted)

    def _add_row(self, change: RowChange, names: Sequence[str], checked: set[str], adjusted: set[str]) -> None:
        table = change.table
        row = change.before or change.row
        key = known(pick(row, table.visible_key))
        if not key:
            return
        row_id = ascii((table.root, key))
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
        return f"{value.field} of {display.row_name(self.found.dialect, table, written.row)}"

    def shown_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        tables = [each for each in self._tables.values() if each.may_be_in(read)]
        select = self._select(read) if tables and _has_rows(read) else None
        if select is None:
            return {}
        return {value: shown for table in tables for value, shown in table.shown_in(select, read.result)}

    def hinted_by(self, read: AgentRead, values: Collection[ReplacedValue]) -> Iterator[ReplacedValue]:
        if read.tool != SQL_READ.name or not _has_rows(read):
            return
        for table in self._tables.values():
            yield from table.hinted_in(self._select(read), read.result, values)

    def _select(self, read: AgentRead) -> Select | None:
        try:
            sql = self._reader.normalized(read.arguments["sql"])
        except Rejected:
            return None
        return parse_select(sql, self.found.dialect.kind)

    @property
    def _reader(self) -> Reader:
        return Reader.of(self.database.settings.kind)(self.database)

    async def read_again(self, values: Sequence[ReplacedValue]) -> dict[ReplacedValue, Any]:
        """Query the values as an agent would, unless their type has only one spelling. Raises Unavailable."""
        groups: dict[tuple[Table, str], list[WrittenRow]] = {}
        for value in values:
            table, written = self.origins[value]
            if not spelling.is_plain(table.columns[value.field]):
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
        select = parse_select(query, dialect.kind)
        return dict(WrittenTable(dialect, table, rows).shown_in(select, result)) if select else {}


def _has_rows(read: AgentRead) -> bool:
    return "rows" in read.result and "columns" in read.result
