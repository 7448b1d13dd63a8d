"""Record an audit finding as a review, in one guarded commit that does not need the saga's lease."""

from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.admin import orphans
from execution.admin.orphans import SystemListing
from execution.core.calls.losses import DIVERGED
from execution.core.command import SagaState
from execution.core.decisions.apply import lookup_event_body
from execution.core.events import FactType
from execution.core.next_action import NO_WORKER, DecisionContext, open_review, review_only_context
from execution.core.reviews.auditing import Discrepancy, was_already_reviewed
from execution.core.states import Blocker, ReviewKind, State
from execution.core.unit_of_work import UnitOfWork
from execution.engine.observer import StepLookup
from execution.ports import Clock, IdGenerator
from execution.store.commands import registry
from execution.store.errors import Stale
from execution.store.writer import Store

TRIES: Final = 20
OWNER: Final = "operators"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewOpener:
    """Opens typed reviews. `actor`: who audits (an operator, or a worker)."""

    store: Store
    clock: Clock
    ids: IdGenerator
    actor: str

    async def ensure_review(
        self, root_id: str, command_id: str, oddity: Discrepancy, look: StepLookup | None = None
    ) -> str | None:
        """Return the id of the existing or new review, or None if the saga kept changing or has resumed."""
        for _ in range(TRIES):
            saga = await self.store.hot(lambda conn: registry.load_saga(conn, root_id))
            if was_already_reviewed(saga, command_id, oddity):
                return latest_review_of_kind(saga, command_id, oddity)
            due_ms = saga.root.next_check_at_ms
            if oddity.facts.get("code") == NO_WORKER and (due_ms is None or due_ms > self.clock.now_ms()):
                return None  # a worker has taken it up since the audit read it
            draft = UnitOfWork(saga, actor=self.actor, now_ms=self.clock.now_ms())
            _open_finding_review(
                draft, command_id, oddity, look, review_only_context(draft.now_ms, self.ids.new, OWNER)
            )
            try:
                await self.store.commit(draft.unit())
            except Stale:
                continue
            return latest_review_of_kind(draft.committed(), command_id, oddity)
        return None

    async def ask_about_orphans(self, seen: SystemListing) -> None:
        """Open reviews for one system's orphans."""
        new_id, now_ms = partial(self.ids.new, "rev"), self.clock.now_ms()
        await self.store.transact(
            lambda conn: orphans.sync_orphan_reviews(conn, seen, new_id, owner=OWNER, by=self.actor, now_ms=now_ms)
        )


def latest_review_of_kind(saga: SagaState, command_id: str, oddity: Discrepancy) -> str | None:
    """The newest review of that kind about that command."""
    about = [r.review_id for r in saga.reviews if r.command_id == command_id and r.kind is oddity.kind]
    return about[-1] if about else None


def _open_finding_review(
    draft: UnitOfWork, command_id: str, oddity: Discrepancy, look: StepLookup | None, at: DecisionContext
) -> None:
    facts = dict(oddity.facts)
    if look is not None:
        body = lookup_event_body(look.sighting, source=look.system, asked_at_ms=look.asked_at_ms, purpose="audit")
        draft.note(command_id, FactType.OBSERVED, body)
    draft.note(command_id, FactType.FINDING_ADDED, {"kind": oddity.kind, **facts})
    if oddity.kind is ReviewKind.DRIFT and draft.row(command_id).state is State.SUCCESS:
        draft.set(command_id, verified_at_ms=None)
    if draft.row(command_id).error_code == DIVERGED:
        draft.set(command_id, error_code=None)
    open_review(draft, command_id, oddity.kind, facts, at)
    draft.block(Blocker.FINDING_OPEN)
