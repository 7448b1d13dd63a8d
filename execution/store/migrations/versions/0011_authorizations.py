"""Record the request that each signed reauthorization permitted."""

import sqlalchemy as sa
from alembic import op

revision = "0011"
down_revision = "0010"


def upgrade() -> None:
    """Add the column and an index of acts by command."""
    op.add_column("acts", sa.Column("used_by", sa.Text(), nullable=True))
    op.create_index("ix_acts_subject", "acts", ["subject"])
