"""Marks a call that has an undo, although its preview has found that the undo may leave something out."""

from typing import Final

LIMITED: Final = "An undo may not restore everything."
"""Starts the note of such a call's outlook. It is signed."""


def is_limited(undo_note: str) -> bool:
    """Whether it would be too much to say that the call can be undone."""
    return undo_note.startswith(LIMITED)
