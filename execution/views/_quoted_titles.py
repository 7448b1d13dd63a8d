"""Sets a title apart from the sentence around it."""

from __future__ import annotations

from typing import Final

UNDO_PREFIX: Final = "Undo: "


def quoted_title(title: str) -> str:
    """Return the title in quotation marks, which it cannot close itself."""
    inner = title.replace('"', "'")
    return f'"{inner}"'
