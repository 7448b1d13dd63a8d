"""Give each read its session, and the digests that outlive its result."""

import sqlalchemy as sa
from alembic import op

revision = "0024"
down_revision = "0023"


def upgrade() -> None:
    present = {column["name"] for column in sa.inspect(op.get_bind()).get_columns("reads")}
    for name in ("session", "digests"):
        if name not in present:
            op.add_column("reads", sa.Column(name, sa.Text(), nullable=True))
    where = sa.text("digests IS NOT NULL")
    op.create_index(
        "ix_reads_digests", "reads", ["created_at_ms"], sqlite_where=where, postgresql_where=where, if_not_exists=True
    )
