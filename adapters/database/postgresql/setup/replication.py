"""Keeps the marker table from stopping logical replication.

A publication FOR ALL TABLES includes each new table, but its definition is not replicated. A subscriber that lacks the
table stops at the first marker.
"""

from collections.abc import Iterable
from typing import Final

from adapters.database.postgresql.setup import scripts
from adapters.database.settings import Settings, quoted
from adapters.database.setup.notes import name_list

PUBLICATIONS: Final = "SELECT pubname::text FROM pg_publication WHERE puballtables ORDER BY 1"


def replication_warning(settings: Settings, publications: Iterable[str]) -> str:
    """Return the SQL for subscribers with its reason, or nothing if the operator has confirmed these publications."""
    unconfirmed = [name for name in publications if name not in settings.confirmed_publications]
    if not unconfirmed:
        return ""
    return (
        f"All tables are published by {name_list(unconfirmed)}, which includes Remit's marker table. A PostgreSQL "
        "subscriber without that table stops replicating at Remit's first write. On each one, run: "
        f"CREATE SCHEMA IF NOT EXISTS {quoted(settings.marker_schema)}; {scripts.marker_statements(settings)[1]};"
    )


def how_to_confirm(settings: Settings) -> str:
    """Say how the operator records that the subscribers have the table."""
    return f"Then run `remit wrap NAME --database URL` again with --subscribers-have {settings.marker_schema}."
