"""Measures quiescence: the time after which an open attempt can no longer take effect.

It must have elapsed on the store's clock and in this process's awake time, so that a clock step cannot end the wait
early. The awake times are deliberately not stored: a new process waits the full period again.
"""

from collections.abc import Iterable

from execution.core.command import Attempt, SagaState
from execution.core.quiescence import OpenAttempt, parse_terms, remaining_s, visibility_delay_s
from execution.core.states import AttemptSettlement
from execution.ports import Clock


class QuiescenceTimer:
    """Remembers when this process first saw each open attempt."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen: dict[str, float] = {}

    def remaining_s(self, attempts: Iterable[Attempt]) -> float | None:
        """Return the seconds until all these attempts are quiescent, or None if a bound is unknown."""
        awake = self._clock.awake_s()
        doubts = [_open_attempt(one, awake - self._seen.setdefault(one.attempt_id, awake)) for one in attempts]
        return remaining_s(doubts, self._clock.now_ms())

    def shown_in_s(self, attempts: Iterable[Attempt]) -> float:
        """Return the seconds until reads include the effects of these attempts, as far as that is known."""
        now, longest = self._clock.now_ms(), 0.0
        for attempt in attempts:
            if attempt.settled_at_ms is None:
                longest = max(longest, self.remaining_s([attempt]) or 0.0)
            else:
                longest = max(
                    longest, visibility_delay_s(parse_terms(attempt.terms)) - (now - attempt.settled_at_ms) / 1000
                )
        return longest

    def fresh_in_s(self, saga: SagaState, system: str) -> float:
        """Return the seconds until reads of the system reflect all of the saga's known writes."""
        there = {row.command_id for row in saga.members if row.target_system == system}
        landed = (attempt for attempt in saga.attempts if attempt.settlement is AttemptSettlement.LANDED)
        return self.shown_in_s(attempt for attempt in landed if attempt.command_id in there)

    def quiet_at_ms(self, saga: SagaState, now_ms: int) -> dict[str, int | None]:
        """Map each command with open attempts to its quiescence time (Unix ms), or None if unknown.

        Commands that are already quiescent map to exactly `now_ms`, so that a comparison with it succeeds.
        """
        times: dict[str, int | None] = {}
        unproven = [attempt.command_id for attempt in saga.attempts if attempt.settlement is AttemptSettlement.OPEN]
        for command_id in dict.fromkeys(unproven):
            left = self.remaining_s(saga.open_attempts(command_id))
            times[command_id] = None if left is None else now_ms + int(left * 1000 + 0.999)
        return times

    def forget(self, saga: SagaState) -> None:
        """Drop the attempts of a finished saga."""
        for attempt in saga.attempts:
            self._seen.pop(attempt.attempt_id, None)


def _open_attempt(attempt: Attempt, seen_awake_s: float) -> OpenAttempt:
    """An attempt that got a response only has to wait out stale reads."""
    if attempt.settlement in (AttemptSettlement.OPEN, AttemptSettlement.REFUSED) and attempt.settled_at_ms is not None:
        shown_s = visibility_delay_s(parse_terms(attempt.terms))
        return OpenAttempt(fenced_ms=attempt.settled_at_ms, q_s=shown_s, seen_awake_s=seen_awake_s)
    return OpenAttempt(fenced_ms=attempt.fenced_at_ms, q_s=attempt.quiescent_after_s, seen_awake_s=seen_awake_s)
