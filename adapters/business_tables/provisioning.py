"""The `ServiceRecords` port over a company's tables of applications, service records and entitlements.

Remit only reads applications, from a table that the company fills or a view over its own data. Each write is checked
against the application in the same transaction, with the row locked where possible, so nothing is provisioned for an
application that has just changed. See `adapters.business_tables.connection` for how transactions are run.
"""

from collections.abc import Mapping
from dataclasses import asdict, fields
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

import sqlalchemy as sa
from sqlalchemy.exc import DataError, IntegrityError, SQLAlchemyError

from adapters.business_tables.connection import Database, Row, row_has_values, row_receipt, select_row, upsert_row
from adapters.business_tables.dialects import SUPPORTED
from adapters.business_tables.errors import sqlstate
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    LookupResult,
    Present,
    Receipt,
    Refused,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Application, Listing, MarkedObject, Service, Severity, Symptom
from execution.text.invisible_chars import has_misleading_chars

OPEN: Final = "open"
CANCELLED: Final = "cancelled"
ACTIVE: Final = "active"
_CANNOT_LOCK: Final = ("42501", "0A000", "42809")
"""SQLSTATEs of FOR SHARE without the UPDATE privilege, on a view with aggregates, and on a materialized view."""
_NOT_LOCKED: Final = Symptom(
    code="application_not_locked",
    severity=Severity.WARNING,
    detail="rows of remit_applications cannot be locked, so a change just before an entitlement commits can be missed",
    fix="On PostgreSQL, use a table or a simple view and grant the database user UPDATE on one of its columns.",
)
_NO_PARTIAL_INDEX: Final = Symptom(
    code="no_partial_index",
    severity=Severity.WARNING,
    detail="on this database an application cannot get a new entitlement while an ended one is in the table",
    fix="Use PostgreSQL or SQLite, or move ended entitlements to another table.",
)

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


def _service_table(name: str) -> sa.Table:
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


RECORDS: Final = _service_table("remit_service_records")
ENTITLEMENTS: Final = _service_table("remit_entitlements")
_IS_ACTIVE: Final = ENTITLEMENTS.c.status == ACTIVE
sa.Index(
    "remit_entitlements_one",
    ENTITLEMENTS.c.application_id,
    unique=True,
    sqlite_where=_IS_ACTIVE,
    postgresql_where=_IS_ACTIVE,
)


class SqlServices:
    """The provisioning tables of one service."""

    system: Final = "services"

    def __init__(self, url: str, *, bounds: Bounds | None = None) -> None:
        self.database = Database(url, bounds=bounds)

    @property
    def bounds(self) -> Bounds:
        return self.database.bounds

    def create_table(self) -> None:
        """Create missing tables. Raises Unprepared if the database refuses."""
        for table in (APPLICATIONS, RECORDS, ENTITLEMENTS):
            self.database.create(table)

    async def application(self, application_id: str) -> Application | CannotTell | None:
        return await self.database.read(lambda connection: _read_application(connection, application_id))

    async def recorded(self, *, key: str) -> Service | CannotTell | None:
        return await self.database.read(lambda connection: _read_service(connection, RECORDS, key))

    async def entitled(self, *, key: str) -> Service | CannotTell | None:
        return await self.database.read(lambda connection: _read_service(connection, ENTITLEMENTS, key))

    def record(self, service: Service) -> Prepared:
        return self.database.prepare_write(
            "record", asdict(service), lambda connection: _write_service_record(connection, service)
        )

    def cancel(self, *, key: str) -> Prepared:
        return self.database.prepare_write(
            "cancel", {"key": key}, lambda connection: _cancel_service_record(connection, key)
        )

    async def observe_record(self, *, key: str, status: str) -> LookupResult:
        row = await self.database.read(lambda connection: select_row(connection, RECORDS, key))
        if row is None or isinstance(row, CannotTell):
            return row or Absent()
        receipt = _service_receipt(row)
        if row.status == status:
            return Present(receipt=receipt, unedited=(receipt,))
        return Absent(receipt=receipt) if row.status == OPEN else Foreign(code=f"already_{row.status}", receipt=receipt)

    def entitle(self, service: Service) -> Prepared:
        return self.database.prepare_write(
            "entitle", asdict(service), lambda connection: _write_entitlement(connection, service)
        )

    async def observe_entitlement(self, *, key: str, application_id: str) -> LookupResult:
        return await self.database.read(lambda connection: _look_up_entitlement(connection, key, application_id))

    async def marked(self, limit: int) -> Listing | CannotTell:
        """List the rows written by commands. Rows that people added have no command id."""
        rows = await self.database.read(lambda connection: _newest_rows(connection, limit))
        if isinstance(rows, CannotTell):
            return rows
        marked = tuple(MarkedObject(marker=row.key, resource_id=row.key, state=row.status) for row in rows)
        return Listing(marked=marked, whole=len(rows) < limit)

    async def probe(self) -> tuple[Symptom, ...]:
        read = await self.database.probe(APPLICATIONS, "service", written=False)
        written = [await self.database.probe(table, "service") for table in (RECORDS, ENTITLEMENTS)]
        found = [symptom for symptoms in (read, *written) for symptom in symptoms]
        dialect = self.database.engine.dialect.name
        if dialect not in SUPPORTED:
            found += [_NOT_LOCKED, _NO_PARTIAL_INDEX]
        elif dialect == "postgresql" and read[0].severity is Severity.FINE:
            locks = await self.database.read(lambda connection: _lock_applications(connection, sa.false()))
            found += [_NOT_LOCKED] if locks is False else []
        return tuple(dict.fromkeys(found))

    async def aclose(self) -> None:
        """Wait for running transactions to finish."""
        await self.database.aclose()


