"""The table definitions, for both SQLite and PostgreSQL.

`events` is the append-only journal; `archived` and `leaves` track what was moved to archives. `commands` is the
registry, a projection of the journal written in the same transaction. Fences read `authority`, `restrictions`, `grants`
and `approvals`. `attempts` records every write, and `reviews` holds the cases for operators.

Times are Unix milliseconds, enums are stored by name, and JSON is text. A table that maps a dataclass has its columns
in field order, which `rows` asserts.
"""

from typing import Final

from sqlalchemy import (
    DDL,
    BigInteger,
    Boolean,
    CheckConstraint,
    Column,
    Double,
    Float,
    ForeignKey,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    PrimaryKeyConstraint,
    Table,
    Text,
    UniqueConstraint,
    event,
    text,
)

from execution.store import ended_counts, open_objects, outcome_triggers, rule_triggers
from execution.store.columns import COUNTER
from execution.store.columns import optional_integer as _ms
from execution.store.columns import optional_text as _maybe
from execution.store.columns import partial_index as _where
from execution.store.columns import required_integer as _int
from execution.store.columns import required_text as _text

METADATA: Final = MetaData(
    naming_convention={
        "ix": "ix_%(table_name)s_%(column_0_N_name)s",
        "uq": "uq_%(table_name)s_%(column_0_N_name)s",
        "ck": "ck_%(table_name)s_%(constraint_name)s",
        "fk": "fk_%(table_name)s_%(column_0_N_name)s_%(referred_table_name)s",
        "pk": "pk_%(table_name)s",
    }
)
_OBJECT: Final = ("tenant", "workflow_id")
_OBJECT_ORDER: Final = (*_OBJECT, "object_version", "created_at_ms", "command_id")
_UNFINISHED_ROOT: Final = "parent_id IS NULL AND state NOT IN ('COMPENSATED', 'FAILED', 'SUCCESS')"
UNFULFILLED: Final = "((parent_id IS NULL AND ending <> 'completed') OR external_resource_id = 'TOOL_ERROR')"
_ENDED_ROOT: Final = "parent_id IS NULL AND (state = 'COMPENSATED' OR state = 'FAILED' OR state = 'SUCCESS')"
"""With OR instead of IN, SQLite sees that the index covers a query for one of these states."""
_INDEXED_CHARS_MAX: Final = 200
"""WordPress's limit for a slug. PostgreSQL would reject a row whose index entry is too long."""
_ARTICLE_PIVOT: Final = "effect_class = 'PIVOT' AND object_kind = 'article' AND receipt IS NOT NULL"
_EXTERNAL_ID: Final = f"substr(external_resource_id, 1, {_INDEXED_CHARS_MAX})"
_TRACE: Final = "substr(trace_id, 4, 32)"
"""The trace ID in a stored `traceparent`."""
_AFTER_SLUG: Final = f"""substr(receipt, instr(receipt || '"slug":"', '"slug":"') + 8, {_INDEXED_CHARS_MAX})"""
_SLUG: Final = {
    "sqlite": f"""substr({_AFTER_SLUG}, 1, instr({_AFTER_SLUG} || '"', '"') - 1)""",
    "postgresql": f"""substr(split_part(split_part(receipt, '"slug":"', 2), '"', 1), 1, {_INDEXED_CHARS_MAX})""",
}
"""The slug in a receipt. JSON functions reject some text, which would keep that receipt from being stored."""

