"""The database connector: reads, and previewed writes with an undo, on PostgreSQL and SQLite."""

from __future__ import annotations

from adapters._database.connection import Database
from adapters._database.reads import SQL_READ
from adapters._database.settings import Settings
from execution.api._connector import Connector

connector = Connector(
    settings=Settings,
    connect=Database,
    tools=[
        SQL_READ,
    ],
    target=Settings.describe,
)
