"""Decides whether a path or URL is inside the folder that an approval rule names.

Whole segments are compared and nothing is normalized, because Remit cannot know how the receiving system would do it.
A value that some system could resolve to another place never matches, so a person approves it.
"""

import re
import unicodedata
from typing import Final

_ORIGIN: Final = re.compile(r"https?://([a-z0-9-]+(\.[a-z0-9-]+)*|\[[0-9a-f:]+\])(:[0-9]{1,5})?(?=/|\Z)")
_NOT_IN_URL: Final = re.compile(r"[?#;%\s]")
_AMBIGUOUS: Final = re.compile(r"[/\\]|\.\.|%[0-9A-Fa-f]{2}")
_TRIMMED: Final = " \"'"
"""Some servers remove these from the ends of a path."""


def is_under(value: object, folder: str) -> bool:
    """Whether the value, or every item of a list, is inside the folder.

    A path must be below it, so that the folder itself cannot be moved or deleted. A URL can also be the folder's own.
    No segment below the folder can start with a dot, which excludes `.git` and `.ssh`.
    """
    if isinstance(value, list):
        return bool(value) and all(isinstance(each, str) and is_under(each, folder) for each in value)
    outer, inner = _split(folder, is_folder=True), _split(value) if isinstance(value, str) else None
    if outer is None or inner is None or inner[: len(outer)] != outer:
        return False
    below = inner[len(outer) :]
    return bool(below or outer[0]) and not any(_as_resolved(each).startswith(".") for each in below)


def is_same_name(first: str, second: str) -> bool:
    """Whether some server takes two segments for the same name."""
    return _as_resolved(first) == _as_resolved(second)


def is_folder(text: str) -> bool:
    """Whether a rule can name this folder: an absolute path, or a URL without a login, query or fragment."""
    return _split(text, is_folder=True) is not None


def enclosing_folders(value: object) -> list[str]:
    """Return the folders that contain the value, or every item of a list, innermost first and without the root."""
    first = value[0] if isinstance(value, list) and value else value
    parts = (_split(first) if isinstance(first, str) else None) or []
    folders = ("/".join(parts[:length]) for length in range(len(parts), 0, -1))
    return [folder for folder in folders if folder and is_under(value, folder)]


def _split(text: str, *, is_folder: bool = False) -> list[str] | None:
    """Return the origin, which is empty for a path, and then the segments. None if the text is ambiguous."""
    origin = found[0] if (found := _ORIGIN.match(text)) else ""
    path = text[len(origin) :]
    if not text.isprintable() or (_NOT_IN_URL.search(path) if origin else not path.startswith("/")):
        return None
    segments = (path.removesuffix("/") if origin or is_folder else path).split("/")[1:]
    resolved = list(map(_as_resolved, segments))
    return None if any(each in ("", ".") or _AMBIGUOUS.search(each) for each in resolved) else [origin, *segments]


def _as_resolved(segment: str) -> str:
    return unicodedata.normalize("NFKC", segment).strip(_TRIMMED)
