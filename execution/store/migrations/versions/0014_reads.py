"""Add reads, and adopt the tables that the previous release created when it opened a journal."""

from __future__ import annotations

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0014"
down_revision = "0013"


def upgrade() -> None:
    _adopt_tables()
    _add_reads()
    _add_refresh_rotations()
    _add_attachments()
    _add_invitations()
    targets = _where("parent_id IS NULL AND external_resource_id IS NOT NULL")
    op.create_index("ix_commands_target", "commands", ["tenant", "external_resource_id", "created_at_ms"], **targets)


def _texts(*names: str, nullable: bool = False) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.Text(), nullable=nullable) for name in names]


def _numbers(*names: str, nullable: bool = False) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.BigInteger(), nullable=nullable) for name in names]


def _where(condition: str) -> dict[str, Any]:
    return {"sqlite_where": sa.text(condition), "postgresql_where": sa.text(condition)}


def _adopt_tables() -> None:
    existing = set(sa.inspect(op.get_bind()).get_table_names())

    def adopt(name: str, key: list[str], *columns: sa.Column[Any]) -> None:
        if name not in existing:
            op.create_table(name, *columns, sa.PrimaryKeyConstraint(*key, name=f"pk_{name}"))

    adopt(
        "workers",
        ["id"],
        *_texts("id", "host", "version", "configuration"),
        *_numbers("pid", "running", "slots", "started_at_ms", "seen_at_ms"),
        sa.Column("draining", sa.Boolean(), nullable=False),
    )
    tokens: sa.Column[Any] = sa.Column("tokens", sa.Double(), nullable=False)
    adopt("rate_limits", ["name"], *_texts("name"), tokens, *_numbers("at_ms", "full_at_ms"))
    adopt("intent_files", ["signature"], *_texts("signature", "path", "content"))
    adopt("host_marks", ["host"], *_texts("host"), *_numbers("serial", "worked_ms"))
    adopt("erasures", ["sha256", "at_ms"], *_texts("sha256", "by", "reason"), *_numbers("at_ms"))
    adopt("refresh_tokens", ["decision_id"], *_texts("decision_id", "sha256"))


def _add_invitations() -> None:
    op.create_table(
        "invitations",
        *_texts("invitation_id", "operator"),
        *_numbers("expires_at_ms"),
        *_texts("registration", "proof", nullable=True),
        sa.PrimaryKeyConstraint("invitation_id", name="pk_invitations"),
    )


def _add_attachments() -> None:
    op.create_table(
        "attachments",
        *_texts("root_id", "sha256", "command_id", "kind"),
        *_numbers("seq"),
        sa.PrimaryKeyConstraint("root_id", "sha256", name="pk_attachments"),
    )
    op.create_index("ix_attachments_sha256", "attachments", ["sha256"])


def _add_refresh_rotations() -> None:
    op.create_table(
        "refresh_rotations",
        *_texts("old_sha256", "new_sha256", "decision_id", "body"),
        *_numbers("uses_spent", "at_ms"),
        sa.PrimaryKeyConstraint("old_sha256", name="pk_refresh_rotations"),
    )


def _add_reads() -> None:
    op.create_table(
        "reads",
        *_texts("command_id", "tenant", "principal", "client_id", "issuer", "token_id", "key_id", "decision_id"),
        *_texts("intent", "place", "operation", "scopes", "state"),
        *_numbers("created_at_ms", "deadline_at_ms"),
        *_numbers("completed_at_ms", nullable=True),
        *_texts("worker", "error_code", "result_sha256", nullable=True),
        *_numbers("size"),
        *_texts("base_version", "arguments", "result", nullable=True),
        sa.PrimaryKeyConstraint("command_id", name="pk_reads"),
    )
    op.create_index("ix_reads_queued", "reads", ["deadline_at_ms"], **_where("state = 'QUEUED'"))
    op.create_index("ix_reads_principal", "reads", ["tenant", "principal", "created_at_ms"])
    op.create_index("ix_reads_recent", "reads", ["created_at_ms"])
    op.create_index("ix_reads_content", "reads", ["created_at_ms"], **_where("arguments IS NOT NULL"))
