"""Records the state of a command's objects when a person is asked. After a restore, it shows whether the write ran."""

from collections.abc import Callable
from typing import Any

from execution.core.calls.attachments import AttachmentKind
from execution.core.calls.readings import Readings, to_document
from execution.core.command import Approval, StepContext
from execution.core.definition import SagaDefinition, StepDefinition
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell
from execution.core.root_kinds import Kind
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.renewals import offer_renewal
from execution.engine.leased_saga import LeasedSaga, WorkerContext


async def ask_person(drive: LeasedSaga, request: Approval, record: Callable[[UnitOfWork, Approval], None]) -> Next:
    """Record the approval request with the state of the command's objects. If that cannot be read, only ask."""
    readings = await drive.with_heartbeat(_read_proposed_state(drive))
    request = await offer_renewal(drive, request)

    def journal_request(draft: UnitOfWork) -> None:
        record(draft, request)
        if readings:
            draft.attach(draft.root.command_id, AttachmentKind.PROPOSED, {"readings": to_document(readings)})

    return await drive.commit(journal_request)


async def _read_proposed_state(drive: LeasedSaga) -> Readings:
    saga = drive.saga
    if saga.kind is Kind.PLAN:
        found = await drive.env.hooks.composite.read_state(drive.env, saga)
    elif saga.root.is_undo or any(attempt.request_digest for attempt in saga.attempts):
        return {}  # the original command or the attempt has readings already
    else:
        found = await read_objects(drive.env, drive.definition, drive.context(saga.members[-1].command_id))
    return {} if isinstance(found, CannotTell) else found


async def read_objects(
    env: WorkerContext, definition: SagaDefinition[Any], context: StepContext
) -> Readings | CannotTell:
    """Return no readings unless they can tell whether the whole command has run."""
    steps = [part for part in definition.parts if isinstance(part, StepDefinition) and part.when(context.params)]
    read = steps[0].action.read_state if steps else None
    if read is None or any(step.action.read_state is None for step in steps):
        return {}
    return await env.performer.read(read(env.performer.ports, context), context)
