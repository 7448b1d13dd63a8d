"""Change no table. Each release has a schema of its own, so that processes of earlier releases stop writing."""

from __future__ import annotations

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    """Alembic records the version, which is all that this migration is for."""