COMMANDS: Final = Table(
    "commands",
    METADATA,
    Column("command_id", Text, primary_key=True),
    Column("root_id", Text, ForeignKey("commands.command_id"), nullable=False),
    _maybe("parent_id"),
    _int("position"),
    *map(_text, ("kind", "object_kind", "object_id")),
    _int("object_version"),
    *map(_text, ("workflow_id", "saga_id", "tenant", "site", "decision_id", "capability_id", "principal")),
    _text("command_type"),
    _int("definition_version"),
    *map(_text, ("effect_class", "target_system", "target_resource")),
    _maybe("expected_version"),
    _text("idempotency_key"),
    _text("request_fingerprint"),
    _maybe("payload_ref"),
    _text("params"),
    _text("state"),
    _maybe("phase"),
    *map(_int, ("attempt_count", "claim_count", "look_count", "created_at_ms")),
    *map(_ms, ("started_at_ms", "last_attempt_at_ms", "completed_at_ms", "deadline_at_ms", "not_before_ms")),
    *map(_maybe, ("external_resource_id", "external_version", "result_reference", "receipt")),
    _ms("verified_at_ms"),
    _maybe("error_class"),
    _maybe("error_code"),
    _ms("next_retry_at_ms"),
    _maybe("lease_owner"),
    _int("lease_epoch"),
    _ms("lease_until_ms"),
    _maybe("compensates"),
    _maybe("compensation_command"),
    _text("compensation_state"),
    Column("human_review_required", Boolean, nullable=False),
    _ms("next_check_at_ms"),
    _text("blockers"),
    _maybe("ending"),
    _maybe("repeat_of"),
    _text("generation"),
    _text("correlation_id"),
    _maybe("trace_id"),
    _int("version"),
    _int("chain_seq"),
    _text("chain_head"),
    UniqueConstraint("tenant", "idempotency_key"),
    UniqueConstraint("root_id", "position"),
    Index("ix_commands_due", "next_check_at_ms", **_where("parent_id IS NULL AND next_check_at_ms IS NOT NULL")),
    Index("ix_commands_root_state", "tenant", "state", "created_at_ms", **_where("parent_id IS NULL")),
    Index("ix_commands_workflow", *_OBJECT_ORDER, **_where("parent_id IS NULL")),
    Index("ix_commands_unfinished", *_OBJECT, "command_id", **_where(_UNFINISHED_ROOT)),
    Index(
        "ix_commands_ended", *_OBJECT, "state", "created_at_ms", "object_version", "command_id", **_where(_ENDED_ROOT)
    ),
    Index("ix_commands_landed", *_OBJECT_ORDER, **_where("effect_class = 'PIVOT' AND state = 'SUCCESS'")),
    Index(
        "ix_commands_stopped",
        *_OBJECT,
        "created_at_ms",
        **_where("parent_id IS NULL AND (ending = 'rejected' OR ending = 'cancelled')"),
    ),
    Index("ix_commands_unfulfilled", "completed_at_ms", **_where(UNFULFILLED)),
    Index("ix_commands_decision", "tenant", "decision_id", **_where("parent_id IS NULL")),
    Index("ix_commands_principal", "tenant", "principal", "created_at_ms", **_where("parent_id IS NULL")),
    Index("ix_commands_recent", "tenant", "created_at_ms", "command_id", **_where("parent_id IS NULL")),
    Index(
        "ix_commands_target",
        "tenant",
        text(_EXTERNAL_ID),
        "completed_at_ms",
        "command_id",
        **_where("parent_id IS NULL AND external_resource_id IS NOT NULL"),
    ),
    Index(
        "ix_commands_trace",
        "tenant",
        text(_TRACE),
        "created_at_ms",
        "command_id",
        **_where("parent_id IS NULL AND trace_id IS NOT NULL"),
    ),
    Index("ix_commands_post", "tenant", "site", text(_EXTERNAL_ID), "workflow_id", **_where(_ARTICLE_PIVOT)),
    *(
        Index("ix_commands_slug", "tenant", "site", text(slug), "workflow_id", **_where(_ARTICLE_PIVOT)).ddl_if(dialect)
        for dialect, slug in _SLUG.items()
    ),
    Index(
        "ix_commands_message",
        "target_system",
        "external_resource_id",
        **_where("effect_class = 'IRREVERSIBLE' AND external_resource_id IS NOT NULL"),
    ),
)
# PostgreSQL can skip the indexes in an update only if the row's new version fits in the same page.
_LEAVE_ROOM: Final = DDL("ALTER TABLE commands SET (fillfactor = 70)")  # type: ignore[no-untyped-call]  # untyped in SQLAlchemy
event.listen(COMMANDS, "after_create", _LEAVE_ROOM.execute_if(dialect="postgresql"))

