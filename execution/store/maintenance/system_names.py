"""Lists the systems that a journal of any schema has a trace of."""

from sqlalchemy import Connection, inspect, select

from execution.store import schema
from execution.store.reads.reads import RECHECK


def system_names(conn: Connection) -> set[str]:
    """Return the object kinds of all commands and the intents of all reads. The oldest schemas have no reads."""
    tables = inspect(conn).get_table_names()
    names: set[str] = set()
    for column in (schema.COMMANDS.c.object_kind, schema.READS.c.intent):
        if column.table.name in tables:
            names.update(conn.scalars(select(column).distinct()))
    return names - {RECHECK[0]}
