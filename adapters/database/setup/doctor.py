"""The connector's check for `remit doctor`: what makes the database unusable, and then what deserves a warning."""

from abc import abstractmethod

from adapters.database.connection.client import Database
from adapters.database.connection.errors import missing_marker_table
from adapters.database.parts import Part
from adapters.database.settings import Settings
from adapters.database.setup.privacy_check import privacy_warnings
from remit import Rejected


class Doctor(Part):
    """The checks of one kind of database."""

    @abstractmethod
    async def reader_problem(self, client: Database) -> Rejected | None:
        """Return the problem if the reader has too many rights."""

    @abstractmethod
    async def warnings(self, client: Database) -> list[Rejected]:
        """Return what limits agents or needs the operator's attention. Raise what makes the database unusable."""

    async def read_warnings(self, client: Database) -> list[Rejected]:
        """Like `warnings`, for a database without a writer."""
        return []


async def check(client: Database) -> list[Rejected]:
    """Raise Rejected or Unavailable if the database cannot be used, and otherwise return the warnings."""
    doctor = Doctor.of(client.settings.kind)()
    if not client.settings.read_only:
        await _require_marker_table(client)
    if problem := await doctor.reader_problem(client):
        raise Rejected(problem.code, f"{problem.message} Revoke those rights.")
    own = await (doctor.read_warnings if client.settings.read_only else doctor.warnings)(client)
    return own + certificate_warnings(client.settings) + await privacy_warnings(client)


def certificate_warnings(settings: Settings) -> list[Rejected]:
    """Name each remote server whose certificate is not checked."""
    servers = [settings, settings.for_replica()] if settings.read_url else [settings]
    warnings = []
    for server in servers:
        if advice := server.location.certificate_advice():
            problem = f"The certificate of the {server.describe()} is not checked, so another server could pose as it."
            warnings.append(Rejected("certificate_unchecked", f"{problem} {advice}"))
    return warnings


async def _require_marker_table(client: Database) -> None:
    settings = client.settings
    async with client.writing() as session:
        try:
            await session.run(f"SELECT summary FROM {settings.marker} LIMIT 0")  # noqa: S608 - the name is quoted
        except Rejected as error:
            if condition := missing_marker_table(error, settings):
                raise condition from None
            problem = f"The table {settings.location.marker[1]} cannot be used: {error.message}"
            raise Rejected("marker_missing", f"{problem} Run `remit wrap NAME --database URL` again.") from None