ENDED_COUNTS: Final = Table(
    "ended_counts",
    METADATA,
    Column("count_id", COUNTER, primary_key=True, autoincrement=True),
    *map(_text, ("tenant", "state")),
    _int("commands"),
    Index("ix_ended_counts_state", "tenant", "state"),
)
"""How many roots have ended in each state (`execution.store.ended_counts`)."""
ENDED_COUNTS.add_is_dependent_on(COMMANDS)
event.listen(ENDED_COUNTS, "after_create", ended_counts.create_triggers)

OPEN_OBJECTS: Final = Table(
    "open_objects",
    METADATA,
    Column("name", Text, primary_key=True),
    Column("root_id", Text, primary_key=True, index=True),
)
"""The objects of the roots that have not ended (`execution.store.open_objects`)."""
OPEN_OBJECTS.add_is_dependent_on(COMMANDS)
event.listen(OPEN_OBJECTS, "after_create", open_objects.create_triggers)

EVENTS: Final = Table(
    "events",
    METADATA,
    Column("position", COUNTER, primary_key=True, autoincrement=True),
    Column("command_id", Text, ForeignKey("commands.command_id"), nullable=False),
    _int("seq"),
    _text("type"),
    _text("actor"),
    _int("at_ms"),
    _text("body"),
    _text("prev_hash"),
    _text("hash"),
    UniqueConstraint("command_id", "seq"),
)

ARCHIVED: Final = Table(
    "archived",
    METADATA,
    Column("command_id", Text, ForeignKey("commands.command_id"), primary_key=True),
    *map(_int, ("seq", "position")),
    *map(_text, ("state", "file")),
)
"""Chains archived up to `seq`, with the position of the last archived event and the resulting state."""

LEAVES: Final = Table(
    "leaves",
    METADATA,
    Column("block", BigInteger, primary_key=True, autoincrement=False),
    Column("packed", LargeBinary, nullable=False),
)
"""The hashes of archived events, by their positions (`execution.store.commands.leaves`)."""

ATTEMPTS: Final = Table(
    "attempts",
    METADATA,
    Column("attempt_id", Text, primary_key=True),
    Column("command_id", Text, ForeignKey("commands.command_id"), nullable=False),
    Column("root_id", Text, nullable=False, index=True),
    _int("number"),
    _text("idempotency_key"),
    _text("resource"),
    _text("cause"),
    _int("lease_epoch"),
    _text("request_digest"),
    Column("deadline_s", Float, nullable=False),
    _int("fenced_at_ms"),
    _text("terms"),
    Column("quiescent_after_s", Float),
    _text("incarnation"),
    _text("settlement"),
    _ms("settled_at_ms"),
    _maybe("code"),
    _maybe("receipt"),
    Column("sent_late", Boolean, nullable=False),
    UniqueConstraint("command_id", "number"),
    Index("ix_attempts_open", "resource", **_where("settlement = 'OPEN'")),
)

APPROVALS: Final = Table(
    "approvals",
    METADATA,
    Column("approval_id", Text, primary_key=True),
    Column("root_id", Text, ForeignKey("commands.command_id"), nullable=False, index=True),
    _text("command_id"),
    _text("content_hash"),
    _text("request_digest"),
    _text("subject"),
    _text("state"),
    _int("requested_at_ms"),
    _int("expires_at_ms"),
    _ms("decided_at_ms"),
    _maybe("decided_by"),
    _maybe("signature"),
    _maybe("reason"),
    Index("ix_approvals_pending", "expires_at_ms", **_where("state = 'PENDING'")),
    Index("uq_approvals_open", "command_id", unique=True, **_where("state IN ('PENDING', 'APPROVED')")),
    Index("ix_approvals_withdrawn", "root_id", **_where("reason = 'withdrawn'")),
    Index("ix_approvals_by_person", "state", "decided_at_ms", **_where("substr(decided_by, 1, 5) != 'rule:'")),
)

