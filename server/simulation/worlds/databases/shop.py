"""A shop's database, the calls that an agent makes on it, and the record of every change."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Any, Final

from adapters.database import connector
from execution.intents.connectors.definition import Call, Connector
from server.simulation.worlds.databases.sqlite import MemoryFile, SimulatedDatabase

Cell = tuple[str, int]
"""A table and a row's ID. Each table has one other column."""
Cells = Mapping[Cell, object]

_COLUMNS: Final = {"account": "balance", "flag": "state", "coupon": "customer", "entry": "note"}
_SCHEMA: Final = """
    CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
    CREATE TABLE flag (id INTEGER PRIMARY KEY, state INTEGER NOT NULL);
    CREATE TABLE coupon (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL);
    CREATE TABLE entry (id INTEGER PRIMARY KEY AUTOINCREMENT, note INTEGER NOT NULL);
    INSERT INTO account VALUES (1, 100), (2, 0);
    INSERT INTO flag VALUES (1, 0), (2, 0);
    INSERT INTO coupon VALUES (1, 0), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0);
    INSERT INTO entry VALUES (1, 0), (2, 0), (3, 0)
"""
STATEMENTS: Final = {
    "add": "UPDATE account SET balance = balance + {number} WHERE id = {row}",
    "set": "UPDATE flag SET state = {number} WHERE id = {row}",
    "pick": "UPDATE coupon SET customer = {number} WHERE id = (SELECT min(id) FROM coupon WHERE customer = 0)",
    "insert": "INSERT INTO entry (note) VALUES ({number})",
    "delete": "DELETE FROM entry WHERE id = {number}",
}
"""The kinds of calls. `number` is the call's position in its job, so that no two calls are the same."""
_EDITED_CELLS: Final = (("account", 1), ("account", 2), ("flag", 1), ("flag", 2), ("coupon", 1), ("entry", 4))
_FIRST_EDIT: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Commit:
    """A transaction of the connector. `before` and `after` hold the cells that changed, with None for a missing row.

    is_faithful: it made exactly the change that its statement makes.
    """

    command_id: str
    sql: str
    is_undo: bool
    before: Cells
    after: Cells
    is_faithful: bool


class Shop:
    """The database. `on_commit` is told of each transaction that a write or an undo commits."""

    def __init__(self, on_commit: Callable[[Commit], None]) -> None:
        self._file = MemoryFile(_SCHEMA)
        self._on_commit = on_commit
        self.check_write: Callable[[Call[Any, Any]], None] = lambda call: None
        """Runs before each write and undo, and can refuse it as a trigger would."""
        self.edits: list[tuple[Cell, int]] = []
        """The values that the other writer has stored. No two are equal."""

    def connector(self) -> Connector:
        """Return the real connector's write tool on this database."""
        (write,) = connector.writes
        assert write.undo is not None
        undo = replace(write.undo, apply=partial(self._apply, write.undo.apply))
        observed = replace(write, apply=partial(self._apply, write.apply), undo=undo)
        return replace(connector, connect=lambda _: SimulatedDatabase(self._file, self._store), tools=[observed])

    def edit(self, rng: Random, cell: Cell | None = None) -> Callable[[], None]:
        """Change a row as another writer. Return a function that reverts the change if it is still there."""
        cell = cell or rng.choice(_EDITED_CELLS)
        table, row = cell
        column, earlier = _COLUMNS[table], self.cells().get(cell, 0)
        value = _FIRST_EDIT * (len(self.edits) + 1)
        self.edits.append((cell, value))
        update = f"UPDATE {table} SET {column} = {{}} WHERE id = {row}"  # noqa: S608 (the names are constants)
        self._file.execute(update.format(value))
        return partial(self._file.execute, f"{update.format(earlier)} AND {column} = {value}")

    def put_back(self, commit: Commit) -> None:
        """Reverse the updates of a commit as another writer, where they are still there."""
        for (table, row), earlier in commit.before.items():
            column, written = _COLUMNS[table], commit.after[table, row]
            if earlier is not None and written is not None:
                update = f"UPDATE {table} SET {column} = {earlier}"  # noqa: S608 (constants and numbers)
                self._file.execute(f"{update} WHERE id = {row} AND {column} = {written}")

    def cells(self, after_sql: str = "") -> Cells:
        """Return the shop's data, or what a statement would make of it."""
        query = " UNION ALL ".join(f"SELECT '{table}', * FROM {table}" for table in _COLUMNS)  # noqa: S608 (constants)
        with self._file.connect() as connection:
            connection.execute(after_sql)
            return {(table, row): value for table, row, value in connection.execute(query)}

    def _apply(self, apply: Callable[..., Awaitable[object]], call: Call[Any, Any]) -> Awaitable[object]:
        self.check_write(call)
        return apply(replace(call, client=SimulatedDatabase(self._file, partial(self._store_write, call))))

    def _store(self, content: bytes) -> None:
        before = self.cells()
        self._file.content = content
        assert self.cells() == before, "a preview or a lookup changed the shop's data"

    def _store_write(self, call: Call[Any, Any], content: bytes) -> None:
        sql = call.args.statements[0].sql
        before, expected = self.cells(), self.cells(sql)
        self._file.content = content
        after = self.cells()
        changed = sorted(cell for cell in {*before, *after} if before.get(cell) != after.get(cell))
        self._on_commit(
            Commit(
                command_id=call.command_id,
                sql=sql,
                is_undo=call.original is not None,
                before={cell: before.get(cell) for cell in changed},
                after={cell: after.get(cell) for cell in changed},
                is_faithful=after == expected,
            )
        )
