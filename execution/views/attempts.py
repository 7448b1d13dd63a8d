"""A step's attempts as people are shown them."""

from dataclasses import replace

from execution.core.attempt_evidence import REBASED, RULED_PRESENT
from execution.core.command import Attempt, Command, SagaState
from execution.core.decisions.apply import RULED_ABSENT
from execution.core.states import AttemptSettlement, Verdict


def shown_attempts(saga: SagaState, row: Command) -> tuple[Attempt, ...]:
    """Every ruling closes attempts as QUIET. Show that only if it said that they had no effect."""
    return tuple(_as_ruled(saga, row, attempt) for attempt in saga.attempts_of(row.command_id))


def _as_ruled(saga: SagaState, row: Command, attempt: Attempt) -> Attempt:
    if attempt.settlement is not AttemptSettlement.QUIET:
        return attempt
    unconfirmed = replace(attempt, settlement=AttemptSettlement.OPEN)
    if attempt.code in (RULED_PRESENT, REBASED):
        return unconfirmed
    if attempt.code != RULED_ABSENT:
        return attempt
    # Other rulings store this code too, as "It happened" did up to 0.13.0.
    reviews = (each for each in saga.reviews if each.command_id == row.command_id)
    verdicts = {each.verdict for each in reviews if each.closed_at_ms == attempt.settled_at_ms}
    if not verdicts or verdicts & {Verdict.ABSENT, Verdict.COMPENSATE}:
        return attempt
    return replace(unconfirmed, code=RULED_PRESENT if Verdict.PRESENT in verdicts else None)
