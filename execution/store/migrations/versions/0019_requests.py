"""Find commands by the request ID that their caller gave them."""

import sqlalchemy as sa
from alembic import op

revision = "0019"
down_revision = "0018"


def upgrade() -> None:
    _add_requests()
    _add_uploads()
    _add_outcome_tables()
    _add_outcome_triggers()
    _index_unfulfilled_commands()


def _add_requests() -> None:
    op.create_table(
        "requests",
        sa.Column("root_id", sa.Text(), nullable=False),
        sa.Column("request_key", sa.Text(), nullable=False),
        sa.Column("principal", sa.Text(), nullable=False),
        sa.Column("tool", sa.Text(), nullable=True),
        sa.Column("number", sa.BigInteger(), nullable=False),
        sa.Column("values_key", sa.Text(), nullable=True),
        sa.Column("created_at_ms", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("root_id", name="pk_requests"),
        sa.UniqueConstraint(
            "request_key", "principal", "tool", "number", name="uq_requests_request_key_principal_tool_number"
        ),
    )
    op.create_index("ix_requests_values", "requests", ["values_key", "created_at_ms", "root_id"])


def _add_uploads() -> None:
    op.create_table(
        "uploads",
        sa.Column("sha256", sa.Text(), nullable=False),
        sa.Column("principal", sa.Text(), nullable=False),
        sa.Column("size", sa.BigInteger(), nullable=False),
        sa.Column("created_at_ms", sa.BigInteger(), nullable=False),
        sa.Column("unused_stamp", sa.BigInteger(), nullable=True),
        sa.PrimaryKeyConstraint("sha256", "principal", name="pk_uploads"),
    )
    op.create_index("ix_uploads_created", "uploads", ["created_at_ms"])


def _index_unfulfilled_commands() -> None:
    where = sa.text("((parent_id IS NULL AND ending <> 'completed') OR external_resource_id = 'TOOL_ERROR')")
    op.create_index(
        "ix_commands_unfulfilled", "commands", ["completed_at_ms"], sqlite_where=where, postgresql_where=where
    )


def _add_outcome_tables() -> None:
    op.create_table(
        "outcome_receivers",
        sa.Column("principal", sa.Text(), nullable=False),
        sa.PrimaryKeyConstraint("principal", name="pk_outcome_receivers"),
    )
    op.create_table(
        "outcome_queue",
        sa.Column("note_id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True, nullable=False),
        sa.Column("principal", sa.Text(), nullable=False),
        sa.Column("root_id", sa.Text(), nullable=False),
        sa.Column("due_ms", sa.BigInteger(), nullable=False),
        sa.Column("claim", sa.Text(), nullable=True),
        sa.Column("error_code", sa.Text(), nullable=True),
        sa.Column("failing_since_ms", sa.BigInteger(), nullable=True),
        sa.PrimaryKeyConstraint("note_id", name="pk_outcome_queue"),
    )
    op.create_index("ix_outcome_queue_command", "outcome_queue", ["principal", "root_id"])
    op.create_table(
        "outcomes_sent",
        sa.Column("root_id", sa.Text(), nullable=False),
        sa.Column("event_id", sa.Text(), nullable=False),
        sa.PrimaryKeyConstraint("root_id", name="pk_outcomes_sent"),
    )


def _add_outcome_triggers() -> None:
    condition = (
        "NEW.state IN ('COMPENSATED', 'FAILED', 'NEEDS_REVIEW', 'SUCCESS') OR NEW.human_review_required"
        " OR replace(replace(NEW.blockers, 'AWAITING_APPROVAL', ''), 'AWAITING_AUTHORIZATION', '') != NEW.blockers"
    )
    note = (
        "INSERT INTO outcome_queue (principal, root_id, due_ms)"
        " SELECT principal, NEW.command_id, 0 FROM outcome_receivers WHERE principal = NEW.principal;"
    )
    for name, event in {"note_new_outcome": "INSERT", "note_changed_outcome": "UPDATE OF version"}.items():
        when = f"AFTER {event} ON commands FOR EACH ROW WHEN (NEW.parent_id IS NULL AND ({condition}))"
        if op.get_bind().dialect.name == "sqlite":
            op.execute(f"CREATE TRIGGER {name} {when} BEGIN {note} END")
        else:
            op.execute(
                f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql"
                f" AS $$ BEGIN {note} RETURN NULL; END $$"
            )
            op.execute(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")
