"""Add running totals for approval rules, and indexes that find an object's current state without reading its past."""

# ruff: noqa: S608 (only constants are interpolated)

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0015"
down_revision = "0014"

_ENDED = "'COMPENSATED', 'FAILED', 'SUCCESS'"


def upgrade() -> None:
    _add_tables()
    _add_triggers()
    op.execute(f"INSERT INTO rule_changes (approval_id) SELECT approval_id FROM approvals WHERE {_by_rule('')}")
    _add_indexes()


def _text_columns(*names: str) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.Text(), nullable=False) for name in names]


def _integer_columns(*names: str) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.BigInteger(), nullable=False) for name in names]


def _is_sqlite() -> bool:
    return op.get_bind().dialect.name == "sqlite"


def _by_rule(row: str) -> str:
    return f"{'instr' if _is_sqlite() else 'strpos'}(substr({row}approval_id, 5), '_') > 0"


def _add_tables() -> None:
    op.create_table(
        "rule_changes",
        sa.Column("change_id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True),
        *_text_columns("approval_id"),
        sa.PrimaryKeyConstraint("change_id", name="pk_rule_changes"),
    )
    op.create_index("ix_rule_changes_approval", "rule_changes", ["approval_id"])
    op.create_table(
        "rule_entries",
        *_text_columns("approval_id", "rule_id", "amount"),
        *_integer_columns("ended_ms"),
        sa.PrimaryKeyConstraint("approval_id", name="pk_rule_entries"),
    )
    op.create_index("ix_rule_entries_ended", "rule_entries", ["rule_id", "ended_ms"])
    op.create_table(
        "rule_totals",
        *_text_columns("rule_id", "amount"),
        *_integer_columns("commands", "since_ms", "revision"),
        sa.PrimaryKeyConstraint("rule_id", name="pk_rule_totals"),
    )


def _add_triggers() -> None:
    _add_trigger(
        "note_rule_approval",
        f"AFTER INSERT ON approvals FOR EACH ROW WHEN ({_by_rule('NEW.')})",
        "VALUES (NEW.approval_id)",
    )
    _add_trigger(
        "note_ended_command",
        "AFTER UPDATE OF version, state, completed_at_ms ON commands FOR EACH ROW"
        f" WHEN (NEW.parent_id IS NULL AND (NEW.state IN ({_ENDED}) OR OLD.state IN ({_ENDED})))",
        f"SELECT approval_id FROM approvals WHERE root_id = NEW.command_id AND {_by_rule('')}",
    )


def _add_trigger(name: str, when: str, rows: str) -> None:
    note = f"INSERT INTO rule_changes (approval_id) {rows};"
    if _is_sqlite():
        op.execute(f"CREATE TRIGGER {name} {when} BEGIN {note} END")
        return
    op.execute(
        f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off"
        f" AS $$ BEGIN {note} RETURN NULL; END $$"
    )
    op.execute(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")


def _add_indexes() -> None:
    def create_partial_index(name: str, table: str, columns: list[str], where: str) -> None:
        op.create_index(name, table, columns, sqlite_where=sa.text(where), postgresql_where=sa.text(where))

    of_object, roots = ["tenant", "workflow_id"], "parent_id IS NULL"
    in_order = [*of_object, "object_version", "created_at_ms", "command_id"]
    op.drop_index("ix_commands_workflow", "commands")
    create_partial_index("ix_commands_workflow", "commands", in_order, roots)
    create_partial_index("ix_commands_workflow_state", "commands", [*of_object, "state", "created_at_ms"], roots)
    create_partial_index("ix_commands_landed", "commands", in_order, "effect_class = 'PIVOT' AND state = 'SUCCESS'")
    stopped = f"{roots} AND (ending = 'rejected' OR ending = 'cancelled')"
    create_partial_index("ix_commands_stopped", "commands", [*of_object, "created_at_ms"], stopped)
    create_partial_index("ix_approvals_withdrawn", "approvals", ["root_id"], "reason = 'withdrawn'")
    create_partial_index(
        "ix_approvals_by_person", "approvals", ["state", "decided_at_ms"], "substr(decided_by, 1, 5) != 'rule:'"
    )
