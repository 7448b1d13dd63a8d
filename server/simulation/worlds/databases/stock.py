"""A table of counters that is changed in small batches, while another writer edits and locks its rows."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Any, Final

from adapters.database import connector
from execution.core.calls.batches import Progress
from execution.intents.connectors.definition import Call, Connector
from server.simulation.worlds.databases.sqlite import MemoryFile, SimulatedDatabase

ROWS: Final = 7
INCREMENT: Final = "UPDATE item SET n = n + 1"
_BATCH_ROWS_MAX: Final = 3
_EDIT_STEP: Final = 1_000
_N_MAX: Final = 999_999
_SCHEMA: Final = f"""
    CREATE TABLE item (id INTEGER PRIMARY KEY, n INTEGER NOT NULL CHECK (n <= {_N_MAX}));
    INSERT INTO item VALUES {", ".join(f"({row}, 0)" for row in range(1, ROWS + 1))}
"""  # noqa: S608 (constants)
_NO_PROGRESS: Final = Progress(batches=0, done=0, total=ROWS, unit="rows")


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchCommit:
    """A transaction of the connector. `changes` has the earlier and the new value of each row that changed."""

    command_id: str
    is_undo: bool
    changes: Mapping[int, tuple[int, int]]


class Stock:
    """The database. `on_commit` is told of each batch of a write or an undo."""

    def __init__(self, rng: Random, on_commit: Callable[[BatchCommit], None]) -> None:
        self._file = MemoryFile(_SCHEMA)
        self._rng = rng
        self._on_commit = on_commit
        self._lock_rate = rng.choice((0.0, 0.3))
        self._edits = 0

    def connector(self) -> Connector:
        """Return the real connector's write tool on this database."""
        (write,) = connector.writes
        assert write.undo is not None
        undo = replace(write.undo, apply=partial(self._apply, write.undo.apply))
        observed = replace(write, apply=partial(self._apply, write.apply), undo=undo)
        return replace(connector, connect=lambda _: SimulatedDatabase(self._file, self._store), tools=[observed])

    def edit(self) -> None:
        """Give a row a value that no batch writes. Sometimes it is one that cannot be incremented."""
        self._edits += 1
        value = _N_MAX if self._rng.random() < 0.25 else _EDIT_STEP * self._edits
        self._file.execute(f"UPDATE item SET n = {value} WHERE id = {self._rng.randint(1, ROWS)}")  # noqa: S608 (numbers)

    def values(self) -> dict[int, int]:
        """Return each row's counter by its ID."""
        with self._file.connect() as connection:
            return dict(connection.execute("SELECT id, n FROM item"))

    def _apply(self, apply: Callable[..., Awaitable[object]], call: Call[Any, Any]) -> Awaitable[object]:
        """Each request gets a size of its own, because a batch takes no virtual time and would cover the table."""
        progress = call.progress or _NO_PROGRESS
        pace = {**progress.pace, "rows": self._rng.randint(1, _BATCH_ROWS_MAX)}
        locked_table = "item" if self._rng.random() < self._lock_rate else ""
        client = SimulatedDatabase(self._file, partial(self._store_batch, call), locked_table)
        return apply(replace(call, client=client, progress=replace(progress, pace=pace)))

    def _store(self, content: bytes) -> None:
        before = self.values()
        self._file.content = content
        assert self.values() == before, "a preview or a lookup changed the table"

    def _store_batch(self, call: Call[Any, Any], content: bytes) -> None:
        before = self.values()
        self._file.content = content
        changes = {row: (before[row], value) for row, value in self.values().items() if value != before[row]}
        self._on_commit(BatchCommit(command_id=call.command_id, is_undo=call.original is not None, changes=changes))
