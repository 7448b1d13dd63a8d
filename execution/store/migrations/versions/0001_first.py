"""Create the initial schema. It is written out because the declared tables change and this must not."""

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0001"
down_revision = None


def upgrade() -> None:
    _create_commands_table()
    _create_events_table()
    _create_attempts_table()
    _create_approvals_table()
    _create_reviews_table()
    _create_outbox_table()
    _create_locks_table()
    _create_grants_table()
    _create_token_uses_table()
    _create_restrictions_table()
    _create_authority_table()
    _create_decisions_table()
    _create_refusals_table()
    _create_artifacts_table()
    _create_artifact_names_table()
    _create_store_meta_table()
    authority = sa.table("authority", sa.column("id"), sa.column("revision"), sa.column("policy_hash"))
    op.bulk_insert(authority, [{"id": 1, "revision": 0, "policy_hash": ""}])


def _text_column(name: str, *, nullable: bool = False) -> sa.Column[Any]:
    return sa.Column(name, sa.Text(), nullable=nullable)


def _integer_column(name: str, *, nullable: bool = False) -> sa.Column[Any]:
    return sa.Column(name, sa.BigInteger(), nullable=nullable)


def _create_partial_index(name: str, table: str, columns: list[str], where: str) -> None:
    op.create_index(name, table, columns, sqlite_where=sa.text(where), postgresql_where=sa.text(where))


def _identity_columns() -> list[sa.Column[Any]]:
    return [
        _text_column("command_id"),
        _text_column("root_id"),
        _text_column("parent_id", nullable=True),
        _integer_column("position"),
        _text_column("kind"),
        _text_column("object_kind"),
        _text_column("object_id"),
        _integer_column("object_version"),
        _text_column("workflow_id"),
        _text_column("saga_id"),
        _text_column("tenant"),
        _text_column("site"),
        _text_column("decision_id"),
        _text_column("capability_id"),
        _text_column("principal"),
        _text_column("command_type"),
        _integer_column("definition_version"),
        _text_column("effect_class"),
        _text_column("target_system"),
        _text_column("target_resource"),
        _text_column("expected_version", nullable=True),
        _text_column("idempotency_key"),
        _text_column("request_fingerprint"),
        _text_column("payload_ref", nullable=True),
        _text_column("params"),
    ]


def _command_state_columns() -> list[sa.Column[Any]]:
    return [
        _text_column("state"),
        _text_column("phase", nullable=True),
        _integer_column("attempt_count"),
        _integer_column("claim_count"),
        _integer_column("look_count"),
        _integer_column("created_at_ms"),
        _integer_column("started_at_ms", nullable=True),
        _integer_column("last_attempt_at_ms", nullable=True),
        _integer_column("completed_at_ms", nullable=True),
        _integer_column("deadline_at_ms", nullable=True),
        _integer_column("not_before_ms", nullable=True),
        _text_column("external_resource_id", nullable=True),
        _text_column("external_version", nullable=True),
        _text_column("result_reference", nullable=True),
        _text_column("receipt", nullable=True),
        _integer_column("verified_at_ms", nullable=True),
        _text_column("error_class", nullable=True),
        _text_column("error_code", nullable=True),
        _integer_column("next_retry_at_ms", nullable=True),
        _text_column("lease_owner", nullable=True),
        _integer_column("lease_epoch"),
        _integer_column("lease_until_ms", nullable=True),
        _text_column("compensates", nullable=True),
        _text_column("compensation_command", nullable=True),
        _text_column("compensation_state"),
        sa.Column("human_review_required", sa.Boolean(), nullable=False),
        _integer_column("next_check_at_ms", nullable=True),
        _text_column("blockers"),
        _text_column("ending", nullable=True),
        _text_column("repeat_of", nullable=True),
        _text_column("generation"),
        _text_column("correlation_id"),
        _text_column("trace_id", nullable=True),
        _integer_column("version"),
        _integer_column("chain_seq"),
        _text_column("chain_head"),
    ]


def _create_commands_table() -> None:
    op.create_table(
        "commands",
        *_identity_columns(),
        *_command_state_columns(),
        sa.ForeignKeyConstraint(["root_id"], ["commands.command_id"], name="fk_commands_root_id_commands"),
        sa.PrimaryKeyConstraint("command_id", name="pk_commands"),
        sa.UniqueConstraint("root_id", "position", name="uq_commands_root_id_position"),
        sa.UniqueConstraint("tenant", "idempotency_key", name="uq_commands_tenant_idempotency_key"),
    )
    _create_partial_index("ix_commands_decision", "commands", ["tenant", "decision_id"], "parent_id IS NULL")
    _create_partial_index(
        "ix_commands_due", "commands", ["next_check_at_ms"], "parent_id IS NULL AND next_check_at_ms IS NOT NULL"
    )
    _create_partial_index(
        "ix_commands_principal", "commands", ["tenant", "principal", "created_at_ms"], "parent_id IS NULL"
    )
    _create_partial_index(
        "ix_commands_recent", "commands", ["tenant", "created_at_ms", "command_id"], "parent_id IS NULL"
    )
    _create_partial_index(
        "ix_commands_root_state", "commands", ["tenant", "state", "created_at_ms"], "parent_id IS NULL"
    )
    _create_partial_index("ix_commands_workflow", "commands", ["tenant", "workflow_id"], "parent_id IS NULL")


