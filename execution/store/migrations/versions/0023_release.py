"""Change no table. Each release has a schema of its own, so that processes of earlier releases stop writing."""

revision = "0023"
down_revision = "0022"


def upgrade() -> None:
    """Alembic records the version, which is all that this migration is for."""
