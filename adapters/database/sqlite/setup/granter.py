"""Follows migrations on SQLite, where Remit itself enforces the decisions and nothing is granted."""

import hashlib
import sqlite3
from contextlib import closing
from pathlib import Path

from adapters.database.connection.client import Database
from adapters.database.following.granter import Granter, Snapshot
from adapters.database.settings import Settings
from adapters.database.setup.sampling import Sampling
from adapters.database.sqlite.setup.sampling import sample_sqlite
from adapters.database.sqlite.setup.survey import sqlite_data_flow, sqlite_relations


class SqliteGranter(Granter):
    """Reads the file."""

    async def fingerprint(self, client: Database) -> str:
        """Digest the definitions. `schema_version` can be the same in a file that has replaced this one."""
        async with client.reading() as session:
            definitions = await session.run("SELECT sql FROM sqlite_master ORDER BY name")
        return hashlib.sha256(repr(definitions.rows).encode()).hexdigest()

    def snapshot(self, earlier: Settings) -> Snapshot:
        """Read the catalog in one transaction."""
        with self._open() as file:
            file.execute("BEGIN")
            relations = sqlite_relations(file)
            flow = sqlite_data_flow(file)
        readable = {
            f"{table.label}.{column}"
            for table in relations
            for column in table.columns
            if not earlier.hides(table.schema, table.name, column)
        }
        return Snapshot(relations=relations, flow=flow, readable=readable)

    def sample(self, settings: Settings) -> Sampling:
        """Sample the file's tables."""
        with self._open() as file:
            return sample_sqlite(file, settings)

    def _open(self) -> closing[sqlite3.Connection]:
        uri = f"{Path(self.configured.path).as_uri()}?mode=ro"
        return closing(sqlite3.connect(uri, uri=True, timeout=self.configured.lock_timeout_s))
