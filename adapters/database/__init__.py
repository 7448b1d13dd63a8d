"""The database connector: reads, and previewed writes with an undo.

A change passes through `statement`, `preview`, `review`, `write` and `undo`. Each database has a folder for what
differs, which shared code reaches through `parts`.
"""

from adapters.database.loading import deferred, load
from adapters.database.settings import Settings
from adapters.database.tools import SCHEMA_READ, SQL_CHANGE, SQL_READ
from remit import Connector

connector = Connector(
    settings=Settings,
    # A client precedes every call, so the implementation is never imported between a fence and its write.
    connect=lambda settings: load("Database")(settings),
    tools=[SCHEMA_READ, SQL_READ, SQL_CHANGE],
    target=Settings.describe,
    takes_files=True,
    find_tables=deferred("find_tables"),
    clear_expired=deferred("clear_expired"),
    check=deferred("check_database"),
    is_read_only=lambda settings: settings.read_only,
    diagnose=deferred("diagnose"),
    follow=deferred("follow_database"),
    decide=deferred("decide_held"),
    is_recorded=deferred("is_recorded"),
    readable_changes=deferred("readable_changes"),
    instructions="Read the schema first. Find the rows with a SELECT, then propose all statements of one job together.",
)
