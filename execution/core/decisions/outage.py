"""Decides which failures are outages, and how long a step waits for one to end.

An outage is a failure that can end without any change to the command: the system is down or overloaded, rejects our
credentials, or is missing from the configuration. The first such failure opens the step's *retry window*. While the
window is open, outage failures do not count against the step's attempt and lookup limits. Once it has closed they count
again, so the step ends after a last few tries.

The window only decides whether to keep trying. Whether a write may be sent again is decided by reconciliation and the
fence, exactly as without it.
"""

import re
from dataclasses import dataclass
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import since_last_batch
from execution.core.command import Attempt, Command, SagaState
from execution.core.host_obstacles import HOST_OUTAGES
from execution.core.states import AttemptSettlement, ResendPolicy

RETRY_WINDOW_S: Final = 24 * 3_600.0
PROBE_INTERVAL_MAX_S: Final = 50.0
"""Leaves room for the sweep and for jitter, so that recovery is noticed within a minute."""
CREDENTIALS_REJECTED: Final = frozenset({ErrorCode.NOT_AUTHENTICATED, ErrorCode.NOT_AUTHORISED})
BUSY: Final = ErrorCode.BUSY
UNREACHABLE: Final = ErrorCode.SYSTEM_UNREACHABLE
LOGIN_REFUSED: Final = ErrorCode.LOGIN_REFUSED
LOGIN_REFUSALS: Final = CREDENTIALS_REJECTED | {LOGIN_REFUSED}
SYSTEM_CHANGED: Final = ErrorCode.SYSTEM_CHANGED
CONDITION_CODES: Final = {
    "slow": BUSY,
    "unreachable": UNREACHABLE,
    "login_refused": LOGIN_REFUSED,
    "changed": SYSTEM_CHANGED,
}
"""The error code for each `condition` of `remit.Unavailable`. The engine retries all of them alike."""
_APPLICATION_CRASH: Final = frozenset({ErrorCode.HTTP_500, ErrorCode.UNREADABLE_ANSWER})
_UNAVAILABLE: Final = re.compile(
    r"""
      (connect|connection|certificate|tls|dns|proxy)_\w+ | no_connection | no_answer\w* | (\w+_)?deadline
    | (http|undocumented)_(408|425|429|5\d\d) | rate_limited | in_progress
    | unreadable_answer  # a maintenance page served with status 200
    | database_(unavailable|busy|read_only)
    """,
    re.VERBOSE,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """No request goes to the system before `until_ms` (Unix milliseconds). `code` gives the reason."""

    until_ms: int
    code: str


def is_unavailable(code: str) -> bool:
    """Whether the error code means that the system is down, unreachable or overloaded."""
    return code in HOST_OUTAGES or code in CONDITION_CODES.values() or _UNAVAILABLE.fullmatch(code) is not None


def is_misconfigured(code: str) -> bool:
    """Whether the error ends when an operator corrects a secret or restores a configuration section."""
    return code in CREDENTIALS_REJECTED or code.endswith("_not_configured")


def is_outage(code: str | None) -> bool:
    """Whether waiting can resolve the error."""
    return code is not None and (is_unavailable(code) or is_misconfigured(code))


def outage_s(row: Command, now_ms: int) -> float:
    """Return how long the step has been waiting for its system, or 0."""
    return 0.0 if row.outage_since_ms is None else max(0.0, (now_ms - row.outage_since_ms) / 1000)


def backoff_s(elapsed_s: float, jitter: float) -> float:
    """Return the least delay before the next try. It grows with the outage, so no counter has to be stored."""
    return min(elapsed_s, PROBE_INTERVAL_MAX_S) * (1 + jitter) / 2


def attempts_lost_to_outage(saga: SagaState, row: Command, repeat: ResendPolicy) -> int:
    """Count the step's attempts that failed in an outage, since a ruling last gave it a new budget.

    Writes that the application may have run in part stay limited by count: repairs with an unknown outcome, and
    non-idempotent writes that seem to crash it. In a real outage the lookup before them fails, so they are not sent.
    """

    def is_excused(attempt: Attempt) -> bool:
        if (
            attempt.settlement in (AttemptSettlement.UNSENT, AttemptSettlement.REFUSED)
            or attempt.code == ErrorCode.HTTP_503
        ):
            return True
        return not row.receipt and not (repeat is ResendPolicy.NEVER and attempt.code in _APPLICATION_CRASH)

    if not any(attempt.code for attempt in saga.attempts):
        return 0
    ruled_ms = max((r.closed_at_ms or 0 for r in saga.reviews if r.command_id == row.command_id), default=0)
    made = since_last_batch(saga.attempts_of(row.command_id))
    return sum(a.fenced_at_ms >= ruled_ms and is_outage(a.code) and is_excused(a) for a in made)