RULE_CHANGES: Final = Table(
    "rule_changes",
    METADATA,
    Column("change_id", COUNTER, primary_key=True, autoincrement=True),
    _text("approval_id"),
    Index("ix_rule_changes_approval", "approval_id"),
)
"""With the next two tables, the running totals of approval rules (`execution.store.approvals.rule_totals`)."""
RULE_CHANGES.add_is_dependent_on(APPROVALS)
event.listen(RULE_CHANGES, "after_create", rule_triggers.create_triggers)

RULE_ENTRIES: Final = Table(
    "rule_entries",
    METADATA,
    Column("approval_id", Text, primary_key=True),
    *map(_text, ("rule_id", "amount")),
    _int("ended_ms"),
    Index("ix_rule_entries_ended", "rule_id", "ended_ms"),
)

RULE_TOTALS: Final = Table(
    "rule_totals",
    METADATA,
    Column("rule_id", Text, primary_key=True),
    _text("amount"),
    *map(_int, ("commands", "since_ms", "revision")),
)

REVIEWS: Final = Table(
    "reviews",
    METADATA,
    Column("review_id", Text, primary_key=True),
    Column("root_id", Text, ForeignKey("commands.command_id"), nullable=False, index=True),
    _text("command_id"),
    _text("kind"),
    _text("facts"),
    _text("verdicts"),
    _int("opened_at_ms"),
    _text("owner"),
    _ms("closed_at_ms"),
    _maybe("closed_by"),
    _maybe("verdict"),
    _maybe("reason"),
    _ms("answered_at_ms"),
    _maybe("signature"),
    Index("ix_reviews_open", "opened_at_ms", **_where("closed_at_ms IS NULL")),
)

ORPHANS: Final = Table(
    "orphans",
    METADATA,
    Column("review_id", Text, primary_key=True),
    *map(_text, ("tenant", "system", "resource_id", "facts", "owner")),
    *map(_int, ("opened_at_ms", "seen_at_ms")),
    _ms("closed_at_ms"),
    *map(_maybe, ("closed_by", "verdict", "reason")),
    _ms("answered_at_ms"),
    _maybe("signature"),
    Index("uq_orphans_open", "tenant", "system", "resource_id", unique=True, **_where("closed_at_ms IS NULL")),
)
"""Reviews of external objects that belong to no command (`execution.core.reviews.orphan`)."""

OUTBOX: Final = Table(
    "outbox",
    METADATA,
    Column("outbox_id", COUNTER, primary_key=True, autoincrement=True),
    _text("topic"),
    Column("root_id", Text, ForeignKey("commands.command_id"), nullable=False),
    _ms("sent_at_ms"),
    Index("ix_outbox_unsent", "outbox_id", **_where("sent_at_ms IS NULL")),
)

OUTCOME_RECEIVERS: Final = Table("outcome_receivers", METADATA, Column("principal", Text, primary_key=True))
"""The agents that have a webhook. With the next two tables, see `execution.store.commands.outcome_queue`."""
OUTCOME_RECEIVERS.add_is_dependent_on(COMMANDS)

OUTCOME_QUEUE: Final = Table(
    "outcome_queue",
    METADATA,
    Column("note_id", COUNTER, primary_key=True, autoincrement=True),
    *map(_text, ("principal", "root_id")),
    _int("due_ms"),
    *map(_maybe, ("claim", "error_code")),
    _ms("failing_since_ms"),
    Index("ix_outcome_queue_command", "principal", "root_id"),
)
OUTCOME_QUEUE.add_is_dependent_on(OUTCOME_RECEIVERS)
event.listen(OUTCOME_QUEUE, "after_create", outcome_triggers.create_triggers)

