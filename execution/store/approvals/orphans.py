"""Stores reviews of external objects that belong to no command."""

from collections.abc import Callable, Collection
from typing import Any, Final

from sqlalchemy import Connection, Row, Select, Text, bindparam, literal, null, select, update

from execution.core.command import Review
from execution.core.reviews.orphan import Orphan, OrphanCloseReason, orphan_review
from execution.store import schema
from execution.store.sql.rows import REVIEW
from execution.store.sql.statements import insert_new

_O: Final = schema.ORPHANS.c
_OF_THE_OBJECT: Final = ("tenant", "system", "resource_id", "seen_at_ms")
_OF_THE_REVIEW: Final = frozenset(_O.keys()) - frozenset(_OF_THE_OBJECT)
_SAME_IN_ALL: Final = orphan_review(review_id="", facts="", opened_at_ms=0, owner="")
AS_QUESTIONS: Final = select(
    *(_O.get(name, literal(getattr(_SAME_IN_ALL, name), Text).label(name)) for name in REVIEW.columns),
    _O.tenant,
    literal("").label("step"),
    _O.system.label("site"),
    _O.resource_id.label("object_id"),
    null().label("object_version"),
)
"""Selects orphans in the shape of command reviews: review columns, then ownership and subject."""


def open_orphan_review(conn: Connection, orphan: Orphan) -> bool:
    """Open a review of the orphan. Return False if another process just did."""
    return insert_new(
        conn, schema.ORPHANS, _review_columns(orphan.review) | {n: getattr(orphan, n) for n in _OF_THE_OBJECT}
    )


def find(conn: Connection, review_id: str) -> Orphan | None:
    """Return the orphan review with this id, or None."""
    return next(iter(_select_orphans(conn, select(schema.ORPHANS).where(_O.review_id == review_id))), None)


def reviews_for_system(conn: Connection, tenant: str, system: str) -> tuple[Orphan, ...]:
    """Return the system's open and already ruled orphan reviews."""
    of_it = (_O.tenant == tenant, _O.system == system, _O.closed_at_ms.is_(None) | _O.verdict.is_not(None))
    return _select_orphans(conn, select(schema.ORPHANS).where(*of_it))


def record_seen_again(conn: Connection, orphans: Collection[Orphan], at_ms: int) -> None:
    """Record that the orphans were seen again with the same facts."""
    if orphans:
        again = update(schema.ORPHANS).where(_O.review_id == bindparam("review_id_"), _O.seen_at_ms < at_ms)
        conn.execute(again.values(seen_at_ms=at_ms), [{"review_id_": orphan.review.review_id} for orphan in orphans])


def close_obsolete_review(conn: Connection, orphan: Orphan, why: OrphanCloseReason, *, by: str, at_ms: int) -> None:
    """Close a review that no longer needs a ruling."""
    own = (_O.review_id == orphan.review.review_id, _O.closed_at_ms.is_(None))
    conn.execute(update(schema.ORPHANS).where(*own).values(closed_at_ms=at_ms, closed_by=by, reason=why.value))


def change_review(conn: Connection, review_id: str, how: Callable[[Review], Review]) -> Review:
    """Apply an operator's change to the review. If `how` raises, nothing changes."""
    held = select(schema.ORPHANS).where(_O.review_id == review_id).with_for_update()
    (orphan,) = _select_orphans(conn, held)
    changed = how(orphan.review)
    conn.execute(update(schema.ORPHANS).where(_O.review_id == review_id).values(**_review_columns(changed)))
    return changed


def _select_orphans(conn: Connection, wanted: Select[Any]) -> tuple[Orphan, ...]:
    return tuple(map(_parse_orphan, conn.execute(wanted)))


def _parse_orphan(row: Row[Any]) -> Orphan:
    known = row._mapping
    review = orphan_review(**{name: known[name] for name in _OF_THE_REVIEW})
    return Orphan(review=review, **{name: known[name] for name in _OF_THE_OBJECT})


def _review_columns(review: Review) -> dict[str, Any]:
    return {name: getattr(review, name) for name in _OF_THE_REVIEW}
