"""The triggers that count ended commands by state, so that metrics need not read them all.

A state's count is the sum of its rows in `ended_counts`. On PostgreSQL, a transaction changes a row that no other one
has locked, or else adds a row. Commits therefore never wait for each other here, and a state has about as many rows as
transactions have ever changed it at the same moment. Commands are never deleted from a journal, not even by archiving.
"""

# ruff: noqa: S608 (only constants are interpolated)

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from sqlalchemy import Connection, Table

from execution.core.states import TERMINAL

_ENDED: Final = ", ".join(f"'{state.value}'" for state in sorted(TERMINAL))
_TRIGGERS: Final = {
    "count_new_command": ("INSERT", f"NEW.state IN ({_ENDED})"),
    "count_changed_command": (
        "UPDATE OF state",
        f"NEW.state != OLD.state AND (NEW.state IN ({_ENDED}) OR OLD.state IN ({_ENDED}))",
    ),
}


def create_triggers(_table: Table, conn: Connection, **_options: Any) -> None:
    """Create the triggers. SQLAlchemy calls this after it has created `ended_counts`."""
    is_sqlite = conn.dialect.name == "sqlite"
    add = _add_on_sqlite if is_sqlite else _add_on_postgresql
    for name, (event, condition) in _TRIGGERS.items():
        when = f"AFTER {event} ON commands FOR EACH ROW WHEN (NEW.parent_id IS NULL AND {condition})"
        body = add("NEW", 1) + (add("OLD", -1) if event != "INSERT" else "")
        if is_sqlite:
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} BEGIN {body}END")
        else:
            conn.exec_driver_sql(
                f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql"
                f" AS $$ BEGIN {body}RETURN NULL; END $$"
            )
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")


@contextmanager
def not_counting_inserts(conn: Connection) -> Iterator[None]:
    """Suspend counting while a journal is copied into PostgreSQL. An error must roll the transaction back.

    The counts are copied too, and updating one row once for each command of a transaction would take quadratic time.
    The same goes for the rows of `open_objects`, which would be there twice.
    """
    conn.exec_driver_sql("ALTER TABLE commands DISABLE TRIGGER count_new_command, DISABLE TRIGGER index_new_command")
    yield
    conn.exec_driver_sql("ALTER TABLE commands ENABLE TRIGGER count_new_command, ENABLE TRIGGER index_new_command")


def _add_on_sqlite(row: str, change: int) -> str:
    own = f"tenant = {row}.tenant AND state = {row}.state"
    return (
        f"INSERT INTO ended_counts (tenant, state, commands) SELECT {row}.tenant, {row}.state, 0"
        f" WHERE {row}.state IN ({_ENDED}) AND NOT EXISTS (SELECT 1 FROM ended_counts WHERE {own}); "
        f"UPDATE ended_counts SET commands = commands + {change} WHERE {own}; "
    )


def _add_on_postgresql(row: str, change: int) -> str:
    free = f"SELECT count_id FROM ended_counts WHERE tenant = {row}.tenant AND state = {row}.state"
    return (
        f"IF {row}.state IN ({_ENDED}) THEN UPDATE ended_counts SET commands = commands + {change}"
        f" WHERE count_id = ({free} LIMIT 1 FOR UPDATE SKIP LOCKED); IF NOT FOUND THEN"
        f" INSERT INTO ended_counts (tenant, state, commands) VALUES ({row}.tenant, {row}.state, {change});"
        " END IF; END IF; "
    )
