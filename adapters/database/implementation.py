"""The functions that the connector and its tools declare. `loading` finds them here by name."""

from adapters.database.batches.tool import SQL_TOOL
from adapters.database.connection.client import Database
from adapters.database.connection.sweep import sweep
from adapters.database.following.follower import decide_held, follow, load_decisions, with_current_schema
from adapters.database.marker_loss import is_recorded
from adapters.database.reads import past_changes, query, schema
from adapters.database.setup.doctor import check
from adapters.database.setup.privacy_check import sample_warnings
from adapters.database.setup.replica import replica_warnings
from adapters.database.statement.maintenance_advice import naming_maintenance_tools
from adapters.database.table_lookup import find_tables
from adapters.database.undo.expiry import clear_expired
from adapters.database.write.normal_form import normal_form
from remit import Followed, Rejected

__all__ = [
    "SQL_TOOL",
    "Database",
    "check_database",
    "clear_expired",
    "decide_held",
    "diagnose",
    "find_tables",
    "follow_database",
    "is_recorded",
    "normal_form",
    "read_schema",
    "readable_changes",
    "run_query",
]

readable_changes = with_current_schema(past_changes.readable_changes)
read_schema = with_current_schema(schema.read_schema)
run_query = naming_maintenance_tools(with_current_schema(query.run_query))


async def check_database(client: Database) -> list[Rejected]:
    await load_decisions(client)
    return await check(client)


async def follow_database(client: Database) -> Followed | None:
    """Rows that may be locked come first, and following could only wait for the same server."""
    if client.abandoned.alert() is None:
        await sweep(client)
    if alert := client.abandoned.alert():
        return Followed(obstacle=alert.cause, fix=alert.fix, is_outage=alert.condition == "unreachable")
    return await follow(client)


async def diagnose(client: Database) -> list[Rejected]:
    return await replica_warnings(client) + await sample_warnings(client)
