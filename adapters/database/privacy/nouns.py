"""Compares the words of names, whether they are in the singular or the plural."""

import re
from functools import lru_cache
from typing import Final

_ENDINGS: Final = tuple(
    (re.compile(f"{plural}$"), singular)
    for plural, singular in (
        ("s", ""),
        ("ies", "y"),
        ("(?<=[sxzho])es", ""),
        ("zzes", "z"),
        ("ves", "f"),
        ("ves", "fe"),
        ("(?<=[sx])es", "is"),
        ("ices", "ex"),
        ("ices", "ix"),
        ("(?<=..)i", "us"),
        ("(?<=..)a", "um"),
        ("(?<=..)a", "on"),
        ("ae", "a"),
        ("(?<=ma)ta", ""),
        ("(?<=eau)x", ""),
        ("people", "person"),
        ("children", "child"),
        ("men", "man"),
        ("(?<=[ml])ice", "ouse"),
        ("feet", "foot"),
        ("teeth", "tooth"),
        ("geese", "goose"),
    )
)


@lru_cache(maxsize=4096)
def singulars(word: str) -> frozenset[str]:
    """Return a word in lower case with all that its singular could be.

    The ending alone cannot choose among them: compare `movies` with `salaries`, or `warehouses` with `statuses`.
    """
    return frozenset({word, *(ending.sub(singular, word) for ending, singular in _ENDINGS)})


def is_same_noun(first: str, second: str) -> bool:
    """Whether two words in lower case may differ only in number."""
    return not singulars(first).isdisjoint(singulars(second))
