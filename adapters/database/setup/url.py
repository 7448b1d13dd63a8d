"""Tells from a pasted URL or path which kind of database it is. No error repeats a part that could be a password."""

import os
import re
from typing import Final, NamedTuple

from adapters.database.setup.connection_strings import as_url
from adapters.database.setup.plan import SetupError
from remit import ErrorCode

EXAMPLE: Final = "Use postgresql://OWNER@HOST/DATABASE, mysql://OWNER@HOST/DATABASE, or the path of a SQLite file."
SCHEME: Final = re.compile(r"(?P<name>[a-zA-Z][\w-]+)(\+\w+)?:(?P<rest>.*)", re.DOTALL)
# Dashboards print these in place of the password: [YOUR-PASSWORD], {your_password}, <password> or asterisks.
PASSWORD_PLACEHOLDER: Final = re.compile(r"[\[{<](your|db)?[-_ ]?password[\]}>]|\*{4,}", re.IGNORECASE)
_SERVER_KINDS: Final = {
    **dict.fromkeys(("postgres", "postgresql", "pgsql", "psql", "pdo-pgsql", "ecto"), "postgresql"),
    **dict.fromkeys(("postgis", "timescale", "timescaledb", "timescalegis"), "postgresql"),
    **dict.fromkeys(("mysqlgis", "mysql-connector", "pdo-mysql"), "mysql"),
    **dict.fromkeys(("mysql", "mysql2", "mysqli", "trilogy", "mariadb"), "mysql"),
}
_FILE_SCHEMES: Final = ("sqlite", "sqlite3", "file")
_UNSUPPORTED: Final = {
    "mysqlx": "MySQL's X Protocol",
    "mssql": "SQL Server",
    "sqlserver": "SQL Server",
    "oracle": "Oracle",
    "mongodb": "MongoDB",
}


class Target(NamedTuple):
    """A kind of database, and its URL or path without the quotes or variable name that were pasted with it."""

    kind: str
    text: str


def parse_target(text: str) -> Target:
    """Read the value of --database. Raises SetupError."""
    if not os.path.isfile(os.path.expanduser(text)):
        text = as_url(text)
    match = SCHEME.match(text)
    scheme = match["name"].lower() if match else ""
    is_path = re.fullmatch(r"[^:@=]+", text) or os.path.isfile(os.path.expanduser(text))
    if is_path or scheme in _FILE_SCHEMES:
        return Target("sqlite", text)
    if match and scheme in _SERVER_KINDS and match["rest"].startswith("//"):
        return Target(_SERVER_KINDS[scheme], text)
    if scheme in _UNSUPPORTED:
        fix = f"{EXAMPLE} Or put that database's MCP server behind Remit: `remit wrap NAME -- COMMAND`."
        raise SetupError("unsupported_database", f"{_UNSUPPORTED[scheme]} is not supported.", fix)
    if scheme == "prisma":
        raise SetupError(
            ErrorCode.INVALID_URL, "This URL is for Prisma's own protocol.", "Use the direct connection string."
        )
    raise SetupError(ErrorCode.INVALID_URL, "--database is neither a database's URL nor an existing file.", EXAMPLE)