OUTCOMES_SENT: Final = Table("outcomes_sent", METADATA, Column("root_id", Text, primary_key=True), _text("event_id"))

LOCKS: Final = Table(
    "locks",
    METADATA,
    Column("tenant", Text),
    Column("resource", Text),
    Column("owner", Text, ForeignKey("commands.command_id"), nullable=False, index=True),
    PrimaryKeyConstraint("tenant", "resource"),
)

GRANTS: Final = Table(
    "grants",
    METADATA,
    Column("root_id", Text, ForeignKey("commands.command_id"), primary_key=True),
    *map(_text, ("iss", "jti", "kid", "sub", "client_id", "decision_id", "tenant")),
    *map(_text, ("details", "details_hash", "policy_hash")),
    _int("grant_until_ms"),
    Column("operator", Boolean, nullable=False),
    _int("created_at_ms"),
)

TOKEN_USES: Final = Table(
    "token_uses",
    METADATA,
    Column("iss", Text),
    Column("jti", Text),
    _int("used"),
    _int("max_uses"),
    _text("tenant"),
    _int("first_use_at_ms"),
    _int("last_use_at_ms"),
    PrimaryKeyConstraint("iss", "jti"),
)

RETURNED_TOKENS: Final = Table(
    "returned_tokens",
    METADATA,
    Column("iss", Text),
    Column("jti", Text),
    *map(_text, ("tenant", "sub", "client_id", "code")),
    _int("at_ms"),
    PrimaryKeyConstraint("iss", "jti"),
    Index("ix_returned_tokens_at", "at_ms"),
)

USAGE: Final = Table(
    "usage",
    METADATA,
    Column("tenant", Text, primary_key=True),
    *map(_int, ("day", "proposals", "content_bytes", "open_most")),
)

RESTRICTIONS: Final = Table(
    "restrictions",
    METADATA,
    Column("scope", Text, primary_key=True),
    _text("kind"),
    _text("reason"),
    _text("by"),
    _int("since_ms"),
)

AUTHORITY: Final = Table(
    "authority",
    METADATA,
    Column("id", Integer, primary_key=True, autoincrement=False),
    _int("revision"),
    CheckConstraint("id = 1", name="one_row"),
)

DECISIONS: Final = Table(
    "decisions",
    METADATA,
    Column("decision_id", Text, primary_key=True),
    *map(_text, ("tenant", "opened_by", "intents", "resources", "evidence", "risk_class", "policy_hash", "outcome")),
    *map(_int, ("opened_at_ms", "valid_until_ms", "tokens_max", "tokens_issued", "uses_max", "uses")),
    _ms("closed_at_ms"),
    _maybe("closed_by"),
    Index("ix_decisions_opened", "tenant", "opened_at_ms"),
)

ACTS: Final = Table(
    "acts",
    METADATA,
    Column("act_id", Text, primary_key=True),
    *map(_text, ("verb", "subject", "by", "what", "signature")),
    _int("at_ms"),
    _maybe("used_by"),
    Index("ix_acts_at", "at_ms"),
    Index("ix_acts_subject", "subject"),
)

PAUSES: Final = Table(
    "pauses",
    METADATA,
    Column("system", Text, primary_key=True),
    _text("code"),
    _int("until_ms"),
)

RELEASES: Final = Table(
    "releases",
    METADATA,
    Column("tenant", Text),
    Column("site", Text),
    _int("last_ms"),
    PrimaryKeyConstraint("tenant", "site"),
)

ROUNDS: Final = Table(
    "rounds",
    METADATA,
    Column("name", Text, primary_key=True),
    _int("began_ms"),
    _ms("ended_ms"),
    _text("result"),
)

INBOX: Final = Table(
    "inbox",
    METADATA,
    Column("inbox_id", COUNTER, primary_key=True, autoincrement=True),
    *map(_text, ("tenant", "source", "delivery_id", "digest", "says", "code", "system", "resource_id")),
    _maybe("command_id"),
    _maybe("root_id"),
    _text("outcome"),
    _maybe("review_id"),
    _int("received_at_ms"),
    UniqueConstraint("source", "delivery_id"),
)

