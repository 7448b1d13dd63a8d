"""Where a MySQL or MariaDB database is, and how the things in it are named."""

import re
from dataclasses import replace

from adapters.database.connection.hosts import is_local_host
from adapters.database.mysql.address import DEFAULT_PORT, parse_address
from adapters.database.mysql.names import database_name, is_own_name, own_name
from adapters.database.settings import PASSWORD_IN_URL, Location


class MysqlLocation(Location):
    """A MySQL or MariaDB database."""

    ignores_case = True
    has_schemas = False

    @property
    def product(self) -> str:
        """The database system's name."""
        return "MariaDB" if self.settings.url.startswith("mariadb:") else "MySQL"

    @property
    def marker(self) -> tuple[str, str]:
        """The marker table's schema and name."""
        return database_name(self.settings), own_name(self.settings, "writes")

    def validate(self) -> None:
        """Raise ValueError unless the URL is complete and has no password, and MySQL has all of the settings."""
        settings = self.settings
        if re.search(r"//[^/?]*:[^?]*@|[?&]password=", settings.url):
            raise ValueError(PASSWORD_IN_URL)
        parse_address(settings.url)
        if settings.search_path or settings.all_rows or settings.policy_settings:
            raise ValueError("search_path, all_rows and policy_settings are only for PostgreSQL")
        if settings.time_zone or settings.date_order:
            raise ValueError("time_zone and date_order are only for PostgreSQL; MySQL uses the server's time zone")

    def describe(self) -> str:
        """Name the database for approvers."""
        address = parse_address(self.settings.url)
        port = "" if address.port == DEFAULT_PORT else f":{address.port}"
        place = "this machine" if address.socket else address.host + port
        return f"{self.product} database {address.database} on {place}"

    def certificate_advice(self) -> str:
        """Say how to check the server's certificate, if the server is remote and the URL does not do that."""
        address = parse_address(self.settings.connection_url)
        is_checked = address.tls.startswith("VERIFY") or (address.tls == "REQUIRED" and address.ssl_ca)
        if is_checked or address.socket or is_local_host(address.host):
            return ""
        return "Use ssl-mode=VERIFY_IDENTITY, with ssl-ca=FILE if the provider has its own authority."

    def is_unprotected(self) -> bool:
        """Return whether the server is remote, and no TLS mode is chosen or remembered for it."""
        return parse_address(self.settings.connection_url).is_remote_without_mode

    def replica_url(self) -> str:
        """Return `read_url`, with the primary's account host and its place for the procedure and the views."""
        primary = parse_address(self.settings.url)
        replica = parse_address(self.settings.read_url)
        return replace(replica, login_host=primary.login_host, remit_database=primary.remit_database).url

    def is_remits(self, name: tuple[str, ...]) -> bool:
        """Return whether this is a marker table or a masking view, or one of their columns."""
        return len(name) > 1 and is_own_name(self.settings.marker_schema, name[1])
