"""Record when a ruling was given, which matters for writes that cannot be read back."""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"


def upgrade() -> None:
    op.add_column("reviews", sa.Column("answered_at_ms", sa.BigInteger(), nullable=True))
