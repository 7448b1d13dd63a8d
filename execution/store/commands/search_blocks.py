"""Lets a search skip most rows of `search_texts`, without an extension of either database.

Workers group the rows into blocks, and store a Bloom filter of each block's fragments: every run of up to four
characters within a word. A block whose filter lacks a fragment of the query has no match. A filter is stored as one
integer for each bucket, so a search reads only the buckets of its own fragments.

Every search reads the rows that are in no block, so results never depend on a worker.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from sqlalchemy import Connection, and_, delete, func, insert, or_, select, update

from execution.store import schema

LOCKS: Final = ("search blocks",)
NO_BLOCK: Final = 0
BLOCK_ROWS: Final = 500
_PROBED_BUCKETS_MAX: Final = 24

# Stored filters depend on these four values and on the hash. To change one, dissolve all blocks in a migration.
_FRAGMENT_CHARS_MAX: Final = 4
_BUCKETS: Final = 4_096
_BITS_PER_BUCKET: Final = 63
_BITS_PER_FRAGMENT: Final = 3

_TEXT: Final = schema.SEARCH_TEXTS.c
_FILTER: Final = schema.SEARCH_FILTERS.c


class SearchText(NamedTuple):
    """The searched columns of a row of `search_texts`."""

    root_id: str
    object_name: str
    text: str


_ROWS: Final = select(*(_TEXT[name] for name in SearchText._fields))


def blocks_to_search(conn: Connection, words: Sequence[str]) -> list[int]:
    """Return the blocks in which a row may contain all of these words. There must be at least one word."""
    blocks = _passing_blocks(conn, words)
    if any("i" in word for word in words):
        # The filters have other fragments for a dotted or dotless i, so only the letters between are certain there.
        between = [part for word in words for part in word.split("i") if part]
        for mark in (schema.DOT, schema.DOTLESS_I):
            if marked := _passing_blocks(conn, [mark]):
                blocks |= (marked & _passing_blocks(conn, between)) if between else marked
    return [NO_BLOCK, *sorted(blocks)]


def _passing_blocks(conn: Connection, words: Sequence[str]) -> set[int]:
    fragments: list[str] = []
    for word in words:
        fragments += _fragments(word, min(len(word), _FRAGMENT_CHARS_MAX))
    # The order of the buckets is arbitrary, so a long query is probed along its whole length.
    probed = sorted(_bits_by_bucket(fragments).items())[:_PROBED_BUCKETS_MAX]
    probes = [and_(_FILTER.bucket == bucket, _FILTER.bits.op("&")(bits) == bits) for bucket, bits in probed]
    passing = select(_FILTER.block).where(or_(*probes)).group_by(_FILTER.block).having(func.count() == len(probes))
    return set(conn.scalars(passing))


def rows_of_next_block(conn: Connection) -> list[SearchText]:
    """Return rows that are in no block, or nothing if they are too few to fill one."""
    rows = conn.execute(_ROWS.where(_TEXT.block == NO_BLOCK).limit(BLOCK_ROWS)).all()
    return [SearchText(*row) for row in rows] if len(rows) == BLOCK_ROWS else []


def build_filter(rows: Iterable[SearchText]) -> dict[int, int]:
    """Return the bits of each bucket. This is slow, so call it outside a transaction."""
    words: set[str] = set()
    fragments: set[str] = set()
    for row in rows:
        words.update(row.object_name.split(), row.text.split())
        # Only long words are looked for in IDs.
        fragments.update(_fragments(row.root_id.lower(), _FRAGMENT_CHARS_MAX))
    for word in words:
        for length in range(1, _FRAGMENT_CHARS_MAX + 1):
            fragments.update(_fragments(word, length))
    return _bits_by_bucket(fragments)


def store_block(conn: Connection, rows: Sequence[SearchText], bits_by_bucket: Mapping[int, int]) -> None:
    """Make a block of the rows, unless one has been erased, restored or put in a block since it was read."""
    is_listed = _TEXT.root_id.in_([row.root_id for row in rows])
    current = conn.execute(_ROWS.add_columns(_TEXT.block).where(is_listed))
    if {tuple(row) for row in current} != {(*row, NO_BLOCK) for row in rows}:
        return
    block = conn.execute(select(func.max(_TEXT.block))).scalar_one() + 1
    conn.execute(update(schema.SEARCH_TEXTS).where(is_listed).values(block=block))
    buckets = [{"bucket": bucket, "block": block, "bits": bits} for bucket, bits in sorted(bits_by_bucket.items())]
    conn.execute(insert(schema.SEARCH_FILTERS), buckets)


def dissolve_block(conn: Connection, block: int) -> None:
    """Delete a block's filter, which cannot forget a single row. A worker groups the rows again later."""
    if block == NO_BLOCK:
        return
    # Naming every bucket lets the primary key find the rows.
    conn.execute(delete(schema.SEARCH_FILTERS).where(_FILTER.bucket.in_(range(_BUCKETS)), _FILTER.block == block))
    conn.execute(update(schema.SEARCH_TEXTS).where(_TEXT.block == block).values(block=NO_BLOCK))


def _fragments(word: str, length: int) -> list[str]:
    return [word[start : start + length] for start in range(len(word) - length + 1)]


def _bits_by_bucket(fragments: Iterable[str]) -> dict[int, int]:
    bits: dict[int, int] = defaultdict(int)
    for fragment in fragments:
        digest = hashlib.sha256(fragment.encode()).digest()
        rest, bucket = divmod(int.from_bytes(digest[:8]), _BUCKETS)
        for _ in range(_BITS_PER_FRAGMENT):
            rest, position = divmod(rest, _BITS_PER_BUCKET)
            bits[bucket] |= 1 << position
    return bits
