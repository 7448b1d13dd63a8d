"""Keep the policy hash with each grant instead of once per journal."""

from alembic import op

revision = "0008"
down_revision = "0007"


def upgrade() -> None:
    """Drop the column that nothing ever wrote."""
    op.drop_column("authority", "policy_hash")
