"""Journals an audit's finding that has no review, so that the command's status does not deny it."""

from contextlib import suppress
from functools import partial
from typing import Final

from execution.audit.findings import TRIES
from execution.core.calls.losses import DIVERGED
from execution.core.command import SagaState
from execution.core.decisions.apply import lookup_event_body
from execution.core.events import FactType
from execution.core.outcomes import Present
from execution.core.reviews.auditing import Discrepancy, ExpectedEffect, was_already_reviewed
from execution.core.states import ReviewKind, State
from execution.core.unit_of_work import UnitOfWork
from execution.engine.observer import StepLookup
from execution.ports import Clock
from execution.store.commands import registry
from execution.store.errors import Stale
from execution.store.writer import Store

_ACTOR: Final = "audit"


async def record_divergence(
    store: Store, clock: Clock, saga: SagaState, lookup: StepLookup, expected: ExpectedEffect, found: Discrepancy | None
) -> None:
    """Mark the step if the lookup found a discrepancy, and remove the mark once its effect is intact again."""
    for _ in range(TRIES):
        row = saga.member(lookup.command_id)
        is_marked = row.error_code == DIVERGED
        is_new = found is not None and not is_marked and not was_already_reviewed(saga, row.command_id, found)
        # Counting objects shows that a duplicate is gone, but says nothing about an object that had changed.
        is_conclusive = expected is not ExpectedEffect.COUNTED or row.verified_at_ms is not None
        is_intact_again = found is None and is_marked and is_conclusive and isinstance(lookup.sighting, Present)
        if row.state is not State.SUCCESS or not (is_new or is_intact_again):
            return
        draft = UnitOfWork(saga, actor=_ACTOR, now_ms=clock.now_ms())
        body = lookup_event_body(lookup.sighting, source=lookup.system, asked_at_ms=lookup.asked_at_ms, purpose="audit")
        draft.note(row.command_id, FactType.OBSERVED, body)
        if found is None:
            draft.set(row.command_id, error_code=None, verified_at_ms=draft.now_ms)
        elif found.kind is ReviewKind.DRIFT:
            draft.set(row.command_id, error_code=DIVERGED, verified_at_ms=None)
        else:
            draft.set(row.command_id, error_code=DIVERGED)
        with suppress(Stale):
            await store.commit(draft.unit())
            return
        saga = await store.hot(partial(registry.load_saga, root_id=saga.root.command_id))
