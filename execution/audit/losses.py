"""Journals that a system has lost a write, or has it again, so that the command's status stays true."""

from contextlib import suppress
from functools import partial
from typing import Final

from execution.audit.findings import TRIES
from execution.core.calls.losses import LOST, is_lost_step
from execution.core.command import SagaState
from execution.core.decisions.apply import lookup_event_body
from execution.core.events import FactType
from execution.core.outcomes import Absent, Present
from execution.core.states import State
from execution.core.unit_of_work import UnitOfWork
from execution.engine.observer import StepLookup
from execution.ports import Clock
from execution.store.commands import registry
from execution.store.errors import Stale
from execution.store.writer import Store

_ACTOR: Final = "audit"


async def record_presence(store: Store, clock: Clock, saga: SagaState, lookup: StepLookup) -> None:
    """Commit the result of a lookup in the system's own records, if it contradicts the journal."""
    if not isinstance(lookup.sighting, Present | Absent):
        return
    is_missing = isinstance(lookup.sighting, Absent)
    body = lookup_event_body(lookup.sighting, source=lookup.system, asked_at_ms=lookup.asked_at_ms, purpose="audit")
    for _ in range(TRIES):
        row = saga.member(lookup.command_id)
        if row.state is not State.SUCCESS or is_lost_step(row) == is_missing:
            return
        draft = UnitOfWork(saga, actor=_ACTOR, now_ms=clock.now_ms())
        draft.note(row.command_id, FactType.OBSERVED, body)
        if is_missing:
            draft.set(row.command_id, error_code=LOST, verified_at_ms=None)
        else:
            draft.set(row.command_id, error_code=None, verified_at_ms=draft.now_ms)
        with suppress(Stale):
            await store.commit(draft.unit())
            return
        saga = await store.hot(partial(registry.load_saga, root_id=saga.root.command_id))
