"""Find the commands that make the same call in another spelling."""

import sqlalchemy as sa
from alembic import op

revision = "0020"
down_revision = "0019"

_EARLIER_CALLS_MAX = 10_000
"""The first SQL proposal after the upgrade waits until these have been read."""


def upgrade() -> None:
    _add_normal_forms()


def _add_normal_forms() -> None:
    op.create_table(
        "normal_forms",
        sa.Column("root_id", sa.Text(), nullable=False),
        sa.Column("normal_key", sa.Text(), nullable=False),
        sa.Column("created_at_ms", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("root_id", "normal_key", name="pk_normal_forms"),
    )
    op.create_index("ix_normal_forms_key", "normal_forms", ["normal_key", "created_at_ms", "root_id"])
    # Only the configured connector can read a statement, so admission works out the keys later.
    listing = sa.text(
        "INSERT INTO normal_forms (root_id, normal_key, created_at_ms)"
        " SELECT command_id, 'unread ' || command_type, created_at_ms FROM commands"
        " WHERE parent_id IS NULL AND command_type LIKE :pattern ORDER BY created_at_ms DESC LIMIT :count"
    )
    op.execute(listing.bindparams(pattern="%.SQL", count=_EARLIER_CALLS_MAX))
