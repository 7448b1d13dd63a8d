"""The `Publications` port over SQL tables of publications and incidents.

A publication is one row per key, and goes staged → published → withdrawn, or staged → cancelled. Both end states are
final; a deliberate repeat or a later version has its own key. An incident is written once and never changed. See
`adapters.business_tables.connection` for how transactions are run.
"""

from collections.abc import Mapping
from dataclasses import asdict
from typing import Final

import sqlalchemy as sa

from adapters.business_tables.connection import Database, Row, row_has_values, row_receipt, select_row, upsert_row
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Present,
    Refused,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Incident, Listing, MarkedObject, PublicationRecord, Symptom

STAGED: Final = "staged"
PUBLISHED: Final = "published"
CANCELLED: Final = "cancelled"
WITHDRAWN: Final = "withdrawn"
OPEN: Final = "open"
EARLIER: Final[Mapping[str, tuple[str, ...]]] = {
    STAGED: (),
    PUBLISHED: (STAGED,),
    CANCELLED: (STAGED,),
    WITHDRAWN: (STAGED, PUBLISHED),
}
"""For each status, the statuses that can precede it."""

_METADATA: Final = sa.MetaData()
PUBLICATIONS: Final = sa.Table(
    "remit_publications",
    _METADATA,
    sa.Column("key", sa.String(512), primary_key=True),
    sa.Column("site", sa.String(128), nullable=False),
    sa.Column("article_id", sa.String(128), nullable=False),
    sa.Column("version", sa.Integer, nullable=False),
    sa.Column("status", sa.String(16), nullable=False),
    sa.Column("title", sa.Text, nullable=False),
    sa.Column("content_hash", sa.String(80), nullable=False),
    sa.Column("post_id", sa.String(64), nullable=False),
    sa.Column("url", sa.Text, nullable=False),
    sa.Column("command_id", sa.String(64), nullable=False),
    sa.Column("revision", sa.Integer, nullable=False),
    sa.Column("changed_at", sa.DateTime, nullable=False, server_default=sa.func.now()),
)

INCIDENTS: Final = sa.Table(
    "remit_incidents",
    _METADATA,
    sa.Column("key", sa.String(512), primary_key=True),
    sa.Column("publication_key", sa.String(512), nullable=False),
    sa.Column("site", sa.String(128), nullable=False),
    sa.Column("article_id", sa.String(128), nullable=False),
    sa.Column("version", sa.Integer, nullable=False),
    sa.Column("post_id", sa.String(64), nullable=False),
    sa.Column("url", sa.Text, nullable=False),
    sa.Column("reason", sa.Text, nullable=False),
    sa.Column("command_id", sa.String(64), nullable=False),
    sa.Column("revision", sa.Integer, nullable=False),
    sa.Column("opened_at", sa.DateTime, nullable=False, server_default=sa.func.now()),
)


