"""Add the files that reads export."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    _add_exports()


def _add_exports() -> None:
    if "export_until_ms" not in {column["name"] for column in sa.inspect(op.get_bind()).get_columns("reads")}:
        op.add_column("reads", sa.Column("export_until_ms", sa.BigInteger(), nullable=True))
    op.create_table(
        "read_exports",
        sa.Column("command_id", sa.Text(), nullable=False),
        sa.Column("row_count", sa.BigInteger(), nullable=False),
        sa.Column("note", sa.Text(), nullable=False),
        sa.Column("content", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("command_id", name="pk_read_exports"),
        if_not_exists=True,
    )
