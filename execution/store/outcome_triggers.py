"""The triggers that note in `outcome_queue` when a command may have an outcome for its agent's webhook.

A note commits together with the change, so neither a crash nor the order of commits can lose it. Every unit of work
updates its root's version, and the triggers only insert, so a command never waits for a sender's lock.
"""

from typing import Any, Final

from sqlalchemy import Connection, Table

_HAS_ENDED_OR_WAITS: Final = (
    "NEW.state IN ('COMPENSATED', 'FAILED', 'NEEDS_REVIEW', 'SUCCESS') OR NEW.human_review_required"
    " OR replace(replace(NEW.blockers, 'AWAITING_APPROVAL', ''), 'AWAITING_AUTHORIZATION', '') != NEW.blockers"
)
_NOTE: Final = (
    "INSERT INTO outcome_queue (principal, root_id, due_ms)"
    " SELECT principal, NEW.command_id, 0 FROM outcome_receivers WHERE principal = NEW.principal;"
)


def create_triggers(_table: Table, conn: Connection, **_options: Any) -> None:
    """Create the triggers. SQLAlchemy calls this after it has created `outcome_queue`."""
    for name, event in {"note_new_outcome": "INSERT", "note_changed_outcome": "UPDATE OF version"}.items():
        when = f"AFTER {event} ON commands FOR EACH ROW WHEN (NEW.parent_id IS NULL AND ({_HAS_ENDED_OR_WAITS}))"
        if conn.dialect.name == "sqlite":
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} BEGIN {_NOTE} END")
        else:
            conn.exec_driver_sql(
                f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql"
                f" AS $$ BEGIN {_NOTE} RETURN NULL; END $$"
            )
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")