class SqlPublications:
    system: Final = "publications"

    def __init__(self, url: str, *, bounds: Bounds | None = None) -> None:
        self.database = Database(url, bounds=bounds)

    @property
    def bounds(self) -> Bounds:
        return self.database.bounds

    def create_table(self) -> None:
        """Create missing tables. Raises Unprepared if the database refuses."""
        self.database.create(PUBLICATIONS)
        self.database.create(INCIDENTS)

    def stage(self, record: PublicationRecord) -> Prepared:
        return self.database.prepare_write(
            "stage", asdict(record), lambda connection: _stage_publication(connection, record)
        )

    def cancel(self, *, key: str) -> Prepared:
        return self.database.prepare_write(
            "cancel", {"key": key}, lambda connection: _cancel_publication(connection, key)
        )

    def record(self, record: PublicationRecord) -> Prepared:
        return self.database.prepare_write(
            "record", asdict(record), lambda connection: _record_publication(connection, record)
        )

    def withdraw(self, *, key: str) -> Prepared:
        return self.database.prepare_write(
            "withdraw", {"key": key}, lambda connection: _withdraw_publication(connection, key)
        )

    def open_incident(self, incident: Incident) -> Prepared:
        return self.database.prepare_write(
            "incident", asdict(incident), lambda connection: _open_incident(connection, incident)
        )

    async def observe_incident(self, incident: Incident) -> LookupResult:
        return await self.database.read(lambda connection: _look_up_incident(connection, incident))

    async def observe(self, *, key: str, status: str) -> LookupResult:
        row = await self.database.read(lambda connection: select_row(connection, PUBLICATIONS, key))
        return row if isinstance(row, CannotTell) else _lookup_result(row, status)

    async def marked(self, limit: int) -> Listing | CannotTell:
        """List the newest rows. Each row's key is a Remit marker."""
        newest = sa.select(PUBLICATIONS).order_by(PUBLICATIONS.c.changed_at.desc()).limit(limit)
        rows = await self.database.read(lambda connection: list(connection.execute(newest)))
        if isinstance(rows, CannotTell):
            return rows
        marked = tuple(MarkedObject(marker=row.key, resource_id=row.key, state=row.status) for row in rows)
        return Listing(marked=marked, whole=len(rows) < limit)

    async def probe(self) -> tuple[Symptom, ...]:
        found = [await self.database.probe(table, "publications") for table in (PUBLICATIONS, INCIDENTS)]
        return tuple(dict.fromkeys(symptom for symptoms in found for symptom in symptoms))

    async def aclose(self) -> None:
        """Wait for running transactions to finish."""
        await self.database.aclose()


def _stage_publication(connection: sa.Connection, record: PublicationRecord) -> WriteOutcome:
    row = select_row(connection, PUBLICATIONS, record.key, locked=True)
    if row is not None and row.status != STAGED:
        return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
    return upsert_row(connection, PUBLICATIONS, row, {**asdict(record), "status": STAGED})


def _record_publication(connection: sa.Connection, record: PublicationRecord) -> WriteOutcome:
    row = select_row(connection, PUBLICATIONS, record.key, locked=True)
    if row is not None and row.status in (CANCELLED, WITHDRAWN):
        return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
    return upsert_row(connection, PUBLICATIONS, row, {**asdict(record), "status": PUBLISHED})


def _cancel_publication(connection: sa.Connection, key: str) -> WriteOutcome:
    return _change_status(connection, key, STAGED, CANCELLED)


def _withdraw_publication(connection: sa.Connection, key: str) -> WriteOutcome:
    return _change_status(connection, key, PUBLISHED, WITHDRAWN)


def _change_status(connection: sa.Connection, key: str, before: str, after: str) -> WriteOutcome:
    row = select_row(connection, PUBLICATIONS, key, locked=True)
    if row is None or row.status not in (before, after):
        return Refused(failure=FailureClass.CONFLICT, code=f"not_{before}")
    return upsert_row(connection, PUBLICATIONS, row, {"key": key, "status": after})


def _open_incident(connection: sa.Connection, incident: Incident) -> WriteOutcome:
    known = _look_up_incident(connection, incident)
    if isinstance(known, Foreign):
        return Refused(failure=FailureClass.CONFLICT, code=known.code)
    if isinstance(known, Absent):
        connection.execute(sa.insert(INCIDENTS).values(**asdict(incident), revision=1))
    return Landed(receipt=row_receipt(incident.key, 1, status=OPEN))


def _look_up_incident(connection: sa.Connection, incident: Incident) -> LookupResult:
    row = select_row(connection, INCIDENTS, incident.key)
    if row is None:
        return Absent()
    receipt = row_receipt(row.key, row.revision, status=OPEN)
    if row_has_values(row, asdict(incident)):
        return Present(receipt=receipt)
    return Foreign(code="incident_differs", receipt=receipt)


def _lookup_result(row: Row | None, status: str) -> LookupResult:
    if row is None:
        return Absent()
    receipt = row_receipt(row.key, row.revision, status=row.status)
    if row.status == status:
        return Present(receipt=receipt, unedited=(receipt,))
    if row.status in EARLIER.get(status, ()):
        return Absent(receipt=receipt)
    return Foreign(code=f"already_{row.status}", receipt=receipt)
