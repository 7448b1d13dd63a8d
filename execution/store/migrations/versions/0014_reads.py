"""Add reads, and adopt the tables that the previous release created when it opened a journal."""

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0014"
down_revision = "0013"


def upgrade() -> None:
    _create_or_adopt_tables()
    _add_reads()
    _add_refresh_rotations()
    _add_attachments()
    _add_invitations()
    targets = _partial_index_options("parent_id IS NULL AND external_resource_id IS NOT NULL")
    op.create_index("ix_commands_target", "commands", ["tenant", "external_resource_id", "created_at_ms"], **targets)


def _text_columns(*names: str, nullable: bool = False) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.Text(), nullable=nullable) for name in names]


def _integer_columns(*names: str, nullable: bool = False) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.BigInteger(), nullable=nullable) for name in names]


def _partial_index_options(condition: str) -> dict[str, Any]:
    return {"sqlite_where": sa.text(condition), "postgresql_where": sa.text(condition)}


def _create_or_adopt_tables() -> None:
    existing = set(sa.inspect(op.get_bind()).get_table_names())

    def create_or_adopt_table(name: str, key: list[str], *columns: sa.Column[Any]) -> None:
        if name not in existing:
            op.create_table(name, *columns, sa.PrimaryKeyConstraint(*key, name=f"pk_{name}"))

    create_or_adopt_table(
        "workers",
        ["id"],
        *_text_columns("id", "host", "version", "configuration"),
        *_integer_columns("pid", "running", "slots", "started_at_ms", "seen_at_ms"),
        sa.Column("draining", sa.Boolean(), nullable=False),
    )
    tokens: sa.Column[Any] = sa.Column("tokens", sa.Double(), nullable=False)
    create_or_adopt_table(
        "rate_limits", ["name"], *_text_columns("name"), tokens, *_integer_columns("at_ms", "full_at_ms")
    )
    create_or_adopt_table("intent_files", ["signature"], *_text_columns("signature", "path", "content"))
    create_or_adopt_table("host_marks", ["host"], *_text_columns("host"), *_integer_columns("serial", "worked_ms"))
    create_or_adopt_table(
        "erasures", ["sha256", "at_ms"], *_text_columns("sha256", "by", "reason"), *_integer_columns("at_ms")
    )
    create_or_adopt_table("refresh_tokens", ["decision_id"], *_text_columns("decision_id", "sha256"))


def _add_invitations() -> None:
    op.create_table(
        "invitations",
        *_text_columns("invitation_id", "operator"),
        *_integer_columns("expires_at_ms"),
        *_text_columns("registration", "proof", nullable=True),
        sa.PrimaryKeyConstraint("invitation_id", name="pk_invitations"),
    )


def _add_attachments() -> None:
    op.create_table(
        "attachments",
        *_text_columns("root_id", "sha256", "command_id", "kind"),
        *_integer_columns("seq"),
        sa.PrimaryKeyConstraint("root_id", "sha256", name="pk_attachments"),
    )
    op.create_index("ix_attachments_sha256", "attachments", ["sha256"])


def _add_refresh_rotations() -> None:
    op.create_table(
        "refresh_rotations",
        *_text_columns("old_sha256", "new_sha256", "decision_id", "body"),
        *_integer_columns("uses_spent", "at_ms"),
        sa.PrimaryKeyConstraint("old_sha256", name="pk_refresh_rotations"),
    )


def _add_reads() -> None:
    op.create_table(
        "reads",
        *_text_columns("command_id", "tenant", "principal", "client_id", "issuer", "token_id", "key_id", "decision_id"),
        *_text_columns("intent", "place", "operation", "scopes", "state"),
        *_integer_columns("created_at_ms", "deadline_at_ms"),
        *_integer_columns("completed_at_ms", nullable=True),
        *_text_columns("worker", "error_code", "result_sha256", nullable=True),
        *_integer_columns("size"),
        *_text_columns("base_version", "arguments", "result", nullable=True),
        sa.PrimaryKeyConstraint("command_id", name="pk_reads"),
    )
    op.create_index("ix_reads_queued", "reads", ["deadline_at_ms"], **_partial_index_options("state = 'QUEUED'"))
    op.create_index("ix_reads_principal", "reads", ["tenant", "principal", "created_at_ms"])
    op.create_index("ix_reads_recent", "reads", ["created_at_ms"])
    op.create_index("ix_reads_content", "reads", ["created_at_ms"], **_partial_index_options("arguments IS NOT NULL"))
