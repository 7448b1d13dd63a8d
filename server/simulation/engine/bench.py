"""The in-memory journal that consecutive schedules reuse, because creating one costs more than running a schedule."""

import weakref
from collections.abc import Callable
from typing import Any

from execution.store import schema
from execution.store.commands import artifacts
from execution.store.connection import READING, Connection
from execution.store.opening import open_store
from execution.store.sql.statements import CompiledQuery
from server.simulation.engine.scenario import IMAGE
from server.simulation.engine.seeded_machine import EPOCH_MS


class SimulationDatabase:
    """The database that schedules share, one after the other."""

    def __init__(self) -> None:
        self.store = open_store(":memory:")
        tables = schema.METADATA.sorted_tables
        self._clearing = [CompiledQuery(table.delete()) for table in reversed(tables)]
        self._looking = self.store.engine.connect().execution_options(**{READING: True})
        weakref.finalize(self, _close, self._looking)

    def empty(self) -> None:
        """Clear the previous schedule's data, leaving one image for articles to use."""
        with self.store.engine.begin() as conn:
            for table in self._clearing:
                table.write(conn, ())
            conn.execute(schema.AUTHORITY.insert().values(id=1, revision=0))
            artifacts.put(conn, IMAGE, media_type="image/png", now_ms=EPOCH_MS, bytes_max=len(IMAGE))

    def backup(self) -> bytes:
        """Return a copy of the database."""
        whole: bytes = self._driver_connection.serialize()
        return whole

    def restore_backup(self, held: bytes) -> None:
        """Restore the database from a backup."""
        self._driver_connection.deserialize(held)

    @property
    def _driver_connection(self) -> Any:
        return self._looking.connection.driver_connection

    def read[T](self, work: Callable[[Connection], T]) -> T:
        """Read the database from outside the simulated processes."""
        try:
            return work(self._looking)
        finally:
            self._looking.rollback()


def _close(connection: Connection) -> None:
    connection.close()
    connection.engine.dispose()
