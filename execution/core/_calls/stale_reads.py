"""How the journal records a write's `based_on`, and its refusal because of a stale read."""

from __future__ import annotations

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, parse_params

BASED_ON: Final = "based_on"
"""The option of a proposal, and its key in a root's parameters: the IDs of the reads that the write was made from."""
STALE_READ: Final = ErrorCode.STALE_READ
BASED_ON_UNUSABLE: Final = ErrorCode.BASED_ON_UNUSABLE
READ_AGAIN: Final[dict[str, str]] = {
    STALE_READ: "A value that it would replace has changed since the agent read it.",
    BASED_ON_UNUSABLE: "The reads in `based_on` have expired, are not the agent's, or do not show what it replaces.",
}
"""The message for each code."""
READ_AGAIN_ADVICE: Final = (
    "Read the named values again, redo your change on what you find so that the other edit is kept, and propose it "
    "again. Keep any request_id."
)


def based_on(root: Command) -> tuple[str, ...]:
    """Return the reads that the proposal named."""
    return tuple(parse_params(root.params).get(BASED_ON, ()))


def needs_new_read(root: Command) -> bool:
    """Whether the command has ended with such a refusal."""
    return root.is_terminal and root.ending == "failed" and root.error_code in READ_AGAIN