def _create_events_table() -> None:
    op.create_table(
        "events",
        sa.Column("position", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True, nullable=False),
        _text_column("command_id"),
        _integer_column("seq"),
        _text_column("type"),
        _text_column("actor"),
        _integer_column("at_ms"),
        _text_column("body"),
        _text_column("prev_hash"),
        _text_column("hash"),
        sa.ForeignKeyConstraint(["command_id"], ["commands.command_id"], name="fk_events_command_id_commands"),
        sa.PrimaryKeyConstraint("position", name="pk_events"),
        sa.UniqueConstraint("command_id", "seq", name="uq_events_command_id_seq"),
    )


def _create_attempts_table() -> None:
    op.create_table(
        "attempts",
        _text_column("attempt_id"),
        _text_column("command_id"),
        _text_column("root_id"),
        _integer_column("number"),
        _text_column("idempotency_key"),
        _text_column("resource"),
        _text_column("cause"),
        _integer_column("lease_epoch"),
        _text_column("request_digest"),
        sa.Column("deadline_s", sa.Float(), nullable=False),
        _integer_column("fenced_at_ms"),
        _text_column("terms"),
        sa.Column("quiescent_after_s", sa.Float(), nullable=True),
        _text_column("incarnation"),
        _text_column("settlement"),
        _integer_column("settled_at_ms", nullable=True),
        _text_column("code", nullable=True),
        _text_column("receipt", nullable=True),
        sa.Column("sent_late", sa.Boolean(), nullable=False),
        sa.ForeignKeyConstraint(["command_id"], ["commands.command_id"], name="fk_attempts_command_id_commands"),
        sa.PrimaryKeyConstraint("attempt_id", name="pk_attempts"),
        sa.UniqueConstraint("command_id", "number", name="uq_attempts_command_id_number"),
    )
    _create_partial_index("ix_attempts_open", "attempts", ["resource"], "settlement = 'OPEN'")
    op.create_index("ix_attempts_root_id", "attempts", ["root_id"])


def _create_approvals_table() -> None:
    op.create_table(
        "approvals",
        _text_column("approval_id"),
        _text_column("root_id"),
        _text_column("command_id"),
        _text_column("content_hash"),
        _text_column("request_digest"),
        _text_column("subject"),
        _text_column("state"),
        _integer_column("requested_at_ms"),
        _integer_column("expires_at_ms"),
        _integer_column("decided_at_ms", nullable=True),
        _text_column("decided_by", nullable=True),
        _text_column("signature", nullable=True),
        _text_column("reason", nullable=True),
        sa.ForeignKeyConstraint(["root_id"], ["commands.command_id"], name="fk_approvals_root_id_commands"),
        sa.PrimaryKeyConstraint("approval_id", name="pk_approvals"),
    )
    _create_partial_index("ix_approvals_pending", "approvals", ["expires_at_ms"], "state = 'PENDING'")
    op.create_index("ix_approvals_root_id", "approvals", ["root_id"])


def _create_reviews_table() -> None:
    op.create_table(
        "reviews",
        _text_column("review_id"),
        _text_column("root_id"),
        _text_column("command_id"),
        _text_column("kind"),
        _text_column("facts"),
        _text_column("verdicts"),
        _integer_column("opened_at_ms"),
        _text_column("owner"),
        _integer_column("closed_at_ms", nullable=True),
        _text_column("closed_by", nullable=True),
        _text_column("verdict", nullable=True),
        _text_column("reason", nullable=True),
        sa.ForeignKeyConstraint(["root_id"], ["commands.command_id"], name="fk_reviews_root_id_commands"),
        sa.PrimaryKeyConstraint("review_id", name="pk_reviews"),
    )
    _create_partial_index("ix_reviews_open", "reviews", ["opened_at_ms"], "closed_at_ms IS NULL")
    op.create_index("ix_reviews_root_id", "reviews", ["root_id"])


def _create_outbox_table() -> None:
    op.create_table(
        "outbox",
        sa.Column(
            "outbox_id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True, nullable=False
        ),
        _text_column("topic"),
        _text_column("root_id"),
        _integer_column("sent_at_ms", nullable=True),
        sa.ForeignKeyConstraint(["root_id"], ["commands.command_id"], name="fk_outbox_root_id_commands"),
        sa.PrimaryKeyConstraint("outbox_id", name="pk_outbox"),
    )
    _create_partial_index("ix_outbox_unsent", "outbox", ["outbox_id"], "sent_at_ms IS NULL")