REFUSALS: Final = Table(
    "refusals",
    METADATA,
    Column("refusal_id", COUNTER, primary_key=True, autoincrement=True),
    *map(_text, ("tenant", "who", "intent", "target", "code")),
    _int("at_ms"),
    Index("ix_refusals_at", "at_ms"),
)

ARTIFACTS: Final = Table(
    "artifacts",
    METADATA,
    Column("sha256", Text, primary_key=True),
    Column("content", LargeBinary),
    _int("size"),
    _text("media_type"),
    _int("created_at_ms"),
    _ms("erased_at_ms"),
)

UPLOADS: Final = Table(
    "uploads",
    METADATA,
    Column("sha256", Text),
    Column("principal", Text),
    _int("size"),
    _int("created_at_ms"),
    _ms("unused_stamp"),
    PrimaryKeyConstraint("sha256", "principal"),
    Index("ix_uploads_created", "created_at_ms"),
)

GIVEN_FILES: Final = Table(
    "given_files",
    METADATA,
    *map(_text, ("tenant", "principal", "sha256", "name", "given_by")),
    _int("size"),
    _int("created_at_ms"),
    PrimaryKeyConstraint("tenant", "principal", "sha256"),
)
"""The files that agents can use as tables (`execution.store.commands.given_files`)."""

ARTIFACT_NAMES: Final = Table(
    "artifact_names",
    METADATA,
    Column("name", Text, primary_key=True),
    Column("sha256", Text, ForeignKey("artifacts.sha256"), nullable=False),
    _int("created_at_ms"),
)

ATTACHMENTS: Final = Table(
    "attachments",
    METADATA,
    *map(_text, ("root_id", "sha256", "command_id", "kind")),
    _int("seq"),
    PrimaryKeyConstraint("root_id", "sha256"),
    Index("ix_attachments_sha256", "sha256"),
)
"""The artifacts that hold a command's erasable arguments, results and messages."""

REQUESTS: Final = Table(
    "requests",
    METADATA,
    Column("root_id", Text, primary_key=True),
    _text("request_key"),
    _text("principal"),
    _maybe("tool"),
    _int("number"),
    _maybe("values_key"),
    _int("created_at_ms"),
    UniqueConstraint("request_key", "principal", "tool", "number"),
    Index("ix_requests_values", "values_key", "created_at_ms", "root_id"),
)
"""The commands that have a request ID. The rows hold only hashes, and outlast erasure and archiving."""

NORMAL_FORMS: Final = Table(
    "normal_forms",
    METADATA,
    *map(_text, ("root_id", "normal_key")),
    _int("created_at_ms"),
    PrimaryKeyConstraint("root_id", "normal_key"),
    Index("ix_normal_forms_key", "normal_key", "created_at_ms", "root_id"),
)
"""Relates the spellings of one call. Like those of `requests`, its rows outlast erasure and archiving."""

STORE_META: Final = Table(
    "store_meta",
    METADATA,
    Column("id", Integer, primary_key=True, autoincrement=False),
    _text("installation"),
    _text("incarnation"),
    _int("incarnated_at_ms"),
    _int("created_at_ms"),
    _int("clock_high_ms"),
    _text("witness"),
    CheckConstraint("id = 1", name="one_row"),
)

WORKERS: Final = Table(
    "workers",
    METADATA,
    Column("id", Text, primary_key=True),
    *map(_text, ("host", "version", "configuration")),
    *map(_int, ("pid", "running", "slots", "started_at_ms", "seen_at_ms")),
    Column("draining", Boolean, nullable=False),
)

RATE_LIMITS: Final = Table(
    "rate_limits",
    METADATA,
    Column("name", Text, primary_key=True),
    Column("tokens", Double, nullable=False),
    *map(_int, ("at_ms", "full_at_ms")),
)

