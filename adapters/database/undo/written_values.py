"""Compares the rows of a finished write with the copy that its undo uses, in a read-only transaction."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Literal

from adapters.database.connection.client import Database
from adapters.database.markers import Marker
from adapters.database.rows import display
from adapters.database.rows.changes import Row, RowChange, pick
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.side_effects.attribution import Attribution
from adapters.database.undo.newer_times import NewerTimes
from adapters.database.undo.saved_rows import Saved, load
from adapters.database.undo.transaction import original_marker, read_documents
from adapters.database.undo.undone_parts import undone_by_number
from remit import Call, Rejected, WrittenValue

_State = Literal["same", "earlier", "gone", "changed", "ignored"]
_Steps = Sequence[Sequence[RowChange]]
_Bookkeeping = Mapping[str, Sequence[str]]


async def written_values(call: Call[Any, Database]) -> list[WrittenValue]:
    """Return what has become of each row and column. Raises Rejected if that cannot be told."""
    catalog = await open_catalog(call.client)
    async with call.client.reading_hidden() as session:
        marker = original_marker(session, call)
        document, parts = await read_documents(marker)
        if document is None or "steps" not in document:
            raise Rejected("rows_not_kept", "The database has no copy of the rows that it wrote.")
        source = RowSource(session, catalog, sees_hidden=True)
        saved = await load(source, document)
        compared = await compare_rows(source, marker, saved.steps, saved.left, saved.bookkeeping)
    if undone := _undone_rows(saved, undone_by_number(parts)):
        compared = [replace(each, undone_by=undone.get(each.object, "")) for each in compared]
    return [*_written_by_triggers(saved), *compared]


def _undone_rows(saved: Saved, commands: Mapping[int, str]) -> dict[str, str]:
    """Return the command that has put back each row, if that was a part of an undo."""
    found: dict[str, str] = {}
    for step, numbers in zip(saved.steps, saved.numbers, strict=True):
        for change, number in zip(step, numbers, strict=True):
            if number in commands:
                found |= {_row_id(change, row): commands[number] for row in (change.before, change.after) if row}
    return found


async def compare_rows(
    source: RowSource, marker: Marker, steps: _Steps, left: Sequence[RowChange], bookkeeping: _Bookkeeping
) -> list[WrittenValue]:
    """Compare rows of the write that has this marker with the database. The other arguments are as in `Saved`."""
    with without_hidden_values({change.table for change in left}, source.session.settings.kind):
        stored = await source.current(left)
    comparison = _Comparison(source, steps, left, bookkeeping, Attribution(marker))
    values = []
    for change in left:
        row = stored[change.table].get(pick(change.row, change.table.key))
        values += await comparison.of_row(change, row)
    return values


class _Comparison:
    def __init__(
        self,
        source: RowSource,
        steps: _Steps,
        left: Sequence[RowChange],
        bookkeeping: _Bookkeeping,
        attribution: Attribution,
    ) -> None:
        self._dialect = source.dialect
        self._attribution = attribution
        self._newer = NewerTimes(source.dialect, bookkeeping)
        self._bookkeeping = bookkeeping
        self._earlier = _earlier_rows(steps)
        self._remaining = {_row_id(each, each.after) for each in left if each.after}

    async def of_row(self, left: RowChange, row: Row | None) -> list[WrittenValue]:
        """Compare a row as the write left it with the present one, which is None if there is none."""
        existed = _row_id(left, left.row) in self._earlier
        if left.after is None:
            # Under a collation such as NOCASE, the old key of a renamed row still finds that row.
            is_back = row is not None and _row_id(left, row) not in self._remaining
            return [self._value(left, "earlier" if is_back else "same")] if existed else []
        if row is None:
            return [self._value(left, "gone" if existed else "earlier")]

        names = self._compared_columns(left)
        edited = self._newer.other_edits(left, row, await self._attribution.edited(left, row, names))
        earlier = self._earlier.get(_row_id(left, left.row), {})
        bookkeeping = self._bookkeeping.get(left.table.root, ())
        columns: dict[_State, list[str]] = {}
        for name in names:
            is_earlier = name in earlier and row[name] == earlier[name]
            state: _State
            if name in edited:
                state = "earlier" if is_earlier else "changed"
            elif is_earlier or (name in bookkeeping and not set(names) <= set(bookkeeping)):
                state = "ignored"  # it would be the same after an undo, so it shows nothing
            else:
                state = "same"
            columns.setdefault(state, []).append(name)

        values = [] if existed else [self._value(left, "same")]
        for state, group in columns.items():
            if state == "ignored" or (state == "same" and not existed):
                values.append(self._value(left, "ignored", *group))
            else:  # a later command may explain one column and not another
                values += [self._value(left, state, name) for name in group]
        return values

    def _compared_columns(self, left: RowChange) -> list[str]:
        """Leave out what the database sets by itself at every update, unless the write has assigned it."""
        table = left.table
        stamps = {*table.automatic_stamps, *table.stamped(table.triggers)}
        if left.before is not None:
            stamps -= set(left.written)
        skipped = stamps | set(table.key)
        return [name for name in left.row if name not in skipped and not table.columns[name].is_generated]

    def _value(self, left: RowChange, state: _State, *columns: str) -> WrittenValue:
        label = display.row_name(self._dialect, left.table, left.row)
        if shown := [name for name in columns if name in left.table.visible]:
            label += f" ({', '.join(shown)})"
        return WrittenValue(object=_row_id(left, left.row), fields=columns, state=state, label=label)


def _row_id(change: RowChange, row: Row) -> str:
    key = [row.get(name) for name in change.table.key]
    return ascii((change.table.root, key))


def _earlier_rows(steps: _Steps) -> dict[str, Row]:
    """Return the known values of the rows that existed before the write's first statement."""
    rows: dict[str, Row] = {}
    created: set[str] = set()
    for step in steps:
        for change in step:
            if change.before is not None and (row_id := _row_id(change, change.before)) not in created:
                rows[row_id] = {**change.before, **rows.get(row_id, {})}
        created |= {_row_id(change, change.after) for change in step if change.after} - rows.keys()
    return rows


def _written_by_triggers(saved: Saved) -> Iterator[WrittenValue]:
    """These are not compared, but they explain differences in the rows of earlier commands."""
    for effect in saved.side_effects or ():
        for change in effect.rows:
            columns = change.written if change.action == "update" else ()
            yield WrittenValue(object=_row_id(change, change.row), fields=columns, state="ignored")
