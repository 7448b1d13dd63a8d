"""Decides which path parameters may contain slashes.

A slash is sent as `%2F`, but many servers decode it before routing. A value such as `main/protection` could then reach
another operation than the one that was approved, or one that is not wrapped.
"""

from __future__ import annotations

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
