"""What an audit says of each command. Unlike a finding, it opens no review and changes no status.

If two tools of a wrapped server name one object differently, Remit's own later call makes the earlier one look changed.
"""

from dataclasses import dataclass
from enum import StrEnum


class Standing(StrEnum):
    """What has become of a command's effect.

    GONE: its objects were deleted, or are back at their earlier values.
    SUPERSEDED: an undo or other later commands explain every difference.
    NO_EFFECT: it wrote nothing that lasts. A plan counts here, because its calls are commands of their own.
    """

    STILL_THERE = "still_there"
    CHANGED_SINCE = "changed_since"
    GONE = "gone"
    NOT_CHECKED = "not_checked"
    SUPERSEDED = "superseded"
    NO_EFFECT = "no_effect"


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """`detail` names what differs, or says why the command was not checked."""

    command_id: str
    title: str
    result: Standing
    detail: str = ""
