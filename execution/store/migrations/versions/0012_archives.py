"""Record archived chains and the hashes of their events."""

import sqlalchemy as sa
from alembic import op

revision = "0012"
down_revision = "0011"


def upgrade() -> None:
    op.create_table(
        "archived",
        sa.Column("command_id", sa.Text(), nullable=False),
        sa.Column("seq", sa.BigInteger(), nullable=False),
        sa.Column("position", sa.BigInteger(), nullable=False),
        sa.Column("state", sa.Text(), nullable=False),
        sa.Column("file", sa.Text(), nullable=False),
        sa.ForeignKeyConstraint(["command_id"], ["commands.command_id"], name="fk_archived_command_id_commands"),
        sa.PrimaryKeyConstraint("command_id", name="pk_archived"),
    )
    op.create_table(
        "leaves",
        sa.Column("block", sa.BigInteger(), autoincrement=False, nullable=False),
        sa.Column("packed", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("block", name="pk_leaves"),
    )
