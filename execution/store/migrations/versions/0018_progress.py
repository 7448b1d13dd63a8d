"""Store the progress of slow previews and checks, and leave room for updates in the pages of `commands`."""

import sqlalchemy as sa
from alembic import op

revision = "0018"
down_revision = "0017"


def upgrade() -> None:
    _add_system_conditions()
    op.create_table(
        "preview_progress",
        sa.Column("root_id", sa.Text(), nullable=False),
        sa.Column("note", sa.Text(), nullable=False),
        sa.Column("requests", sa.BigInteger(), nullable=False),
        sa.Column("began_at_ms", sa.BigInteger(), nullable=False),
        sa.Column("expires_at_ms", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("root_id", name="pk_preview_progress"),
    )
    if op.get_bind().dialect.name == "postgresql":
        op.execute("ALTER TABLE commands SET (fillfactor = 70)")


def _add_system_conditions() -> None:
    texts = ("system", "place", "source", "code", "cause", "fix", "message")
    op.create_table(
        "system_conditions",
        *(sa.Column(name, sa.Text(), nullable=False) for name in texts),
        sa.Column("since_ms", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("system", "place", "source", name="pk_system_conditions"),
    )
