"""Command states, saga phases and related enums.

Roots, steps, gates and compensations share one lifecycle. DISPATCHING means claimed with nothing sent, so a crash only
costs a retry. RUNNING is committed before the first byte is sent, so from then on a missing response means
OUTCOME_UNKNOWN, whose only exit is a lookup (RECONCILING).

A freeze or a missing approval is a *blocker*: a flag next to the state. If it replaced the state, an unknown outcome
could be forgotten.
"""

from enum import StrEnum
from typing import Final

NOT_RUN: Final = "NOT_RUN"
"""Shown for a step that sent nothing before the saga ended. The registry stores it as FAILED."""
SKIPPED: Final = "SKIPPED"
"""Shown for a step whose condition was false. The registry stores it as SUCCESS, without a receipt."""
CANCELLED: Final = "CANCELLED"
"""Shown for a gate that was still waiting when the saga was cancelled."""


class State(StrEnum):
    """A command's state. The legal transitions are in `transitions.TRANSITIONS`."""

    RECEIVED = "RECEIVED"
    VALIDATING = "VALIDATING"
    AUTHORIZED = "AUTHORIZED"
    QUEUED = "QUEUED"
    DISPATCHING = "DISPATCHING"
    RUNNING = "RUNNING"
    SUCCESS = "SUCCESS"
    RETRY_PENDING = "RETRY_PENDING"
    FAILED = "FAILED"
    CONFLICT = "CONFLICT"
    OUTCOME_UNKNOWN = "OUTCOME_UNKNOWN"
    RECONCILING = "RECONCILING"
    NEEDS_REVIEW = "NEEDS_REVIEW"
    COMPENSATING = "COMPENSATING"
    COMPENSATED = "COMPENSATED"


TERMINAL: Final = frozenset({State.SUCCESS, State.FAILED, State.COMPENSATED})
IN_DOUBT: Final = frozenset({State.OUTCOME_UNKNOWN, State.RECONCILING})


class Phase(StrEnum):
    """Which way a saga recovers. It turns to POST_PIVOT at the pivot's fence, not at its success."""

    PRE_PIVOT = "PRE_PIVOT"
    POST_PIVOT = "POST_PIVOT"
    COMPLETED = "COMPLETED"
    UNWINDING = "UNWINDING"
    UNWOUND = "UNWOUND"


class Blocker(StrEnum):
    """Why a command cannot proceed. Stored as a sorted, comma-separated list next to the state."""

    HELD = "HELD"
    AWAITING_APPROVAL = "AWAITING_APPROVAL"
    AWAITING_AUTHORIZATION = "AWAITING_AUTHORIZATION"
    AWAITING_TURN = "AWAITING_TURN"
    FINDING_OPEN = "FINDING_OPEN"
    LOCKED = "LOCKED"
    SCHEDULED = "SCHEDULED"


class CompensationState(StrEnum):
    """The progress of a finished step's compensation. The step itself stays SUCCESS."""

    NOT_NEEDED = "NOT_NEEDED"
    PENDING = "PENDING"
    RUNNING = "RUNNING"
    UNKNOWN = "UNKNOWN"
    DONE = "DONE"
    FAILED = "FAILED"


class CommandKind(StrEnum):
    """What sort of command a registry row is."""

    SAGA = "SAGA"
    STEP = "STEP"
    GATE = "GATE"
    COMPENSATION = "COMPENSATION"


class EffectClass(StrEnum):
    """What can be done about an effect once it exists.

    COMPENSABLE: a later action offsets it. PIVOT: after it recovery goes forward only. RETRYABLE: may be repeated until
    it succeeds. IRREVERSIBLE: cannot be taken back (a delivered e-mail). NONE: a gate.
    """

    NONE = "NONE"
    COMPENSABLE = "COMPENSABLE"
    RETRYABLE = "RETRYABLE"
    PIVOT = "PIVOT"
    IRREVERSIBLE = "IRREVERSIBLE"


class ResendPolicy(StrEnum):
    """Whether a request with an unknown outcome may be resent before it is proven absent.

    NEVER: only after a conclusive ABSENT.
    BY_KEY: yes, the system honours the idempotency key.
    NATURAL: yes, the operation is idempotent (a cache purge).
    """

    NEVER = "never"
    BY_KEY = "by_key"
    NATURAL = "natural"


class AttemptSettlement(StrEnum):
    """What is proven about one attempt.

    OPEN attempts stay on the watch list. QUIET means that a count taken after quiescence found no object created by
    the attempt.
    """

    OPEN = "OPEN"
    UNSENT = "UNSENT"
    REFUSED = "REFUSED"
    LANDED = "LANDED"
    QUIET = "QUIET"


class AttemptCause(StrEnum):
    """Why an attempt was made."""

    FIRST = "FIRST"
    RETRY = "RETRY"
    RESEND_AFTER_ABSENT = "RESEND_AFTER_ABSENT"
    REPEAT_BY_KEY = "REPEAT_BY_KEY"
    OPERATOR = "OPERATOR"
    RECOVERY = "RECOVERY"
    AFTER_FAILURE = "AFTER_FAILURE"
    """The lookup before it showed earlier work that had failed."""


class ApprovalState(StrEnum):
    """The state of an approval request."""

    PENDING = "PENDING"
    APPROVED = "APPROVED"
    REJECTED = "REJECTED"
    EXPIRED = "EXPIRED"
    VOID = "VOID"
    CONSUMED = "CONSUMED"


class ReviewKind(StrEnum):
    """The reason for a review."""

    VALIDATION_FINDINGS = "VALIDATION_FINDINGS"
    CONFLICT = "CONFLICT"
    DRIFT = "DRIFT"
    DUPLICATE = "DUPLICATE"
    OUTCOME_UNKNOWN = "OUTCOME_UNKNOWN"
    PERMANENT_FAILURE = "PERMANENT_FAILURE"
    DEAD_LETTER = "DEAD_LETTER"
    COMPENSATION_FAILED = "COMPENSATION_FAILED"
    POISON = "POISON"
    STUCK = "STUCK"
    GHOST_RUNNING = "GHOST_RUNNING"
    LATE_FACT = "LATE_FACT"
    REVOKED_AFTER_PIVOT = "REVOKED_AFTER_PIVOT"
    NESTED_SAGA_FAILED = "NESTED_SAGA_FAILED"
    ORPHAN = "ORPHAN"


class RejectionReason(StrEnum):
    """The machine-readable reason for a rejection."""

    FACTUAL_ERROR = "factual_error"
    WRONG_TARGET = "wrong_target"
    NOT_NOW = "not_now"
    DUPLICATE = "duplicate"
    STYLE = "style"
    POLICY = "policy"
    CHANGES_REQUESTED = "changes_requested"
    OTHER = "other"

    @property
    def code(self) -> str:
        """The error code of a command that was rejected for this reason."""
        return f"rejected_{self.value}"


class Verdict(StrEnum):
    """An operator's possible rulings on a review."""

    PRESENT = "present"
    ABSENT = "absent"
    ABANDON = "abandon"
    CONTINUE = "continue"
    COMPENSATE = "compensate"
    REBASE = "rebase"
