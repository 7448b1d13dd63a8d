"""Queries the business objects, such as articles, that commands refer to."""

from dataclasses import dataclass

from sqlalchemy import Connection, select

from execution.store.commands.registry import ROOTS, C


@dataclass(frozen=True, slots=True, kw_only=True)
class BusinessObject:
    """One object; `newest_ms`: when the newest command about it was accepted."""

    site: str
    object_id: str
    newest_ms: int


def recent_objects(
    conn: Connection, tenant: str, kind: str, *, site: str | None = None, limit: int
) -> tuple[BusinessObject, ...]:
    """Return the most recently active objects of this kind, newest first."""
    wanted = select(C.site, C.object_id, C.created_at_ms).where(ROOTS, C.tenant == tenant, C.object_kind == kind)
    if site is not None:
        wanted = wanted.where(C.site == site)
    # Exactly the order of an index. For any other, SQLite may sort the whole history.
    wanted, size = wanted.order_by(C.created_at_ms.desc(), C.command_id.desc()), limit
    found: dict[tuple[str, str], BusinessObject] = {}
    while len(found) < limit:  # GROUP BY would read the whole history
        size *= 4
        rows = conn.execute(wanted.limit(size)).all()
        for place, object_id, created_ms in rows:
            found.setdefault((place, object_id), BusinessObject(site=place, object_id=object_id, newest_ms=created_ms))
        if len(rows) < size:
            break
    return tuple(found.values())[:limit]
