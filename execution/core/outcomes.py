"""The results of writes and lookups, and the failure classes.

A write is `Landed` (with a receipt), `Unsent` (it provably never left), `Refused` (a documented error response) or
`Lost` (anything else: the effect may exist). A lookup is `Present`, `Absent`, `Foreign` or `CannotTell`.
For work that finishes later, `Pending` is a special case of `CannotTell`, and `Failed` of `Absent`.

Results are classed by what is known about the effect, never by exception type or status code alone: to a client, a
reset before the commit and a drop after it look the same.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final

from _remit.error_codes import ErrorCode

REPLACES_VERSION: Final = "replaces_version"
"""A key in the `Receipt.data` of a step that writes to the pivot's object again. Its value is the pivot's version, and
the receipt's own version becomes the one that later commands expect."""
VERSION_SET_BY: Final = "version_set_by"
"""A key in the `Receipt.data` of a gate that names such a step in advance, so that later commands wait for it."""
PENDING: Final = "pending"
"""The code of a step whose work the system has accepted but not finished."""
IN_PROGRESS: Final = ErrorCode.IN_PROGRESS
"""The code of a write that found an earlier request with its idempotency key still running."""
STILL_WORKING: Final = ErrorCode.NO_ANSWER_YET
"""The code of a write whose deadline has passed while its system reported progress."""


class FailureClass(StrEnum):
    """How the caller should react to a failure.

    TRANSIENT: retry later.
    PERMANENT: stop.
    BUSINESS: an operator or the agent must change something.
    CONFLICT: the external state is unexpected (another version, a foreign object).
    UNKNOWN: reconcile first.
    """

    TRANSIENT = "TRANSIENT"
    PERMANENT = "PERMANENT"
    BUSINESS = "BUSINESS"
    CONFLICT = "CONFLICT"
    UNKNOWN = "UNKNOWN"


@dataclass(frozen=True, slots=True, kw_only=True)
class Receipt:
    """The external system's record of an effect.

    resource_id: its id for the object.
    version: its opaque version, expected at the next write.
    reference: a URL for operators.
    data: extra strings, numbers or booleans for later steps and operators.
    output: a JSON value for the proposing agent. It is stored outside the events, so that it can be erased.
    sealed: the erasable document that `data` refers to, until it is stored.
    """

    resource_id: str
    version: str = ""
    reference: str = ""
    data: Mapping[str, str | int | bool | None] = field(default_factory=dict)
    output: Any = field(default=None, compare=False, repr=False)
    sealed: str = field(default="", compare=False, repr=False)
    after: Mapping[str, Any] | None = field(default=None, compare=False, repr=False)
    """The readings of the changed objects just after the write, until they are stored."""
    observed: Mapping[str, str | bool] | None = field(default=None, compare=False, repr=False)
    """The masked `diff` between the readings around the write and the name of their `read`, until they are stored."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ExplainedOutcome:
    """An outcome that can carry the system's own explanation, which is untrusted and never decides anything.

    message: the system's text. A redacted excerpt is shown to operators and the proposing agent.
    system_code: the system's error code, if it differs from the outcome's `code`.
    for_operator: text that agents never get, such as what a server's process printed.
    """

    message: str = field(default="", compare=False, repr=False)
    system_code: str = field(default="", compare=False, repr=False)
    for_operator: str = field(default="", compare=False, repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class Landed:
    """The effect exists."""

    receipt: Receipt


@dataclass(frozen=True, slots=True, kw_only=True)
class Unsent:
    """It is proven that no byte of the write request reached the system."""

    code: str
    retry_after_s: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Refused(ExplainedOutcome):
    """A documented error response. Where a lookup exists, the engine confirms that nothing changed."""

    failure: FailureClass
    code: str
    retry_after_s: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Lost(ExplainedOutcome):
    """The outcome is not known.

    pending: set if the response can still arrive. It waits for it, for at most that many seconds, and sends nothing.
    retry_after_s: how long the system asked all callers to wait.
    """

    code: str
    retry_after_s: float | None = field(default=None, compare=False, repr=False)
    pending: Callable[[float], Awaitable[WriteOutcome]] | None = field(default=None, compare=False, repr=False)


WriteOutcome = Landed | Unsent | Refused | Lost


@dataclass(frozen=True, slots=True, kw_only=True)
class Present:
    """Our effect exists. `rows` counts the objects with our marker; more than one is a duplicate.

    complete: the object has the whole requested state; otherwise `difference` names the fields. mendable: the rest can
    be added without overwriting anyone's change. seen: False if only the receipt is known, which leaves the step
    unverified. unedited: the objects that nobody changed, which an operator may have removed.
    """

    receipt: Receipt
    rows: int = 1
    unedited: tuple[Receipt, ...] = field(default=(), compare=False)
    complete: bool = True
    mendable: bool = False
    difference: tuple[str, ...] = ()
    seen: bool = True
    skipped: bool = False
    """The step has nothing to write, so it succeeds even if it never adopts objects."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Absent(ExplainedOutcome):
    """Not there, according to a read that proved its authority and bypassed caches.

    Whether that is conclusive depends on quiescence, which the engine judges by when the read began.
    `receipt` may carry what the read saw of the object before the effect (its version and status).
    """

    receipt: Receipt | None = None


