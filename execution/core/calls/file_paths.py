"""Decides from their paths whether a call depends on an earlier one, such as a write on the move that frees its name.

Admission stores a mark for each path among a command's objects. A mark has only a short hash of each segment, because
it outlasts an erasure. Case and Unicode forms are ignored, as some file systems do.
"""

import hashlib
import posixpath
import unicodedata
from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from execution.core.calls.objects import PATH_MARK

_HASH_CHARS: Final = 7
_ROOT: Final = "/"


class _Path(NamedTuple):
    """`tool` is empty if the call has several paths."""

    system: str
    tool: str
    is_absolute: bool
    segments: list[str]


def path_marks(system: str, tool: str, paths: Sequence[str]) -> list[str]:
    """Return the marks of one call. `system` names the server and its place."""
    own_tool = _short_hash(tool) if len(paths) == 1 else ""
    marks = []
    for path in paths:
        normal = posixpath.normpath(unicodedata.normalize("NFC", path).casefold())
        names = [name for name in normal.split("/") if name not in ("", ".", "..", "~")]
        root = _ROOT if posixpath.isabs(normal) else ""
        if names:
            marks.append(f"{PATH_MARK}{_short_hash(system)}:{own_tool}:{root}{'/'.join(map(_short_hash, names))}")
    return marks


def depends_on(own_marks: Collection[str], earlier_marks: Collection[str]) -> bool:
    """Whether the order of two calls or plans matters, because a path of one is at or below a path of the other.

    Two calls of one tool for one file do not count. The later one may be a revision, and each guards what it replaces.
    """
    earlier_paths = list(_parse(earlier_marks))
    for own in _parse(own_marks):
        for earlier in earlier_paths:
            if own.system == earlier.system and _are_nested(own, earlier) and not _may_be_revision(own, earlier):
                return True
    return False


def _may_be_revision(own: _Path, earlier: _Path) -> bool:
    has_same_tool = bool(own.tool) and own.tool == earlier.tool
    return has_same_tool and own.segments[-1] == earlier.segments[-1]


def _are_nested(first: _Path, second: _Path) -> bool:
    return _starts_in(first, second) or _starts_in(second, first)


def _starts_in(path: _Path, other: _Path) -> bool:
    """Only the server knows where a relative path starts, so that can be at any segment of the other path."""
    if path.is_absolute:
        return other.is_absolute and _begin_alike(path.segments, other.segments)
    return any(_begin_alike(path.segments, other.segments[start:]) for start in range(len(other.segments)))


def _begin_alike(first: Sequence[str], second: Sequence[str]) -> bool:
    return all(map(str.__eq__, first, second))


def _parse(marks: Iterable[str]) -> Iterable[_Path]:
    for mark in marks:
        system, tool, path = mark.removeprefix(PATH_MARK).split(":")
        yield _Path(system, tool, path.startswith(_ROOT), path.removeprefix(_ROOT).split("/"))


def _short_hash(name: str) -> str:
    return hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()[:_HASH_CHARS]
