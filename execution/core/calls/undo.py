"""How the journal represents an undo: an ordinary command whose frozen plan names the command that it reverses."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, parse_params
from execution.core.root_kinds import UNDOES

ORIGINAL_DIGEST: Final = "original_sha256"
"""In the frozen plan of an undo, the digest of the arguments and results of the command that it reverses."""
PART: Final = "part"
"""In the frozen plan of an undo that names rows, their number."""
ROWS: Final = "rows"
"""The argument that has those names. It is erased with the undo."""
ROWS_MAX: Final = 5_000
ROW_CHARS_MAX: Final = 1_000
NOTHING_REMAINS: Final = "whole"
"""The version in the receipt of a part after which the whole command is undone. An erasure keeps the version."""
HIDES_POST: Final = "hides_post"
"""An argument of an undo that makes a public post hidden again, which needs the right to unpublish."""
CHANGED_SINCE: Final = ErrorCode.CHANGED_SINCE
NOT_UNDOABLE: Final = ErrorCode.NOT_UNDOABLE
NOTHING_TO_UNDO: Final = ErrorCode.NOTHING_TO_UNDO
STILL_PENDING: Final = (
    "The server accepted the call, but its read still shows the earlier values. "
    "Propose the undo again once the server has made the change."
)
NO_LONGER_CONFIGURED: Final = "Its system or tool is no longer configured."
NOT_YET: Final = ErrorCode.NOT_UNDOABLE_YET
ALREADY_UNDONE: Final = ErrorCode.ALREADY_UNDONE
UNDER_WAY: Final = ErrorCode.UNDO_UNDER_WAY
KEY_UNAVAILABLE: Final = ErrorCode.ENCRYPTION_KEY_UNAVAILABLE
SAVED_DAYS: Final = 30
SAVED_MS: Final = SAVED_DAYS * 86_400_000
"""How long the values that a command replaced are kept."""
UNGUARDED: Final = "Remit cannot tell whether the object was changed since."


def undoes(root: Command) -> str | None:
    """Return the ID of the command that this one reverses, if it is an undo."""
    return parse_params(root.params)["plan"].get(UNDOES) if UNDOES in root.params else None


def part_size(root: Command) -> int:
    """Return how many rows an undo names, or 0 for any other command."""
    return int(parse_params(root.params)["plan"].get(PART, 0)) if root.is_undo else 0


def undo_object_id(command_id: str) -> str:
    """Return the object ID of a command's undo. All attempts to undo it are versions of that object."""
    return f"undo-{command_id.removeprefix('cmd_')}"


def undone_id(object_id: str) -> str | None:
    """Reverse `undo_object_id`. Return None for any other object."""
    return f"cmd_{object_id.removeprefix('undo-')}" if object_id.startswith("undo-") else None
