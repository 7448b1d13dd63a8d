"""Reviews of orphans: external objects that have a Remit marker but belong to no command.

An audit opens these reviews and closes those that no longer apply (`execution.core.reviews.orphan`). An orphan has no
event chain and needs no worker, so a ruling on it is stored with the signed operator actions.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace

from execution.core.command import Review
from execution.core.reviews.orphan import Orphan, OrphanCloseReason, orphan_review
from execution.policy.signed_acts import recorded_ruling
from execution.store.approvals import orphans
from execution.store.commands.acts import record
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True, kw_only=True)
class SystemListing:
    """One system's listing at `at_ms`.

    `orphans` maps resource IDs to their facts. `claimed` holds the IDs that belong to commands. `whole` means the
    listing is complete, so an unlisted object no longer exists.
    """

    tenant: str
    system: str
    at_ms: int
    orphans: Mapping[str, str]
    claimed: Collection[str]
    whole: bool

    def matches_review(self, orphan: Orphan) -> bool:
        """Whether the listing matches the facts in the orphan's review."""
        return self.orphans.get(orphan.resource_id) == orphan.review.facts

    def obsolete_reason(self, orphan: Orphan) -> OrphanCloseReason | None:
        """Return why the review no longer applies. None if it may still apply, or if a newer listing exists."""
        if orphan.seen_at_ms >= self.at_ms:
            return None
        if orphan.resource_id in self.orphans:
            return None if self.matches_review(orphan) else OrphanCloseReason.CHANGED
        if orphan.resource_id in self.claimed:
            return OrphanCloseReason.CLAIMED
        return OrphanCloseReason.GONE if self.whole else None


def sync_orphan_reviews(
    conn: Connection, seen: SystemListing, new_id: Callable[[], str], *, owner: str, by: str, now_ms: int
) -> None:
    """Open one review per new or changed orphan, and close the reviews that no longer apply."""
    standing = orphans.reviews_for_system(conn, seen.tenant, seen.system)
    for orphan in standing:
        why = seen.obsolete_reason(orphan)
        if orphan.review.closed_at_ms is None and why is not None:
            orphans.close_obsolete_review(conn, orphan, why, by=by, at_ms=now_ms)
    known = [orphan for orphan in standing if seen.matches_review(orphan)]
    orphans.record_seen_again(conn, known, seen.at_ms)
    for resource_id in sorted(seen.orphans.keys() - {orphan.resource_id for orphan in known}):
        review = orphan_review(review_id=new_id(), facts=seen.orphans[resource_id], opened_at_ms=now_ms, owner=owner)
        asked = Orphan(
            review=review, tenant=seen.tenant, system=seen.system, resource_id=resource_id, seen_at_ms=seen.at_ms
        )
        orphans.open_orphan_review(conn, asked)


def apply_orphan_ruling(conn: Connection, review_id: str, answered: Callable[[Review], Review]) -> Review:
    """Record a ruling and close the review. The review stays open if `answered` raises."""

    def close_review(known: Review) -> Review:
        said = answered(known)
        return replace(said, closed_at_ms=said.answered_at_ms)

    settled = orphans.change_review(conn, review_id, close_review)
    record(conn, recorded_ruling(settled))
    return settled