def _create_locks_table() -> None:
    op.create_table(
        "locks",
        _text_column("tenant"),
        _text_column("resource"),
        _text_column("owner"),
        sa.ForeignKeyConstraint(["owner"], ["commands.command_id"], name="fk_locks_owner_commands"),
        sa.PrimaryKeyConstraint("tenant", "resource", name="pk_locks"),
    )
    op.create_index("ix_locks_owner", "locks", ["owner"])


def _create_grants_table() -> None:
    op.create_table(
        "grants",
        _text_column("root_id"),
        _text_column("iss"),
        _text_column("jti"),
        _text_column("kid"),
        _text_column("sub"),
        _text_column("client_id"),
        _text_column("decision_id"),
        _text_column("tenant"),
        _text_column("details"),
        _text_column("details_hash"),
        _text_column("policy_hash"),
        _integer_column("grant_until_ms"),
        sa.Column("operator", sa.Boolean(), nullable=False),
        _integer_column("created_at_ms"),
        sa.ForeignKeyConstraint(["root_id"], ["commands.command_id"], name="fk_grants_root_id_commands"),
        sa.PrimaryKeyConstraint("root_id", name="pk_grants"),
    )


def _create_token_uses_table() -> None:
    op.create_table(
        "token_uses",
        _text_column("iss"),
        _text_column("jti"),
        _integer_column("used"),
        _integer_column("max_uses"),
        _text_column("tenant"),
        _integer_column("first_use_at_ms"),
        _integer_column("last_use_at_ms"),
        sa.PrimaryKeyConstraint("iss", "jti", name="pk_token_uses"),
    )


def _create_restrictions_table() -> None:
    op.create_table(
        "restrictions",
        _text_column("scope"),
        _text_column("kind"),
        _text_column("reason"),
        _text_column("by"),
        _integer_column("since_ms"),
        sa.PrimaryKeyConstraint("scope", name="pk_restrictions"),
    )


def _create_authority_table() -> None:
    op.create_table(
        "authority",
        sa.Column("id", sa.Integer(), autoincrement=False, nullable=False),
        _integer_column("revision"),
        _text_column("policy_hash"),
        sa.CheckConstraint("id = 1", name=op.f("ck_authority_one_row")),
        sa.PrimaryKeyConstraint("id", name="pk_authority"),
    )


def _create_decisions_table() -> None:
    op.create_table(
        "decisions",
        _text_column("decision_id"),
        _text_column("tenant"),
        _text_column("opened_by"),
        _text_column("intents"),
        _text_column("resources"),
        _text_column("evidence"),
        _text_column("risk_class"),
        _text_column("policy_hash"),
        _text_column("outcome"),
        _integer_column("opened_at_ms"),
        _integer_column("valid_until_ms"),
        _integer_column("tokens_max"),
        _integer_column("tokens_issued"),
        _integer_column("uses_max"),
        _integer_column("uses"),
        _integer_column("closed_at_ms", nullable=True),
        _text_column("closed_by", nullable=True),
        sa.PrimaryKeyConstraint("decision_id", name="pk_decisions"),
    )
    op.create_index("ix_decisions_opened", "decisions", ["tenant", "opened_at_ms"])


def _create_refusals_table() -> None:
    op.create_table(
        "refusals",
        sa.Column(
            "refusal_id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True, nullable=False
        ),
        _text_column("tenant"),
        _text_column("who"),
        _text_column("intent"),
        _text_column("target"),
        _text_column("code"),
        _integer_column("at_ms"),
        sa.PrimaryKeyConstraint("refusal_id", name="pk_refusals"),
    )
    op.create_index("ix_refusals_at", "refusals", ["at_ms"])


def _create_artifacts_table() -> None:
    op.create_table(
        "artifacts",
        _text_column("sha256"),
        sa.Column("content", sa.LargeBinary(), nullable=True),
        _integer_column("size"),
        _text_column("media_type"),
        _integer_column("created_at_ms"),
        _integer_column("erased_at_ms", nullable=True),
        sa.PrimaryKeyConstraint("sha256", name="pk_artifacts"),
    )


def _create_artifact_names_table() -> None:
    op.create_table(
        "artifact_names",
        _text_column("name"),
        _text_column("sha256"),
        _integer_column("created_at_ms"),
        sa.ForeignKeyConstraint(["sha256"], ["artifacts.sha256"], name="fk_artifact_names_sha256_artifacts"),
        sa.PrimaryKeyConstraint("name", name="pk_artifact_names"),
    )


def _create_store_meta_table() -> None:
    op.create_table(
        "store_meta",
        sa.Column("id", sa.Integer(), autoincrement=False, nullable=False),
        _text_column("installation"),
        _text_column("incarnation"),
        _integer_column("incarnated_at_ms"),
        _integer_column("created_at_ms"),
        _integer_column("clock_high_ms"),
        _text_column("witness"),
        sa.CheckConstraint("id = 1", name=op.f("ck_store_meta_one_row")),
        sa.PrimaryKeyConstraint("id", name="pk_store_meta"),
    )
