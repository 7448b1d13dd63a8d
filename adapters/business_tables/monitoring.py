"""The `Monitoring` port over a SQL table, for installations that run their own monitoring.

The table has one row per article for the operator's monitoring system to read. See
`adapters.business_tables.connection` for how transactions are run.
"""

from typing import Final

import sqlalchemy as sa

from adapters.business_tables.connection import Database, row_has_values, row_receipt, select_row, upsert_row
from execution.core.outcomes import (
    Absent,
    CannotTell,
    LookupResult,
    Present,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import MonitoringCheck, Symptom

_METADATA: Final = sa.MetaData()
CHECKS: Final = sa.Table(
    "remit_checks",
    _METADATA,
    sa.Column("key", sa.String(100), primary_key=True),
    sa.Column("site", sa.String(128), nullable=False),
    sa.Column("article_id", sa.String(128), nullable=False),
    sa.Column("version", sa.Integer, nullable=False),
    sa.Column("name", sa.Text, nullable=False),
    sa.Column("url", sa.Text, nullable=False),
    sa.Column("tags", sa.Text, nullable=False),
    sa.Column("revision", sa.Integer, nullable=False),
    sa.Column("changed_at", sa.DateTime, nullable=False, server_default=sa.func.now()),
)


class SqlMonitoring:
    system: Final = "monitoring"

    def __init__(self, url: str, *, bounds: Bounds | None = None) -> None:
        self.database = Database(url, bounds=bounds)

    @property
    def bounds(self) -> Bounds:
        return self.database.bounds

    def create_table(self) -> None:
        """Create the table if it is missing. Raises Unprepared if the database refuses."""
        self.database.create(CHECKS)

    def register(self, check: MonitoringCheck) -> Prepared:
        fields = _check_columns(check)
        return self.database.prepare_write("register", fields, lambda connection: _upsert_check(connection, fields))

    async def observe(self, check: MonitoringCheck) -> LookupResult:
        row = await self.database.read(lambda connection: select_row(connection, CHECKS, check.key))
        if isinstance(row, CannotTell):
            return row
        if row is None:
            return Absent()
        receipt = row_receipt(row.key, row.revision)
        return Present(receipt=receipt) if row_has_values(row, _check_columns(check)) else Absent(receipt=receipt)

    async def probe(self) -> tuple[Symptom, ...]:
        return await self.database.probe(CHECKS, "monitoring")

    async def aclose(self) -> None:
        """Wait for running transactions to finish."""
        await self.database.aclose()


def _check_columns(check: MonitoringCheck) -> dict[str, str | int]:
    return {
        "key": check.key,
        "site": check.site,
        "article_id": check.article_id,
        "version": check.version,
        "name": check.name,
        "url": check.url,
        "tags": " ".join(check.tags),
    }


def _upsert_check(connection: sa.Connection, fields: dict[str, str | int]) -> WriteOutcome:
    return upsert_row(connection, CHECKS, select_row(connection, CHECKS, str(fields["key"]), locked=True), fields)
