"""Allow only one open approval request per gate."""

import sqlalchemy as sa
from alembic import op

revision = "0007"
down_revision = "0006"


def upgrade() -> None:
    is_open = sa.text("state IN ('PENDING', 'APPROVED')")
    op.create_index(
        "uq_approvals_open", "approvals", ["command_id"], unique=True, sqlite_where=is_open, postgresql_where=is_open
    )
