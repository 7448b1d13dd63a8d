"""Shortens the lists of names in notes and warnings."""

from collections.abc import Sequence


def and_more(count: int, noun: str = "") -> str:
    """Return the end of a shortened list, such as ` and 3 more fields`. It is empty unless the count is positive."""
    return f" and {count} more {noun}".rstrip() if count > 0 else ""


def list_first(names: Sequence[str], limit: int, noun: str = "") -> str:
    """Join the first names and count the rest, as in `a, b and 3 more`."""
    return ", ".join(names[:limit]) + and_more(len(names) - limit, noun)
