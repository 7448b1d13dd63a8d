"""Questions about what bears our marker and belongs to no command: asked by an audit, closed by it once they need no
answer, answered by a person (`execution.core.orphan`).

There is no chain to write them to, and nothing for a worker to do. An answer stands among what operators signed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace

from execution.core.command import Review
from execution.core.orphan import Ended, Orphan, question
from execution.policy.signed_acts import ruling_of
from execution.store import orphans
from execution.store.acts import record
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """What one system listed. at_ms: when it was asked. orphans: the facts of each, by its id; claimed: what commands
    account for. whole: it listed everything, so that what is missing is gone."""

    tenant: str
    system: str
    at_ms: int
    orphans: Mapping[str, str]
    claimed: Collection[str]
    whole: bool

    def shows(self, orphan: Orphan) -> bool:
        """Whether it is there as the question about it says."""
        return self.orphans.get(orphan.resource_id) == orphan.review.facts

    def ended(self, orphan: Orphan) -> Ended | None:
        """Why the question about it needs no answer any more; None while it does, or when that is not known: whoever
        looked later knows better."""
        if orphan.seen_at_ms >= self.at_ms:
            return None
        if orphan.resource_id in self.orphans:
            return None if self.shows(orphan) else Ended.CHANGED
        if orphan.resource_id in self.claimed:
            return Ended.CLAIMED
        return Ended.GONE if self.whole else None


def ask(conn: Connection, seen: Seen, new_id: Callable[[], str], *, owner: str, by: str, now_ms: int) -> None:
    """One question for each object as it is now; what was asked or answered before is not asked again."""
    standing = orphans.standing(conn, seen.tenant, seen.system)
    for orphan in standing:
        why = seen.ended(orphan)
        if orphan.review.closed_at_ms is None and why is not None:
            orphans.end(conn, orphan, why, by=by, at_ms=now_ms)
    known = [orphan for orphan in standing if seen.shows(orphan)]
    orphans.seen(conn, known, seen.at_ms)
    for resource_id in sorted(seen.orphans.keys() - {orphan.resource_id for orphan in known}):
        review = question(review_id=new_id(), facts=seen.orphans[resource_id], opened_at_ms=now_ms, owner=owner)
        asked = Orphan(
            review=review, tenant=seen.tenant, system=seen.system, resource_id=resource_id, seen_at_ms=seen.at_ms
        )
        orphans.ask(conn, asked)


def settle(conn: Connection, review_id: str, answered: Callable[[Review], Review]) -> Review:
    """Write a person's answer down, and close the question with it; what `answered` raises leaves it open."""

    def closed(known: Review) -> Review:
        said = answered(known)
        return replace(said, closed_at_ms=said.answered_at_ms)

    settled = orphans.change(conn, review_id, closed)
    record(conn, ruling_of(settled))
    return settled
