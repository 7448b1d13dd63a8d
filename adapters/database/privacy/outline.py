"""The text in which setup records a schema: the digest of each table's name, followed by those of its columns."""

import hashlib
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

_DIGEST_CHARS: Final = 8


@lru_cache(maxsize=16)
def parse_outline(outline: str) -> Mapping[str, list[str]]:
    """Return the digests of the columns by those of the tables."""
    return {name: columns for name, *columns in (each.split(":") for each in outline.split())}


def name_digest(name: str) -> str:
    """Return what stands for a column's name, or for a table's dotted name."""
    return hashlib.sha256(name.encode()).hexdigest()[:_DIGEST_CHARS]