INTENT_FILES: Final = Table(
    "intent_files",
    METADATA,
    Column("signature", Text, primary_key=True),
    *map(_text, ("path", "content")),
)

INVITATIONS: Final = Table(
    "invitations",
    METADATA,
    Column("invitation_id", Text, primary_key=True),
    _text("operator"),
    _int("expires_at_ms"),
    *map(_maybe, ("registration", "proof")),
)

HOST_MARKS: Final = Table(
    "host_marks", METADATA, Column("host", Text, primary_key=True), _int("serial"), _int("worked_ms")
)
"""A counter for each home, which the home also keeps on its own disk (`execution.store.drivers.high_water`)."""

ERASURES: Final = Table(
    "erasures",
    METADATA,
    *map(_text, ("sha256", "by", "reason")),
    _int("at_ms"),
    PrimaryKeyConstraint("sha256", "at_ms"),
)
"""Carries the erasure list from one host to the others (`execution.store.maintenance.erased`)."""

REFRESH_TOKENS: Final = Table(
    "refresh_tokens", METADATA, Column("decision_id", Text, primary_key=True), _text("sha256")
)

REFRESH_ROTATIONS: Final = Table(
    "refresh_rotations",
    METADATA,
    Column("old_sha256", Text, primary_key=True),
    *map(_text, ("new_sha256", "decision_id", "body")),
    *map(_int, ("uses_spent", "at_ms")),
)

READS: Final = Table(
    "reads",
    METADATA,
    Column("command_id", Text, primary_key=True),
    *map(_text, ("tenant", "principal", "client_id", "issuer", "token_id", "key_id", "decision_id")),
    *map(_text, ("intent", "place", "operation", "scopes", "state")),
    *map(_int, ("created_at_ms", "deadline_at_ms")),
    _ms("completed_at_ms"),
    *map(_maybe, ("worker", "error_code", "result_sha256")),
    _int("size"),
    *map(_maybe, ("base_version", "arguments", "result", "session", "digests")),
    _ms("export_until_ms"),
    Index("ix_reads_queued", "deadline_at_ms", **_where("state = 'QUEUED'")),
    Index("ix_reads_principal", "tenant", "principal", "created_at_ms"),
    Index("ix_reads_recent", "created_at_ms"),
    Index("ix_reads_content", "created_at_ms", **_where("arguments IS NOT NULL")),
    Index("ix_reads_digests", "created_at_ms", **_where("digests IS NOT NULL")),
)
"""Reads of external systems (`execution.store.reads.reads`). They are outside the hash chains."""

READ_EXPORTS: Final = Table(
    "read_exports",
    METADATA,
    Column("command_id", Text, primary_key=True),
    _int("row_count"),
    _text("note"),
    Column("content", LargeBinary, nullable=False),
)
"""The files of reads (`execution.store.reads.exports`)."""

ACCESS_CHANGES: Final = Table(
    "access_changes",
    METADATA,
    Column("change_id", Text, primary_key=True),
    *map(_text, ("by", "action", "subject", "details", "reason")),
    _int("at_ms"),
    Index("ix_access_changes_at", "at_ms"),
)
"""The audit trail of people, passkeys and rights (`execution.store.access.changes`)."""

KNOWN_ACCESS: Final = Table(
    "known_access",
    METADATA,
    *map(_text, ("subject", "setting", "value")),
    _int("at_ms"),
    PrimaryKeyConstraint("subject", "setting"),
)
"""The configured access as the audit trail last saw it. It only reveals changes, and grants nothing."""

REMOVED_PEOPLE: Final = Table(
    "removed_people", METADATA, Column("removal_id", Text, primary_key=True), _text("name"), _int("at_ms")
)

REMOVED_IDENTITIES: Final = Table(
    "removed_identities",
    METADATA,
    *map(_text, ("removal_id", "kind", "value")),
    PrimaryKeyConstraint("removal_id", "kind", "value"),
)
"""The aliases and decisions that were a removed person's."""

