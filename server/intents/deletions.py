"""Recognizes a deletion by the name of its tool, method or action."""

import re
from typing import Final

DELETING_VERBS: Final = frozenset({"del", "delete", "destroy", "drop", "erase", "purge", "remove", "rm", "trash"})


def names_deletion(*names: str) -> bool:
    """Whether one of these names, in any style, has a verb for deleting."""
    spaced = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", " ", " ".join(names))
    return not DELETING_VERBS.isdisjoint(re.findall("[a-z]+", spaced.lower()))
