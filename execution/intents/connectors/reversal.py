"""Asks a connector whether a write was reversed in the part of the history that a restored journal lacks."""

from dataclasses import replace

from execution.core.calls.attachments import is_erased
from execution.core.calls.undo import ALREADY_UNDONE
from execution.core.command import SagaState
from execution.core.outcomes import Absent, CannotTell, FailureClass, Foreign, Unprepared
from execution.intents.connectors.calls import CHANGED, STEP, ConnectorBinding, changes_nothing
from execution.intents.undo.guard import context_of
from execution.ports import Ports


async def was_reversed(
    binding: ConnectorBinding, ports: Ports, call: SagaState, installation: str
) -> bool | CannotTell:
    """Return whether the lookup reports the finished write as undone, or its objects are as they were before it.

    A lookup that finds nothing is no proof by itself, because a later write may have replaced what it looks for.
    """
    if is_erased(call):
        return False
    context = replace(context_of(call, installation), unproven=1)
    preview = binding.results(context).get(CHANGED)
    if preview is None or changes_nothing(preview.data):
        return False
    found = await binding.lookup(STEP, binding.intent.all_steps[0], ports, context)
    if isinstance(found, CannotTell):
        return found
    if not isinstance(found, Absent):
        return isinstance(found, Foreign) and found.code == ALREADY_UNDONE
    try:
        await binding._require_approved_state(ports, context)
    except Unprepared as error:
        if error.failure is FailureClass.TRANSIENT:
            raise
        return False
    return True
