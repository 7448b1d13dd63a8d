"""Decides which path parameters may contain slashes, and which other operations a value could reach.

A slash is sent as `%2F`, but many servers decode it before routing. A value such as `main/protection` could then reach
another operation than the one that was approved, or one that is not wrapped.
"""

import re
from collections.abc import Collection

from server.setup.wrapping.openapi.operations import ApiOperation


def reserved_beginnings(operation: ApiOperation, name: str) -> list[str] | None:
    """Return the first two segments, such as `*/protection`, with which a value would spell another operation's path.

    Returns None if any value with a slash could.
    """
    ours = operation.path.rstrip("/").split("/")
    if f"{{{name}}}" not in ours:
        return None
    index, found = ours.index(f"{{{name}}}"), set[str]()
    for path, item in operation.document.data["paths"].items():
        theirs = path.rstrip("/").split("/")
        if theirs == ours or len(theirs) <= index + 1:
            continue
        overlaps = all(a == b or "{" in a + b for a, b in zip(ours[:index], theirs, strict=False))
        if overlaps and operation.method.lower() in operation.document.resolve(item):
            found.add("/".join("*" if "{" in each else each.lower() for each in theirs[index : index + 2]))
    is_followed_by_value = "{" in "".join(ours[index + 1 : index + 2])
    return None if "*/*" in found or is_followed_by_value else sorted(found)


def other_paths(operation: ApiOperation, free_texts: Collection[str]) -> list[str]:
    """Return the paths that a router prefers, and that these parameters could spell, as `search` in `/users/{name}`."""
    ours = operation.path.rstrip("/").split("/")
    found = set()
    for path, item in operation.document.data["paths"].items():
        theirs = [_with_wildcards(each) for each in path.rstrip("/").split("/")]
        is_reachable = len(theirs) == len(ours) and _is_preferred(theirs, ours, free_texts)
        if is_reachable and operation.method.lower() in operation.document.resolve(item):
            found.add("/".join(theirs))
    return sorted(found)


def _with_wildcards(segment: str) -> str:
    return re.sub(r"\{[^}]*\}", "*", segment)


def _is_preferred(theirs: list[str], ours: list[str], free_texts: Collection[str]) -> bool:
    """A router takes the path that is more specific where they first differ."""
    differences = [(other, own) for other, own in zip(theirs, ours, strict=True) if other != _with_wildcards(own)]
    if not differences or differences[0][0] == "*":
        return False
    placeholders = {f"{{{name}}}" for name in free_texts}
    return all(other == "*" or own in placeholders for other, own in differences)
