"""Where a PostgreSQL database is, and how the things in it are named."""

import psycopg
from psycopg.conninfo import conninfo_to_dict

from adapters.database.postgresql.tls import (
    CHECK_ADVICE,
    is_remote_and_unchecked,
    is_remote_without_mode,
    url_parameters,
)
from adapters.database.settings import MARKER_TABLE, PASSWORD_IN_URL, Location


class PostgresqlLocation(Location):
    """A PostgreSQL database."""

    ignores_case = False
    has_schemas = True

    @property
    def product(self) -> str:
        """The database system's name."""
        return "PostgreSQL"

    @property
    def marker(self) -> tuple[str, str]:
        """The marker table's schema and name."""
        return self.settings.marker_schema, MARKER_TABLE

    def validate(self) -> None:
        """Raise ValueError unless libpq accepts the URL, and it has no password."""
        try:
            parameters = conninfo_to_dict(self.settings.url)
        except psycopg.Error:
            raise ValueError("url is not a PostgreSQL URL") from None
        if {"password", "sslpassword"} & set(parameters):
            raise ValueError(PASSWORD_IN_URL)

    def describe(self) -> str:
        """Name the database for approvers."""
        parameters = conninfo_to_dict(self.settings.url)
        host = parameters.get("host") or parameters.get("hostaddr") or "this machine"
        port = parameters.get("port", "5432")
        return f"PostgreSQL database {parameters.get('dbname', '')} on {host}" + ("" if port == "5432" else f":{port}")

    def certificate_advice(self) -> str:
        """Say how to check the server's certificate, if the server is remote and the URL does not do that."""
        return CHECK_ADVICE if is_remote_and_unchecked(url_parameters(self.settings.connection_url)) else ""

    def is_unprotected(self) -> bool:
        """Return whether the server is remote, and no TLS mode is chosen or remembered for it."""
        return is_remote_without_mode(url_parameters(self.settings.connection_url))

    def is_one_server(self) -> bool:
        """Return whether the URL names only one server."""
        parameters = url_parameters(self.settings.url)
        return "," not in parameters.get("host", "") + parameters.get("hostaddr", "")

    def is_remits(self, name: tuple[str, ...]) -> bool:
        """Return whether this is in the marker table's schema."""
        return name[0] == self.settings.marker_schema
