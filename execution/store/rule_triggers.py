"""The triggers that note in `rule_changes` when a rule's approval may begin or cease to count against its budget.

That happens when the approval is stored, when its command ends, and when a command that has ended is changed. Every
unit of work updates its root's version, so the root's row shows all changes to steps, attempts and reviews. As
triggers they cost no round trip, and no code that writes the journal can forget them.
"""

# ruff: noqa: S608 (only constants are interpolated)

from typing import Any, Final

from sqlalchemy import Connection, Table

from execution.core.states import TERMINAL

_ENDED: Final = ", ".join(f"'{state.value}'" for state in sorted(TERMINAL))


def create_triggers(_table: Table, conn: Connection, **_options: Any) -> None:
    """Create the triggers. SQLAlchemy calls this after it has created `rule_changes`."""
    is_sqlite = conn.dialect.name == "sqlite"
    by_rule = f"{'instr' if is_sqlite else 'strpos'}(substr({{}}, 5), '_') > 0"  # see `rule_usage.reservation_id`
    triggers = {
        "note_rule_approval": (
            f"AFTER INSERT ON approvals FOR EACH ROW WHEN ({by_rule.format('NEW.approval_id')})",
            "VALUES (NEW.approval_id)",
        ),
        "note_ended_command": (
            "AFTER UPDATE OF version, state, completed_at_ms ON commands FOR EACH ROW"
            f" WHEN (NEW.parent_id IS NULL AND (NEW.state IN ({_ENDED}) OR OLD.state IN ({_ENDED})))",
            f"SELECT approval_id FROM approvals WHERE root_id = NEW.command_id AND {by_rule.format('approval_id')}",
        ),
    }
    for name, (when, rows) in triggers.items():
        note = f"INSERT INTO rule_changes (approval_id) {rows};"
        if is_sqlite:
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} BEGIN {note} END")
        else:
            conn.exec_driver_sql(
                f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off"
                f" AS $$ BEGIN {note} RETURN NULL; END $$"
            )
            conn.exec_driver_sql(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")
