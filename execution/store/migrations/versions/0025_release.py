"""Add the files that reads export, and those that agents are given."""

import sqlalchemy as sa
from alembic import op

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    _add_exports()
    _add_given_files()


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


def _add_given_files() -> None:
    op.create_table(
        "given_files",
        *(sa.Column(name, sa.Text(), nullable=False) for name in ("tenant", "principal", "sha256", "name", "given_by")),
        sa.Column("size", sa.BigInteger(), nullable=False),
        sa.Column("created_at_ms", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("tenant", "principal", "sha256", name="pk_given_files"),
        if_not_exists=True,
    )
