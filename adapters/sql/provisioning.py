"""A company's own tables of applications, service records and entitlements: the port `Services`.

Applications are read alone: a table that the company fills, or a view over its own. What is written is compared with
them in the same transaction, so that nothing is opened for an application that was changed a moment before. How a
transaction is made, and what it proves, stands in `adapters.sql.connection`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, fields
from typing import Any, Final

import sqlalchemy as sa

from adapters.sql.connection import Database, Row, holds, put, receipt_of, row_of
from execution.core.outcomes import (
    Absent,
    Answer,
    CannotTell,
    FailureClass,
    Foreign,
    Present,
    Receipt,
    Refused,
    Sighting,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Application, Listing, Marked, Service, Symptom
from execution.text.invisible_chars import misleads_in_a_line

OPEN: Final = "open"
CANCELLED: Final = "cancelled"
ACTIVE: Final = "active"

_METADATA: Final = sa.MetaData()
APPLICATIONS: Final = sa.Table(
    "remit_applications",
    _METADATA,
    sa.Column("application_id", sa.String(128), primary_key=True),
    sa.Column("customer", sa.Text, nullable=False),
    sa.Column("product", sa.Text, nullable=False),
    sa.Column("email", sa.Text, nullable=False),
    sa.Column("approved_version", sa.Integer, nullable=False),
    sa.Column("signed_version", sa.Integer, nullable=False),
    sa.Column("material_version", sa.Integer, nullable=False),
    sa.Column("paid", sa.Boolean, nullable=False),
    sa.Column("changed_at", sa.DateTime, nullable=False, server_default=sa.func.now()),
)


def _services(name: str) -> sa.Table:
    return sa.Table(
        name,
        _METADATA,
        sa.Column("key", sa.String(512), primary_key=True),
        sa.Column("application_id", sa.String(128), nullable=False),
        sa.Column("version", sa.Integer, nullable=False),
        sa.Column("customer", sa.Text, nullable=False),
        sa.Column("product", sa.Text, nullable=False),
        sa.Column("email", sa.Text, nullable=False),
        sa.Column("status", sa.String(16), nullable=False),
        sa.Column("command_id", sa.String(64), nullable=False),
        sa.Column("revision", sa.Integer, nullable=False),
        sa.Column("changed_at", sa.DateTime, nullable=False, server_default=sa.func.now()),
    )


RECORDS: Final = _services("remit_service_records")
ENTITLEMENTS: Final = _services("remit_entitlements")
_IS_ACTIVE: Final = ENTITLEMENTS.c.status == ACTIVE
sa.Index(
    "remit_entitlements_one",
    ENTITLEMENTS.c.application_id,
    unique=True,
    sqlite_where=_IS_ACTIVE,
    postgresql_where=_IS_ACTIVE,
)


class SqlServices:
    """The tables in that database."""

    system: Final = "services"

    def __init__(self, url: str, *, bounds: Bounds | None = None) -> None:
        self.database = Database(url, bounds=bounds)

    @property
    def bounds(self) -> Bounds:
        return self.database.bounds

    def create_table(self) -> None:
        """Make them where they are missing; for setting up. Raises Unprepared when the database does not let us."""
        for table in (APPLICATIONS, RECORDS, ENTITLEMENTS):
            self.database.create(table)

    async def application(self, application_id: str) -> Application | CannotTell | None:
        return await self.database.read(lambda connection: _application(connection, application_id))

    async def recorded(self, *, key: str) -> Service | CannotTell | None:
        return await self.database.read(lambda connection: _written_down(connection, RECORDS, key))

    async def entitled(self, *, key: str) -> Service | CannotTell | None:
        return await self.database.read(lambda connection: _written_down(connection, ENTITLEMENTS, key))

    def record(self, service: Service) -> Prepared:
        return self.database.prepared("record", asdict(service), lambda connection: _record(connection, service))

    def cancel(self, *, key: str) -> Prepared:
        return self.database.prepared("cancel", {"key": key}, lambda connection: _cancel(connection, key))

    async def observe_record(self, *, key: str, status: str) -> Sighting:
        row = await self.database.read(lambda connection: row_of(connection, RECORDS, key))
        if row is None or isinstance(row, CannotTell):
            return row or Absent()
        receipt = _receipt(row)
        if row.status == status:
            return Present(receipt=receipt, unedited=(receipt,))
        return Absent(receipt=receipt) if row.status == OPEN else Foreign(code=f"already_{row.status}", receipt=receipt)

    def entitle(self, service: Service) -> Prepared:
        return self.database.prepared("entitle", asdict(service), lambda connection: _entitle(connection, service))

    async def observe_entitlement(self, *, key: str, application_id: str) -> Sighting:
        return await self.database.read(lambda connection: _entitlement(connection, key, application_id))

    async def marked(self, limit: int) -> Listing | CannotTell:
        """What commands have written; rows that people made name none."""
        rows = await self.database.read(lambda connection: _written(connection, limit))
        if isinstance(rows, CannotTell):
            return rows
        marked = tuple(Marked(marker=row.key, resource_id=row.key, state=row.status) for row in rows)
        return Listing(marked=marked, whole=len(rows) < limit)

    async def probe(self) -> tuple[Symptom, ...]:
        read = await self.database.probe(APPLICATIONS, "service", written=False)
        written = [await self.database.probe(table, "service") for table in (RECORDS, ENTITLEMENTS)]
        return tuple(dict.fromkeys(symptom for symptoms in (read, *written) for symptom in symptoms))

    async def aclose(self) -> None:
        """Let running transactions end."""
        await self.database.aclose()


def _application(connection: sa.Connection, application_id: str) -> Application | CannotTell | None:
    """Read as the database has it: a view may say anything, and a word is no yes."""
    columns = [sa.type_coerce(column, sa.types.NullType()).label(column.name) for column in APPLICATIONS.columns]
    found = connection.execute(sa.select(*columns).where(APPLICATIONS.c.application_id == application_id)).all()
    if len(found) > 1:
        return CannotTell(code="application_ambiguous", hopeless=True)
    return _understood(found[0]._asdict()) if found else None


def _understood(row: Mapping[str, Any]) -> Application | CannotTell:
    """The application, or which column says something else than it should."""
    for name, value in row.items():
        if not _is_meant(name, value):
            return CannotTell(code=f"unreadable_{name}", hopeless=True)
    return Application(**{**row, "paid": bool(row["paid"]), "changed_at": str(row["changed_at"])})


def _is_meant(name: str, value: Any) -> bool:
    match name:
        case "changed_at":
            return value is not None
        case "paid":
            return value in (0, 1) and not isinstance(value, float)
        case "approved_version" | "signed_version" | "material_version":
            return isinstance(value, int) and not isinstance(value, bool)
        case _:
            return isinstance(value, str) and value != "" and not misleads_in_a_line(value)


def _written_down(connection: sa.Connection, table: sa.Table, key: str) -> Service | None:
    row = row_of(connection, table, key)
    return None if row is None else Service(**{field.name: getattr(row, field.name) for field in fields(Service)})


def _record(connection: sa.Connection, service: Service) -> Answer:
    row = row_of(connection, RECORDS, service.key, locked=True)
    if row is not None and row.status != OPEN:
        return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
    return _write(connection, RECORDS, row, {**asdict(service), "status": OPEN})


def _cancel(connection: sa.Connection, key: str) -> Answer:
    row = row_of(connection, RECORDS, key, locked=True)
    if row is None or row.status not in (OPEN, CANCELLED):
        return Refused(failure=FailureClass.CONFLICT, code="not_open")
    return put(connection, RECORDS, row, {"key": key, "status": CANCELLED})


def _entitle(connection: sa.Connection, service: Service) -> Answer:
    row = row_of(connection, ENTITLEMENTS, service.key, locked=True)
    if row is not None and row.status != ACTIVE:
        return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
    if _other(connection, service.key, service.application_id) is not None:
        return Refused(failure=FailureClass.CONFLICT, code="already_entitled")
    return _write(connection, ENTITLEMENTS, row, {**asdict(service), "status": ACTIVE})


def _write(connection: sa.Connection, table: sa.Table, row: Row | None, said: Mapping[str, Any]) -> Answer:
    """What stands there already stays, whatever has become of the application since."""
    if (row is None or not holds(row, said)) and not _is_said(connection, said):
        return Refused(failure=FailureClass.BUSINESS, code="application_changed")
    return put(connection, table, row, said)


def _entitlement(connection: sa.Connection, key: str, application_id: str) -> Sighting:
    row = row_of(connection, ENTITLEMENTS, key)
    if row is not None:
        receipt = _receipt(row)
        ended = Foreign(code=f"already_{row.status}", receipt=receipt)
        return Present(receipt=receipt) if row.status == ACTIVE else ended
    other = _other(connection, key, application_id)
    return Absent() if other is None else Foreign(code="already_entitled", receipt=_receipt(other))


def _written(connection: sa.Connection, limit: int) -> list[Row]:
    """The newest of both tables."""
    ours = (
        sa.select(table.c.key, table.c.status, table.c.changed_at).where(table.c.command_id != "")
        for table in (RECORDS, ENTITLEMENTS)
    )
    newest = sa.union_all(*ours).subquery()
    return list(connection.execute(sa.select(newest).order_by(newest.c.changed_at.desc()).limit(limit)))


def _other(connection: sa.Connection, key: str, application_id: str) -> Row | None:
    """Another entitlement of the same application."""
    theirs = sa.select(ENTITLEMENTS).where(ENTITLEMENTS.c.application_id == application_id, _IS_ACTIVE)
    return connection.execute(theirs.where(ENTITLEMENTS.c.key != key)).first()


def _is_said(connection: sa.Connection, said: Mapping[str, Any]) -> bool:
    """Whether the application still says all of it, is paid for, and of one version."""
    now = _application(connection, said["application_id"])
    if not isinstance(now, Application) or not now.paid:
        return False
    same = all(getattr(now, name) == said[name] for name in ("customer", "product", "email"))
    return same and {now.approved_version, now.signed_version, now.material_version} == {said["version"]}


def _receipt(row: Row) -> Receipt:
    return receipt_of(row.key, row.revision, status=row.status)
