"""The database connector: reads, and previewed writes with an undo.

A change passes through `statement`, `preview`, `review`, `write` and `undo`. Each database has a folder for what
differs, which shared code reaches through `parts`.
"""

from __future__ import annotations

from adapters._database.connection.client import Database
from adapters._database.reads.query import SQL_READ
from adapters._database.reads.schema import SCHEMA_READ
from adapters._database.settings import Settings
from adapters._database.setup.doctor import check
from adapters._database.setup.privacy_check import sample_warnings
from adapters._database.write.tool import SQL_WRITE
from remit import Connector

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
    is_read_only=lambda settings: settings.read_only,
    diagnose=sample_warnings,
    instructions="Read the schema first. Find the rows with a SELECT, then propose all statements of one job together.",
)
