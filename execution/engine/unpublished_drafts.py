"""Closes the review of a draft that someone had scheduled or published, once they have taken that back in WordPress.

The review only reported that Remit would not remove a post that readers get. Without that obstacle, the removal runs
again with its own lookup and fence, so a draft that someone has worked on is still kept.
"""

import json
from typing import Final

from _remit.error_codes import ErrorCode
from execution.catalog import Catalog
from execution.core.command import Review, SagaState, parse_params
from execution.core.draft_state import SCHEDULED_POST
from execution.core.next_action import close_reviews
from execution.core.outcomes import Absent, Present
from execution.core.states import State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.observer import Observer
from execution.store.approvals.pending import ReviewItem
from execution.store.commands import registry
from execution.store.writer import Store

NO_LONGER_PUBLIC: Final = "the draft is no longer scheduled or public"
_REMOVALS: Final = frozenset({"TRASH_WORDPRESS_DRAFT", "TRASH_STAGED_DRAFT"})


def is_about_public_draft(item: ReviewItem) -> bool:
    """Whether the review was opened because a draft that should be removed was scheduled or public."""
    review = item.review
    if item.step not in _REMOVALS:
        return False
    return review.cause == ErrorCode.LIVE or SCHEDULED_POST in json.loads(review.facts)


async def resume_if_unpublished(store: Store, observer: Observer, catalog: Catalog, review: Review) -> None:
    """Look up the draft, and let its removal continue if nothing is in the way any more. Raises Stale."""
    saga = await store.read(lambda conn: registry.load_saga(conn, review.root_id))
    definition = catalog.find(saga.root.command_type, saga.root.definition_version)
    if definition is None or not _waits_for_nothing_else(saga, saga.review(review.review_id)):
        return
    found = await observer.look(saga, definition, review.command_id, parse_params(saga.root.params)["plan"])
    if found is None or not isinstance(found.sighting, Present | Absent):
        return
    root_id = saga.root.command_id
    draft = UnitOfWork(saga, actor="remit", now_ms=observer.clock.now_ms())
    close_reviews(draft, review.command_id, NO_LONGER_PUBLIC)
    draft.move(
        review.command_id,
        Trigger.RULED_CONTINUE,
        {"reason": NO_LONGER_PUBLIC},
        claim_count=0,
        attempt_count=0,
        next_retry_at_ms=None,
        error_class=None,
    )
    if draft.root.state is State.NEEDS_REVIEW:
        draft.move(root_id, Trigger.RULED_COMPENSATE)
    draft.set(root_id, next_check_at_ms=draft.now_ms)
    draft.add_wakeup()
    await store.commit(draft.unit())


def _waits_for_nothing_else(saga: SagaState, review: Review) -> bool:
    """A person's ruling comes first, and only a person may settle an attempt with an unknown outcome."""
    if review.verdict is not None or review.closed_at_ms is not None or saga.root.lease_owner is not None:
        return False
    others = [each for each in saga.reviews if each.closed_at_ms is None and each.review_id != review.review_id]
    if any(each.command_id == review.command_id for each in others) or saga.open_attempts(review.command_id):
        return False
    return saga.member(review.command_id).state is State.NEEDS_REVIEW
