"""Records each site's last scheduled publication, so that all workers together release a backlog one at a time."""

from sqlalchemy import Connection, and_, select, update

from execution.core.unit_of_work import PublicationSpacing
from execution.store import schema
from execution.store.sql.statements import insert_new


def claim_publication_slot(conn: Connection, spacing: PublicationSpacing, now_ms: int) -> int | None:
    """Claim the site's publication slot in the fence transaction.

    Return None on success, otherwise the time of the next slot.
    """
    table = schema.RELEASES
    insert_new(conn, table, {"tenant": spacing.tenant, "site": spacing.site, "last_ms": 0})
    own = and_(table.c.tenant == spacing.tenant, table.c.site == spacing.site)
    free = update(table).where(own, table.c.last_ms <= now_ms - spacing.distance_ms).values(last_ms=now_ms)
    if conn.execute(free).rowcount == 1:
        return None
    last_ms: int = conn.execute(select(table.c.last_ms).where(own)).scalar_one()
    return last_ms + spacing.distance_ms
