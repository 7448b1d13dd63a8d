"""The database connector: reads, and previewed writes with an undo, on PostgreSQL and SQLite."""

from __future__ import annotations

from adapters._database._write import SQL_WRITE
from adapters._database.connection import Database
from adapters._database.reads import SQL_READ
from adapters._database.reads_schema import SCHEMA_READ
from adapters._database.settings import Settings
from adapters._database.setup_doctor import check
from execution.api._connector import Connector

connector = Connector(
    settings=Settings,
    connect=Database,
    tools=[
        SCHEMA_READ,
        SQL_READ,
        SQL_WRITE,
    ],
    target=Settings.describe,
    check=check,
    instructions="Read the schema first. Find the rows with a SELECT, then propose all statements of one job together.",
)
