"""English plurals."""

import re


def plural(kind: str, count: int) -> str:
    """Return the noun for this many objects."""
    if count == 1:
        return kind
    if re.search(r"[^aeiou]y$", kind):
        return f"{kind[:-1]}ies"
    return f"{kind}es" if kind.endswith(("s", "x", "ch", "sh")) else f"{kind}s"
