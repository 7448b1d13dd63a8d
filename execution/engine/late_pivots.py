"""Looks for a pivot that was given up, and decides whether what is found may be adopted."""

from functools import partial

from execution.core.command import Command
from execution.core.decisions.apply import lookup_event_body
from execution.core.decisions.late_pivot import adopt_late_pivot
from execution.core.decisions.recheck import failed_pivot
from execution.core.events import FactType
from execution.core.outcomes import LookupResult, Present
from execution.core.root_kinds import Role
from execution.core.saga_outcome import is_authors_saga
from execution.core.states import Phase, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import LeasedSaga
from execution.engine.observer import StepLookup
from execution.store.commands.journal import events_of_types
from execution.store.connection import Connection
from execution.store.objects import history as object_history


async def look_up_failed_pivot(leased: LeasedSaga) -> StepLookup | None:
    """Return None unless the saga has given up a pivot that a lookup can find."""
    pivot = failed_pivot(leased.saga)
    if pivot is None or not leased.action(pivot.command_id).rechecked:
        return None
    asked_at_ms = leased.env.clock.now_ms()
    result = await leased.observe(pivot.command_id)
    if result is None:
        return None
    return StepLookup(
        command_id=pivot.command_id,
        step=pivot.command_type,
        system=pivot.target_system,
        asked_at_ms=asked_at_ms,
        sighting=result,
    )


async def is_late_pivot(leased: LeasedSaga, command_id: str, result: LookupResult | None) -> bool:
    """Whether the lookup of this row has found a failed pivot that its command can take over."""
    root, pivot = leased.saga.root, failed_pivot(leased.saga)
    if pivot is None or pivot.command_id != command_id or not isinstance(result, Present):
        return False
    if root.state is State.RUNNING or not leased.action(command_id).rechecked:
        return False
    if not root.is_terminal:  # it still holds its lock, so no other command has written to the object
        return True
    # A plan or an article has already acted on the failure, so a person must decide about the effect.
    if root.role is not Role.STANDALONE:
        return False
    return not await leased.env.store.hot(partial(_has_other_written_since, root))


async def is_made_by_late_pivot(leased: LeasedSaga, command_id: str) -> bool:
    """Whether this revision or repeat was admitted because an earlier command had failed, whose pivot has since landed.

    Admission would now refuse it. A version that another system has numbered is a change of its own, and still runs.
    """
    saga = leased.saga
    root = saga.root
    is_revision = root.object_version > 1 and bool(leased.env.catalog.intents[leased.definition.intent].revised_by)
    if not (is_revision or root.generation) or root.phase is not Phase.PRE_PIVOT or not is_authors_saga(saga):
        return False
    if saga.member(command_id).compensates is not None or saga.attempts_of(command_id):
        return False
    return await leased.env.store.hot(partial(_has_pivot_landed_since, root))


def record_pivot_lookup(draft: UnitOfWork, lookup: StepLookup, purpose: str, *, adopts: bool) -> None:
    """Journal the lookup, and with `adopts` record the pivot as done."""
    body = lookup_event_body(lookup.sighting, source=lookup.system, asked_at_ms=lookup.asked_at_ms, purpose=purpose)
    draft.note(lookup.command_id, FactType.OBSERVED, body)
    if adopts and isinstance(lookup.sighting, Present):
        adopt_late_pivot(draft, lookup.command_id, lookup.sighting)


def _has_other_written_since(root: Command, conn: Connection) -> bool:
    """A lookup that does not search by the step's key would also find the object of a later revision."""
    landed = next(object_history.landed_pivots(conn, root.tenant, root.workflow_id), None)
    if landed is not None and landed.created_at_ms >= root.created_at_ms:
        return True
    unfinished = object_history.unfinished_roots(conn, root.tenant, root.workflow_id)
    return any(other.phase is Phase.POST_PIVOT for other in unfinished)


def _has_pivot_landed_since(root: Command, conn: Connection) -> bool:
    landed = next(object_history.landed_pivots(conn, root.tenant, root.workflow_id), None)
    if landed is None or (landed.completed_at_ms or 0) < root.created_at_ms:
        return False
    return bool(events_of_types(conn, landed.command_id, (Trigger.LANDED_LATE,)))
