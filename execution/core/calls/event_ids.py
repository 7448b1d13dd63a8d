"""The IDs of outcome events. They follow from the journal, so they are the same for every sender and retry."""

import hashlib

from execution.core.command import SagaState
from execution.core.events import length_prefixed


def event_id(command_id: str, outcome: str, page: tuple[str, str], at_ms: int) -> str:
    """Return an event's ID. The console's page and the time tell one wait or ending from the next."""
    digest = hashlib.sha256(length_prefixed(command_id, outcome, *page, str(at_ms))).hexdigest()
    return f"evt_{digest[:32]}"


def ended_at_ms(saga: SagaState) -> int:
    """Return when a finished command last ended. A review of an ended command makes it end once more."""
    return max([saga.root.completed_at_ms or 0, *(review.closed_at_ms or 0 for review in saga.reviews)])


def failed_event_id(saga: SagaState) -> str:
    """Return the ID of the `failed` event of a finished command without an open review."""
    command_id = saga.root.command_id
    return event_id(command_id, "failed", ("commands", command_id), ended_at_ms(saga))
