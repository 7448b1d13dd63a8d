"""The triggers that index each unfinished command under the names of its objects, and remove it when it ends.

The names are the hashes in its parameters, its target and its object ID. They only select candidates, whose objects
the reader compares exactly (`execution.store.objects.same_object`).
"""

# ruff: noqa: S608 (only constants are interpolated)

from typing import Any, Final

from sqlalchemy import Connection, Table

NAME_CHARS_MAX: Final = 200
"""PostgreSQL would reject a command whose index entry is too long."""
_ENDED: Final = "('COMPENSATED', 'FAILED', 'SUCCESS')"
_HASHES: Final = {
    "sqlite": "SELECT value AS name FROM json_each(iif(json_valid(NEW.params), NEW.params, '{}'), '$.objects')",
    # PostgreSQL's JSON functions reject some text, which would keep that command from being stored.
    "postgresql": (
        """SELECT unnest(string_to_array(split_part(split_part(NEW.params, '"objects":["', 2), '"]', 1), '","'))"""
        " AS name"
    ),
}


def create_triggers(_table: Table, conn: Connection, **_options: Any) -> None:
    """Create the triggers. SQLAlchemy calls this after it has created `open_objects`."""
    names = f"{_HASHES[conn.dialect.name]} UNION ALL SELECT NEW.external_resource_id UNION ALL SELECT NEW.object_id"
    add = (
        f"INSERT INTO open_objects (name, root_id) SELECT DISTINCT substr(name, 1, {NAME_CHARS_MAX}), NEW.command_id"
        f" FROM ({names}) AS names WHERE name IS NOT NULL AND NEW.state NOT IN {_ENDED};"
    )
    triggers = {
        "index_new_command": ("INSERT", f"NEW.state NOT IN {_ENDED}", add),
        "index_changed_command": (
            "UPDATE OF state",
            f"(NEW.state IN {_ENDED}) != (OLD.state IN {_ENDED})",
            f"DELETE FROM open_objects WHERE root_id = NEW.command_id; {add}",
        ),
    }
    for name, (event, condition, body) in triggers.items():
        when = f"AFTER {event} ON commands FOR EACH ROW WHEN (NEW.parent_id IS NULL AND {condition})"
        if conn.dialect.name == "sqlite":
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} BEGIN {body} END")
        else:
            conn.exec_driver_sql(
                f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off"
                f" AS $$ BEGIN {body} RETURN NULL; END $$"
            )
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")
