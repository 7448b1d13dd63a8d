"""Builds a large registry by copying real publications with bulk SQL."""

import sqlalchemy as sa

from execution.store import schema
from execution.store.drivers.engine import database_url, writer_engine

TABLES = (schema.COMMANDS, schema.APPROVALS, schema.GRANTS, schema.LOCKS)
BATCH = 5_000


def copy_saga(journal, root_id, rows=None, *, copies=None, first=1):
    """Add older copies of a saga, each about its own object, and return how many. `rows` counts registry rows.

    Events and attempts are not copied.
    """
    engine, c = writer_engine(database_url(journal)), schema.COMMANDS.c
    with engine.begin() as conn:
        names = conn.scalars(sa.select(c.object_id).where(c.root_id == root_id)).all()
    copies = copies or -(-rows // len(names))
    for begin in range(first, first + copies, BATCH):
        numbers = sa.select(sa.literal(begin, sa.BigInteger).label("n")).cte("numbers", recursive=True)
        numbers = numbers.union_all(
            sa.select(numbers.c.n + 1).where(numbers.c.n + 1 < min(begin + BATCH, first + copies))
        )
        with engine.begin() as conn:
            for table in TABLES:
                own = table.c.owner if table is schema.LOCKS else table.c.root_id
                values = (_copied(column, names[0], numbers.c.n) for column in table.c)
                source = sa.select(*values).select_from(numbers.join(table, own == root_id))
                conn.execute(table.insert().from_select(list(table.c), source))
    engine.dispose()
    return copies


def _copied(column, name, number):
    digits = sa.cast(number + 10_000_000, sa.Text)
    if column.name in ("command_id", "root_id", "parent_id", "approval_id", "workflow_id", "owner"):
        return sa.func.replace(column, "_", "_" + digits)
    if column.name in ("object_id", "idempotency_key", "target_resource", "resource", "params"):
        return sa.func.replace(column, name, name + digits)
    return column - number * 1000 if column.name == "created_at_ms" else column
