"""Queries the business objects, such as articles, that commands refer to."""

from __future__ import annotations

from dataclasses import dataclass

from sqlalchemy import Connection, select

from execution.store import schema
from execution.store.registry import ROOTS, C


@dataclass(frozen=True, slots=True, kw_only=True)
class Object:
    """One object; `newest_ms`: when the newest command about it was accepted."""

    site: str
    object_id: str
    newest_ms: int


def newest(conn: Connection, tenant: str, kind: str, *, site: str | None = None, limit: int) -> tuple[Object, ...]:
    """Return the most recently active objects of this kind, newest first."""
    other = schema.COMMANDS.alias("other").c
    same = (other.parent_id.is_(None), other.tenant == C.tenant, other.workflow_id == C.workflow_id)
    # Adding zero makes the subquery use the workflow index.
    latest = select(other.command_id).where(*same).order_by((other.created_at_ms + 0).desc(), other.command_id).limit(1)
    wanted = select(C.site, C.object_id, C.created_at_ms.label("newest_ms"))
    wanted = wanted.where(ROOTS, C.tenant == tenant, C.object_kind == kind, C.command_id.in_(latest))
    if site is not None:
        wanted = wanted.where(C.site == site)
    ordered = wanted.order_by(C.created_at_ms.desc(), C.site, C.object_id).limit(limit)
    return tuple(Object(**row._mapping) for row in conn.execute(ordered))
