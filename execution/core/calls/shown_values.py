"""How an undo is described if it may leave something out, or writes back only what a server's read returned."""

from typing import Final

AS_SHOWN: Final = "the values that this server showed"
ON_REQUEST: Final = f"A person can have Remit put back {AS_SHOWN}. That never happens automatically."
"""Starts the note of a call that counts as final for plans and for a second approver. It is signed."""


def is_on_request(undo_note: str) -> bool:
    """Whether a call that counts as final can still have its earlier values put back."""
    return undo_note.startswith(ON_REQUEST)


LIMITED: Final = "An undo may not restore everything."
"""Starts the note of such a call's outlook. It is signed."""


def is_limited(undo_note: str) -> bool:
    """Whether it would be too much to say that the call can be undone."""
    return undo_note.startswith(LIMITED)