BASE_CHANGED: Final = ErrorCode.BASE_CHANGED
"""The conflict code of a change that was derived from an earlier state of its object. Only a new proposal can apply it
to the current state, so the step fails without a review unless one of its own attempts may have caused the change."""
NO_BASE: Final = frozenset(
    {BASE_CHANGED, ErrorCode.GONE, ErrorCode.TRASHED, ErrorCode.SLUG_TAKEN, ErrorCode.MARKER_WITHOUT_ATTEMPT}
)
"""Conflict codes for which there is no object of ours to rebase on."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Foreign(ExplainedOutcome):
    """Another object is in the way, or someone edited ours. It must be neither adopted nor deleted."""

    code: str
    receipt: Receipt | None = None
    difference: tuple[str, ...] = ()

    @property
    def is_no_base(self) -> bool:
        """Whether there is no object of ours to rebase on."""
        return self.code in NO_BASE


@dataclass(frozen=True, slots=True, kw_only=True)
class CannotTell(ExplainedOutcome):
    """The lookup failed. `hopeless`: it will never succeed. `unasked`: it was not sent, because an input is missing.

    `outage`: wait within the retry window, even if `code` is not a known sign of an outage.
    `forbids_resend`: an operator decides, even if the step is idempotent.
    """

    code: str
    hopeless: bool = False
    unasked: bool = False
    retry_after_s: float | None = None
    outage: bool = field(default=False, compare=False)
    forbids_resend: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Pending(CannotTell):
    """Return from a lookup that found the work still running. Remit keeps checking and never sends it again.

    Example:
        >>> Pending(receipt=Result(job.id).receipt())  # the receipt is optional
    """

    code: str = PENDING
    receipt: Receipt | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Failed(Absent):
    """Return from a lookup that found that the work has ended without effect. It counts as a rejection.

    Example:
        >>> Failed(code="export_failed", message=job.error)
    """

    code: str = "failed"


LookupResult = Present | Absent | Foreign | CannotTell


class Unprepared(Exception):
    """A request could not be built, or a precondition known to us does not hold: nothing was sent, nothing will be."""

    def __init__(
        self,
        failure: FailureClass,
        code: str,
        retry_after_s: float | None = None,
        *,
        message: str = "",
        system_code: str = "",
        for_operator: str = "",
    ) -> None:
        super().__init__(code)
        self.failure = failure
        self.code = code
        self.retry_after_s = retry_after_s
        self.message = message
        self.system_code = system_code
        self.for_operator = for_operator

    @property
    def whole_message(self) -> str:
        """The message with the part that only operators get."""
        return f"{self.message} {self.for_operator}".strip()


def explanation_fields(source: ExplainedOutcome | Unprepared) -> dict[str, Any]:
    """Return the keyword arguments that pass the system's explanation on to another outcome."""
    return {"message": source.message, "system_code": source.system_code, "for_operator": source.for_operator}


def require_value[T](found: T | None, code: str) -> T:
    """Return a required value, such as a configured system or an earlier receipt. Raises Unprepared if it is None."""
    if found is None:
        raise Unprepared(FailureClass.PERMANENT, code)
    return found
