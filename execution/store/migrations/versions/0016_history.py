"""Count ended commands by state, and index the lookups by post, by slug, by target and by an object's state."""

# ruff: noqa: S608 (only constants are interpolated)

import json

import sqlalchemy as sa
from alembic import op

revision = "0016"
down_revision = "0015"

_ENDED = "'COMPENSATED', 'FAILED', 'SUCCESS'"
_AFTER_SLUG = """substr(receipt, instr(receipt || '"slug":"', '"slug":"') + 8, 200)"""
_SLUG_ON_SQLITE = f"""substr({_AFTER_SLUG}, 1, instr({_AFTER_SLUG} || '"', '"') - 1)"""
_SLUG_ON_POSTGRESQL = """substr(split_part(split_part(receipt, '"slug":"', 2), '"', 1), 1, 200)"""


def upgrade() -> None:
    _add_counts()
    _add_trigger("count_new_command", "INSERT", f"NEW.state IN ({_ENDED})", _add_to_count("NEW", 1))
    _add_trigger(
        "count_changed_command",
        "UPDATE OF state",
        f"NEW.state != OLD.state AND (NEW.state IN ({_ENDED}) OR OLD.state IN ({_ENDED}))",
        _add_to_count("NEW", 1) + _add_to_count("OLD", -1),
    )
    _add_indexes()
    _recount_rules_without_total()


def _is_sqlite() -> bool:
    return op.get_bind().dialect.name == "sqlite"


def _add_counts() -> None:
    op.create_table(
        "ended_counts",
        sa.Column("count_id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True),
        sa.Column("tenant", sa.Text(), nullable=False),
        sa.Column("state", sa.Text(), nullable=False),
        sa.Column("commands", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("count_id", name="pk_ended_counts"),
    )
    op.create_index("ix_ended_counts_state", "ended_counts", ["tenant", "state"])
    op.execute(
        "INSERT INTO ended_counts (tenant, state, commands) SELECT tenant, state, count(*) FROM commands"
        f" WHERE parent_id IS NULL AND state IN ({_ENDED}) GROUP BY tenant, state"
    )


def _add_to_count(row: str, change: int) -> str:
    own = f"tenant = {row}.tenant AND state = {row}.state"
    insert = "INSERT INTO ended_counts (tenant, state, commands)"
    update = f"UPDATE ended_counts SET commands = commands + {change}"
    if _is_sqlite():
        return (
            f"{insert} SELECT {row}.tenant, {row}.state, 0"
            f" WHERE {row}.state IN ({_ENDED}) AND NOT EXISTS (SELECT 1 FROM ended_counts WHERE {own}); "
            f"{update} WHERE {own}; "
        )
    return (
        f"IF {row}.state IN ({_ENDED}) THEN {update}"
        f" WHERE count_id = (SELECT count_id FROM ended_counts WHERE {own} LIMIT 1 FOR UPDATE SKIP LOCKED);"
        f" IF NOT FOUND THEN {insert} VALUES ({row}.tenant, {row}.state, {change}); END IF; END IF; "
    )


def _add_trigger(name: str, event: str, condition: str, body: str) -> None:
    when = f"AFTER {event} ON commands FOR EACH ROW WHEN (NEW.parent_id IS NULL AND {condition})"
    if _is_sqlite():
        op.execute(f"CREATE TRIGGER {name} {when} BEGIN {body}END")
        return
    op.execute(
        f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}RETURN NULL; END $$"
    )
    op.execute(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")


def _add_indexes() -> None:
    def create_partial_index(name: str, columns: str, where: str) -> None:
        op.execute(f"CREATE INDEX {name} ON commands ({columns}) WHERE {where}")

    op.drop_index("ix_commands_target", "commands")
    create_partial_index(
        "ix_commands_target",
        "tenant, substr(external_resource_id, 1, 200), completed_at_ms, command_id",
        "parent_id IS NULL AND external_resource_id IS NOT NULL",
    )
    op.drop_index("ix_commands_workflow_state", "commands")
    create_partial_index(
        "ix_commands_unfinished", "tenant, workflow_id, command_id", f"parent_id IS NULL AND state NOT IN ({_ENDED})"
    )
    create_partial_index(
        "ix_commands_ended",
        "tenant, workflow_id, state, created_at_ms, object_version, command_id",
        "parent_id IS NULL AND (state = 'COMPENSATED' OR state = 'FAILED' OR state = 'SUCCESS')",
    )
    written = "effect_class = 'PIVOT' AND object_kind = 'article' AND receipt IS NOT NULL"
    slug = _SLUG_ON_SQLITE if _is_sqlite() else _SLUG_ON_POSTGRESQL
    create_partial_index("ix_commands_post", "tenant, site, substr(external_resource_id, 1, 200), workflow_id", written)
    create_partial_index("ix_commands_slug", f"tenant, site, {slug}, workflow_id", written)


def _recount_rules_without_total() -> None:
    """Drop the running totals that lack amounts. Every approval of those rules is examined again when next needed."""
    conn = op.get_bind()
    summed = "SELECT act_id, what FROM acts WHERE act_id IN (SELECT rule_id FROM rule_totals)"
    for rule_id, what in conn.execute(sa.text(summed)).all():
        terms = json.loads(what)
        if terms.get("amount") is not None and terms.get("total") is None:
            for statement in (
                "INSERT INTO rule_changes (approval_id) SELECT approval_id FROM rule_entries WHERE rule_id = :rule",
                "DELETE FROM rule_entries WHERE rule_id = :rule",
                "DELETE FROM rule_totals WHERE rule_id = :rule",
            ):
                conn.execute(sa.text(statement), {"rule": rule_id})