def _read_application(connection: sa.Connection, application_id: str) -> Application | CannotTell | None:
    """Read the application without type conversion, so that a view's text 'no' is never taken for true."""
    found = _application_rows(connection, application_id)
    if len(found) > 1:
        return CannotTell(code="application_ambiguous", hopeless=True)
    if not found:
        return None
    row = found[0]._asdict()
    if isinstance(row["application_id"], int | Decimal | UUID):
        if str(row["application_id"]) != application_id:
            return None  # "007" finds 7, but tokens and business keys need a single spelling
        row["application_id"] = application_id
    return _validate_application(row)


def _application_rows(connection: sa.Connection, application_id: str) -> list[Row]:
    query = sa.select(*(_without_type_conversion(column).label(column.name) for column in APPLICATIONS.columns))
    if connection.dialect.name != "postgresql":
        return list(connection.execute(query.where(_has_id(application_id))))
    try:
        with connection.begin_nested():
            return list(connection.execute(query.where(_has_id(application_id))))
    except DataError:  # the id is not valid for the column's type; an error in the view itself is raised again
        return list(connection.execute(query.where(sa.cast(APPLICATIONS.c.application_id, sa.Text) == application_id)))


def _without_type_conversion(value: object) -> sa.ColumnElement[Any]:
    return sa.type_coerce(value, sa.types.NullType())


def _has_id(application_id: str) -> sa.ColumnElement[bool]:
    """Let the database convert the id to the column's type, so that it can use the column's index."""
    return _without_type_conversion(APPLICATIONS.c.application_id) == _without_type_conversion(application_id)


def _lock_applications(connection: sa.Connection, which: sa.ColumnElement[bool]) -> bool:
    """Lock rows on PostgreSQL until the transaction ends. Returns False if the view or privileges do not allow it."""
    try:
        with connection.begin_nested():
            connection.execute(sa.select(APPLICATIONS.c.application_id).where(which).with_for_update(read=True)).all()
    except SQLAlchemyError as error:
        if sqlstate(error) not in _CANNOT_LOCK:
            raise
        return False
    return True


def _validate_application(row: Mapping[str, Any]) -> Application | CannotTell:
    """Return the application, or a code that names its first invalid column."""
    for name, value in row.items():
        if not _is_valid_column_value(name, value):
            return CannotTell(code=f"unreadable_{name}", hopeless=True)
    return Application(**{**row, "paid": bool(row["paid"]), "changed_at": str(row["changed_at"])})


def _is_valid_column_value(name: str, value: Any) -> bool:
    match name:
        case "changed_at":
            return value is not None
        case "paid":
            return value in (0, 1) and not isinstance(value, float)
        case "approved_version" | "signed_version" | "material_version":
            return isinstance(value, int) and not isinstance(value, bool)
        case _:
            return isinstance(value, str) and value != "" and not has_misleading_chars(value)


def _read_service(connection: sa.Connection, table: sa.Table, key: str) -> Service | None:
    row = select_row(connection, table, key)
    return None if row is None else Service(**{field.name: getattr(row, field.name) for field in fields(Service)})