COMMAND_PEOPLE: Final = Table(
    "command_people",
    METADATA,
    Column("root_id", Text, primary_key=True),
    _text("person"),
    Index("ix_command_people_person", "person"),
)
"""Whose agent proposed a command, for searches. Approvals use the name in its parameters, which are hashed."""

NOTICES: Final = Table(
    "notices",
    METADATA,
    Column("notice_id", COUNTER, primary_key=True, autoincrement=True),
    *map(_text, ("kind", "subject", "text", "advice", "decision_id")),
    _int("at_ms"),
    Column("is_alerted", Boolean, nullable=False),
)

EMERGENCY_APPROVALS: Final = Table(
    "emergency_approvals",
    METADATA,
    Column("emergency_id", Text, primary_key=True),
    *map(_text, ("root_id", "person", "reason")),
    _int("at_ms"),
    Column("is_alerted", Boolean, nullable=False),
    Column("reviewed_by", Text),
    Column("reviewed_at_ms", BigInteger),
)
"""The reviews of emergency approvals. Workers verify the signature in the approval, which covers the reason."""

TOOL_MODES: Final = Table(
    "tool_modes", METADATA, *map(_text, ("server", "call", "mode")), PrimaryKeyConstraint("server", "call")
)

SERVER_CHECKS: Final = Table(
    "server_checks",
    METADATA,
    *map(_text, ("server", "place", "code", "tools")),
    _int("at_ms"),
    PrimaryKeyConstraint("server", "place"),
)

SYSTEM_CONDITIONS: Final = Table(
    "system_conditions",
    METADATA,
    *map(_text, ("system", "place", "source", "code", "cause", "fix", "message")),
    _int("since_ms"),
    PrimaryKeyConstraint("system", "place", "source"),
)

PREVIEW_PROGRESS: Final = Table(
    "preview_progress",
    METADATA,
    *map(_text, ("root_id", "note")),
    *map(_int, ("requests", "began_at_ms", "expires_at_ms")),
    PrimaryKeyConstraint("root_id"),
)

NAME_INDEX: Final = Table(
    "name_index",
    METADATA,
    *map(_text, ("entry", "document", "command_id")),
    _int("at_ms"),
    PrimaryKeyConstraint("entry", "document"),
    Index("ix_name_index_document", "document"),
)
"""From the names of changed objects to their commands (`execution.store.objects.name_index`)."""

SEARCH_TEXTS: Final = Table(
    "search_texts",
    METADATA,
    *map(_text, ("root_id", "object_name", "text")),
    _int("block"),
    PrimaryKeyConstraint("root_id"),
    Index("ix_search_texts_block", "block"),
)
"""The searchable text of each command (`execution.store.objects.search_texts`)."""
# PostgreSQL's statistics would keep samples of the text after its erasure.
_KEEP_NO_SAMPLES: Final = DDL("ALTER TABLE search_texts ALTER COLUMN text SET STATISTICS 0")  # type: ignore[no-untyped-call]  # untyped in SQLAlchemy
event.listen(SEARCH_TEXTS, "after_create", _KEEP_NO_SAMPLES.execute_if(dialect="postgresql"))

# The Turkish forms of the letter i, as the folded texts of a search store them.
DOT: Final = "\N{COMBINING DOT ABOVE}"
DOTTED_I: Final = f"i{DOT}"
DOTLESS_I: Final = "\N{LATIN SMALL LETTER DOTLESS I}"

SEARCH_FILTERS: Final = Table(
    "search_filters",
    METADATA,
    *map(_int, ("bucket", "block", "bits")),
    PrimaryKeyConstraint("bucket", "block"),
    sqlite_with_rowid=False,
)
"""Tells which blocks of `search_texts` a search can skip (`execution.store.commands.search_blocks`)."""


def holds_files(table: Table) -> bool:
    """Whether a single row can have megabytes."""
    return "content" in table.c and isinstance(table.c.content.type, LargeBinary)
