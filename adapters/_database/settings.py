"""The settings of one database, which `remit wrap NAME --database` writes to remit.toml."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final, Self

import psycopg
from psycopg.conninfo import conninfo_to_dict
from pydantic import BaseModel, ConfigDict, Field, model_validator

from remit import Secret

SQLITE_SCHEMA: Final = "main"
MARKER_TABLE: Final = "remit_writes"
POLICY_SETTING: Final = re.compile(r"[A-Za-z_]\w*(\.[A-Za-z_]\w*)+=[^\0]*")
"""PostgreSQL's own settings, such as `role`, have no dot."""


class Settings(BaseModel):
    """A PostgreSQL database (`url`) or a SQLite file (`path`)."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    url: str = Field(default="", description="The PostgreSQL URL, without a login.")
    path: str = Field(default="", description="The absolute path of the SQLite file.")
    reader: str = Field(default="", description="The login for reads and previews.")
    reader_password: Secret | None = None
    writer: str = Field(default="", description="The login for approved writes.")
    writer_password: Secret | None = None
    login_suffix: str = Field(default="", description="What a pooler needs after each login's name, such as .PROJECT.")
    marker_schema: str = Field(default="remit", description="The PostgreSQL schema that holds the marker table.")
    search_path: tuple[str, ...] = Field(
        default=(), description="The schemas in which unqualified names are looked up."
    )
    leave_out: tuple[str, ...] = Field(default=(), description="Each is SCHEMA, SCHEMA.TABLE or SCHEMA.TABLE.COLUMN.")
    include: tuple[str, ...] = Field(default=(), description="Names that setup must not leave out by default.")
    mask: tuple[str, ...] = Field(default=(), description="The left-out columns of which reads get a pseudonym.")
    all_rows: bool = Field(default=False, description="Setup adds row security policies for the two logins.")
    policy_settings: tuple[str, ...] = Field(default=(), description="Each is NAME=VALUE, for row security policies.")
    confirmed_publications: tuple[str, ...] = Field(
        default=(), description="Publications of all tables whose subscribers have the marker table."
    )
    read_rows_max: int = Field(default=1000, ge=1, le=100_000)
    read_timeout_s: float = Field(default=15.0, gt=0, le=40)
    write_timeout_s: float = Field(default=45.0, gt=0, le=120)
    lock_timeout_s: float = Field(default=3.0, gt=0, le=120)

    @model_validator(mode="after")
    def _validate_target(self) -> Self:
        if bool(self.url) == bool(self.path):
            raise ValueError("set either url (PostgreSQL) or path (SQLite)")
        if self.path and not Path(self.path).is_absolute():
            raise ValueError("path must be absolute")
        if not set(self.mask) <= set(self.leave_out):
            raise ValueError("each name in mask must be in leave_out too; set both with `remit wrap --mask`")
        if self.url and not (self.reader and self.writer):
            raise ValueError("set reader and writer to the names of two logins")
        if not all(map(POLICY_SETTING.fullmatch, self.policy_settings)):
            raise ValueError("each of policy_settings must be NAME=VALUE, with a dot in NAME, as in app.tenant=7")
        try:
            parameters = conninfo_to_dict(self.url)
        except psycopg.Error:
            raise ValueError("url is not a PostgreSQL URL") from None
        if {"password", "sslpassword"} & set(parameters):
            raise ValueError("url must not contain a password; use reader_password_file and writer_password_file")
        return self

    @property
    def kind(self) -> str:
        """The name of the folder that holds this database's own code."""
        return "sqlite" if self.path else "postgresql"

    @property
    def is_sqlite(self) -> bool:
        """Whether the database is a SQLite file."""
        return bool(self.path)

    @property
    def marker(self) -> str:
        """The marker table's qualified and quoted name."""
        return quoted(SQLITE_SCHEMA if self.is_sqlite else self.marker_schema, MARKER_TABLE)

    def hides(self, *name: str) -> bool:
        """Return whether agents must not see this schema, table or column. SQLite's schema is `main`."""
        prefixes = {".".join(name[:length]) for length in range(1, len(name) + 1)}
        if not self.is_sqlite:
            return name[0] == self.marker_schema or not prefixes.isdisjoint(self.leave_out)
        hidden = {entry.lower() for entry in (*self.leave_out, f"{SQLITE_SCHEMA}.{MARKER_TABLE}")}
        return any(prefix.lower() in hidden for prefix in prefixes)

    def masks(self, schema: str, table: str, column: str) -> bool:
        """Return whether reads get a pseudonym of this left-out column, and approvers its value."""
        name = f"{schema}.{table}.{column}"
        return name.lower() in map(str.lower, self.mask) if self.is_sqlite else name in self.mask

    def describe(self) -> str:
        """Name the database for approvers."""
        if self.is_sqlite:
            return f"SQLite database {self.path}"
        parameters = conninfo_to_dict(self.url)
        host = parameters.get("host") or parameters.get("hostaddr") or "this machine"
        port = parameters.get("port", "5432")
        return f"PostgreSQL database {parameters.get('dbname', '')} on {host}" + ("" if port == "5432" else f":{port}")


def quoted(*name: str) -> str:
    """Return a qualified SQL identifier."""
    return ".".join('"' + part.replace('"', '""') + '"' for part in name)


def literal(text: str) -> str:
    """Return a SQL string literal. PostgreSQL needs `standard_conforming_strings`, which every session here sets."""
    return "'" + text.replace("'", "''") + "'"