def _write_service_record(connection: sa.Connection, service: Service) -> WriteOutcome:
    row = select_row(connection, RECORDS, service.key, locked=True)
    if row is not None and row.status != OPEN:
        return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
    return _write_if_application_matches(connection, RECORDS, row, {**asdict(service), "status": OPEN})


def _cancel_service_record(connection: sa.Connection, key: str) -> WriteOutcome:
    row = select_row(connection, RECORDS, key, locked=True)
    if row is None or row.status not in (OPEN, CANCELLED):
        return Refused(failure=FailureClass.CONFLICT, code="not_open")
    return upsert_row(connection, RECORDS, row, {"key": key, "status": CANCELLED})


def _write_entitlement(connection: sa.Connection, service: Service) -> WriteOutcome:
    row = select_row(connection, ENTITLEMENTS, service.key, locked=True)
    if row is not None and row.status != ACTIVE:
        return Refused(failure=FailureClass.CONFLICT, code=f"already_{row.status}")
    if _other_entitlement(connection, service.key, service.application_id) is not None:
        return Refused(failure=FailureClass.CONFLICT, code="already_entitled")
    try:
        return _write_if_application_matches(connection, ENTITLEMENTS, row, {**asdict(service), "status": ACTIVE})
    except IntegrityError:
        # Without partial indexes (MySQL) the unique index covers ended entitlements too, and a retry cannot succeed.
        ended = sa.select(ENTITLEMENTS).where(ENTITLEMENTS.c.application_id == service.application_id, ~_IS_ACTIVE)
        if connection.dialect.name == "postgresql" or connection.execute(ended).first() is None:
            raise
        return Refused(failure=FailureClass.CONFLICT, code="ended_entitlement_exists")


def _write_if_application_matches(
    connection: sa.Connection, table: sa.Table, row: Row | None, values: Mapping[str, Any]
) -> WriteOutcome:
    """Write the row if the application still matches it. A row that is already written stays either way."""
    if row is not None and row_has_values(row, values):
        return upsert_row(connection, table, row, values)
    changed = Refused(failure=FailureClass.BUSINESS, code="application_changed")
    if not _application_matches(connection, values):
        return changed
    if connection.dialect.name == "postgresql":
        _lock_applications(connection, _has_id(values["application_id"]))
    answer = upsert_row(connection, table, row, values)
    # The lock or the write may have waited for another transaction. A refusal rolls the write back.
    return answer if _application_matches(connection, values) else changed


def _look_up_entitlement(connection: sa.Connection, key: str, application_id: str) -> LookupResult:
    row = select_row(connection, ENTITLEMENTS, key)
    if row is not None:
        receipt = _service_receipt(row)
        ended = Foreign(code=f"already_{row.status}", receipt=receipt)
        return Present(receipt=receipt) if row.status == ACTIVE else ended
    other = _other_entitlement(connection, key, application_id)
    return Absent() if other is None else Foreign(code="already_entitled", receipt=_service_receipt(other))


def _newest_rows(connection: sa.Connection, limit: int) -> list[Row]:
    """Return the newest rows of both tables."""
    ours = (
        sa.select(table.c.key, table.c.status, table.c.changed_at).where(table.c.command_id != "")
        for table in (RECORDS, ENTITLEMENTS)
    )
    newest = sa.union_all(*ours).subquery()
    return list(connection.execute(sa.select(newest).order_by(newest.c.changed_at.desc()).limit(limit)))


def _other_entitlement(connection: sa.Connection, key: str, application_id: str) -> Row | None:
    """Another entitlement of the same application."""
    theirs = sa.select(ENTITLEMENTS).where(ENTITLEMENTS.c.application_id == application_id, _IS_ACTIVE)
    return connection.execute(theirs.where(ENTITLEMENTS.c.key != key)).first()


def _application_matches(connection: sa.Connection, values: Mapping[str, Any]) -> bool:
    """Return whether the application has these values, is paid, and has one version throughout."""
    now = _read_application(connection, values["application_id"])
    if not isinstance(now, Application) or not now.paid:
        return False
    same = all(getattr(now, name) == values[name] for name in ("customer", "product", "email"))
    return same and {now.approved_version, now.signed_version, now.material_version} == {values["version"]}


def _service_receipt(row: Row) -> Receipt:
    return row_receipt(row.key, row.revision, status=row.status)
