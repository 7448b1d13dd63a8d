"""What has become of the values that a finished command wrote, as an audit reads it."""

from dataclasses import dataclass
from typing import Final, Literal

from execution.core.calls.readings import STATE_UNCLEAR
from execution.core.outcomes import CannotTell

ValueState = Literal["same", "earlier", "gone", "changed", "ignored"]
NOT_KEPT: Final = "Remit has no copy of the values that it wrote."


@dataclass(frozen=True, slots=True, kw_only=True)
class WrittenValue:
    """What has become of an object, or of some of its fields, since a write.

    Args:
        object: A lasting ID of the object within its system. A difference is not reported if a later command wrote
            one of these fields of the same object. It is empty if the object is not known.
        state: "same" if it is as the write left it, and "earlier" if it is as before the write. Otherwise "gone" or
            "changed". Use "ignored" for a value that the write changed but that is not compared, such as a counter.
        fields: The names of the fields. Empty for the whole object.
        label: What the audit calls it, such as `customer 41 (email)`. It must not contain a secret.
        undone_by: The `command_id` of the part of an undo that has put it back.
    """

    object: str
    state: ValueState
    fields: tuple[str, ...] = ()
    label: str = ""
    undone_by: str = ""


def state_of_digest(now: str, *, before: str | None, after: str) -> ValueState:
    """Compare a value's digest with those from before and after a write. `before` is None if it is not known."""
    if now == after:
        return "same"
    return "earlier" if now == before else "changed"


def cannot_compare(reason: str) -> CannotTell:
    """Return the result for a command that cannot be compared, although its system may work."""
    return CannotTell(code=STATE_UNCLEAR, hopeless=True, message=reason)
