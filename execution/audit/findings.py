"""Record an audit finding as a review, in one guarded commit that does not need the saga's lease."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.admin import orphans
from execution.admin.orphans import Seen
from execution.core.apply import sighting_body
from execution.core.auditing import Oddity, asked_before
from execution.core.command import Saga
from execution.core.events import Fact
from execution.core.next_action import DecisionContext, asking, open_review
from execution.core.states import Blocker, ReviewKind, State
from execution.core.unit_of_work import UnitOfWork
from execution.engine.observer import Lookup
from execution.ports import Clock, Ids
from execution.store import registry
from execution.store.errors import Stale
from execution.store.writer import Store

TRIES: Final = 20
OWNER: Final = "operators"


@dataclass(frozen=True, slots=True, kw_only=True)
class Files:
    """Opens typed reviews. `actor`: who audits (an operator, or a worker)."""

    store: Store
    clock: Clock
    ids: Ids
    actor: str

    async def ask(self, root_id: str, command_id: str, oddity: Oddity, look: Lookup | None = None) -> str | None:
        """Return the id of the existing or new review, or None if the saga kept changing."""
        for _ in range(TRIES):
            saga = await self.store.hot(lambda conn: registry.load_saga(conn, root_id))
            if asked_before(saga, command_id, oddity):
                return question_about(saga, command_id, oddity)
            draft = UnitOfWork(saga, actor=self.actor, now_ms=self.clock.now_ms())
            _file(draft, command_id, oddity, look, asking(draft.now_ms, self.ids.new, OWNER))
            try:
                await self.store.commit(draft.unit())
            except Stale:
                continue
            return question_about(draft.committed(), command_id, oddity)
        return None

    async def ask_about_orphans(self, seen: Seen) -> None:
        """Open reviews for one system's orphans."""
        new_id, now_ms = partial(self.ids.new, "rev"), self.clock.now_ms()
        await self.store.transact(
            lambda conn: orphans.ask(conn, seen, new_id, owner=OWNER, by=self.actor, now_ms=now_ms)
        )


def question_about(saga: Saga, command_id: str, oddity: Oddity) -> str | None:
    """The newest review of that kind about that command."""
    about = [r.review_id for r in saga.reviews if r.command_id == command_id and r.kind is oddity.kind]
    return about[-1] if about else None


def _file(draft: UnitOfWork, command_id: str, oddity: Oddity, look: Lookup | None, at: DecisionContext) -> None:
    facts = dict(oddity.facts)
    if look is not None:
        body = sighting_body(look.sighting, source=look.system, asked_at_ms=look.asked_at_ms, purpose="audit")
        draft.note(command_id, Fact.OBSERVED, body)
    draft.note(command_id, Fact.FINDING_ADDED, {"kind": oddity.kind, **facts})
    if oddity.kind is ReviewKind.DRIFT and draft.row(command_id).state is State.SUCCESS:
        draft.set(command_id, verified_at_ms=None)
    open_review(draft, command_id, oddity.kind, facts, at)
    draft.block(Blocker.FINDING_OPEN)
