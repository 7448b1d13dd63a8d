"""English for several things: plurals and shortened lists."""

import re
from collections.abc import Sequence


def plural(kind: str, count: int) -> str:
    """Return the noun for this many objects."""
    if count == 1:
        return kind
    if re.search(r"[^aeiou]y$", kind):
        return f"{kind[:-1]}ies"
    return f"{kind}es" if kind.endswith(("s", "x", "ch", "sh")) else f"{kind}s"


def count_of(count: int, noun: str) -> str:
    """Return `1 row` or `1,200 rows`."""
    return f"{count:,} {plural(noun, count)}"


def and_more(count: int) -> str:
    """Return the end of a shortened list, such as ` and 3 more`. It is empty unless the count is positive."""
    return f" and {count} more" if count > 0 else ""


def list_first(names: Sequence[str], limit: int) -> str:
    """Join the first names and count the rest, as in `a, b and 3 more`."""
    return ", ".join(names[:limit]) + and_more(len(names) - limit)


def list_few(names: Sequence[str]) -> str:
    """Join up to three names, as in `a, b and c`. Of a longer list, name the first two."""
    if len(names) > 3:
        return list_first(names, 2)
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))
