"""Ask for approval again when a person has changed the object that a request was prepared from."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from execution.catalog import Catalog
from execution.core.command import SagaState, StepContext, parse_params
from execution.core.decisions.apply import action_of, gate_of, void_approvals
from execution.core.definition import ApprovalGate, SagaDefinition
from execution.core.draft_state import DraftLookup
from execution.core.editor_changes import REVISED
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell
from execution.core.read_scope import reusing_reads
from execution.core.states import Blocker
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import LeasedSaga
from execution.engine.observer import Observer, step_context
from execution.engine.performer import Performer
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.reads import reads
from execution.store.reads.draft_states import is_recorded, record_draft_state
from execution.store.writer import Store


async def read_revision(
    performer: Performer, saga: SagaState, gate: ApprovalGate[Ports], context: StepContext
) -> dict[str, Any] | CannotTell:
    """Return the current revision. It is fixed after the first attempt, whose own write would look like a change."""
    if gate.revision is None or saga.attempts_of(context.command_id):
        return dict(context.revision)
    return await performer.subject(replace(gate, subject=gate.revision), context)


def is_revised(found: Mapping[str, Any] | CannotTell, context: StepContext) -> bool:
    """Return whether a revision differs from the one in the latest approval request."""
    if isinstance(found, CannotTell):
        return False
    return {name: value for name, value in found.items() if name != "attached"} != context.revision


async def void_if_revised(drive: LeasedSaga, command_id: str) -> Next | None:
    """Before a guarded step is sent, void an outdated approval. Return None if the step can go ahead.

    If the read fails, the step's own lookup still prevents an overwrite.
    """
    gate = gate_of(drive.definition, drive.saga.member(command_id).command_type)
    if gate is None or gate.revision is None:
        return None
    context = drive.context(command_id)
    found = await drive.with_heartbeat(read_revision(drive.env.performer, drive.saga, gate, context))
    if not is_revised(found, context):
        return None

    def void_approval(draft: UnitOfWork) -> None:
        void_approvals(draft, REVISED)
        draft.move(command_id, Trigger.FENCE_REFUSED, {"reason": REVISED, "scopes": []})
        draft.set(command_id, claim_count=draft.row(command_id).claim_count - 1)

    return await drive.commit(void_approval)


def has_revisions(definition: SagaDefinition[Ports]) -> bool:
    """Whether people can change what the saga has prepared for its approval."""
    return any(isinstance(part, ApprovalGate) and part.revision is not None for part in definition.parts)


async def renew_if_revised(
    store: Store,
    observer: Observer,
    catalog: Catalog,
    definition: SagaDefinition[Ports],
    root_id: str,
    *,
    waits: bool = False,
) -> bool:
    """Void the outdated request of a waiting saga and wake it, so that it makes a new one. Raises Stale.

    The state of its draft is recorded too, for the approver's pages.
    Return False if the object could not be read now. With `waits`, wait for the system's permit, or raise SystemPaused.
    """
    saga = await store.read(lambda conn: registry.load_saga(conn, root_id))
    gate = next(part for part in definition.parts if isinstance(part, ApprovalGate))
    row = saga.find_part(gate.guards)
    if row is None or gate.revision is None or saga.root.ending or saga.approval_pending_or_given() is None:
        return True
    if saga.root.lease_owner is not None:
        return False
    plan = parse_params(saga.root.params)["plan"]
    context = step_context(saga, definition, row.command_id, installation=observer.installation, plan=plan)
    system = action_of(definition, saga, row).throttled_as(row.site)
    if waits:
        await observer.pace.wait(system, tenant=f"reads of {row.tenant}", urgent=False)
    elif not observer.pace.try_acquire(system):
        return False
    try:
        with reusing_reads():
            found = await read_revision(observer.performer, saga, gate, context)
            state = (
                found
                if isinstance(found, CannotTell)
                else await _read_draft_state(observer, catalog, definition, gate, context)
            )
    finally:
        observer.pace.release(system)
    if isinstance(state, DraftLookup):
        await _record_draft_state(store, saga, state, observer.clock.now_ms())
    if is_revised(found, context):
        draft = UnitOfWork(saga, actor="remit", now_ms=observer.clock.now_ms())
        void_approvals(draft, REVISED)
        draft.unblock(Blocker.SCHEDULED)
        draft.set(root_id, next_check_at_ms=draft.now_ms)
        draft.add_wakeup()
        await store.commit(draft.unit())
    return not isinstance(state, CannotTell)


async def _read_draft_state(
    observer: Observer,
    catalog: Catalog,
    definition: SagaDefinition[Ports],
    gate: ApprovalGate[Ports],
    context: StepContext,
) -> DraftLookup | CannotTell | None:
    read = catalog.intents[definition.intent].draft_state
    if read is None:
        return None

    async def read_as_subject(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
        found = await read(ports, context)
        return found if isinstance(found, CannotTell) else {"draft": found}

    # The performer limits the time of the read, and turns an adapter's errors into CannotTell.
    result = await observer.performer.subject(replace(gate, subject=read_as_subject), context)
    return result if isinstance(result, CannotTell) else result["draft"]


async def _record_draft_state(store: Store, saga: SagaState, state: DraftLookup, now_ms: int) -> None:
    if not await store.read(lambda conn: is_recorded(conn, saga.root.command_id, state, now_ms)):
        await store.transact(lambda conn: record_draft_state(conn, saga.root, state, now_ms), locks=reads.LOCKS)
