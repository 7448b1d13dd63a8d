"""Keeps the Merkle leaves of archived events, so that every signed root can still be recomputed.

Leaves are packed in blocks of 256 positions. Each takes 33 bytes: its offset in the block, then its hash.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import groupby
from typing import Final

from sqlalchemy import Connection, bindparam, delete, func, select, update

from execution.core.merkle import HASH_BYTES
from execution.store import schema
from execution.store.sql.driver_errors import corruption_error
from execution.store.sql.statements import CompiledQuery, insert_new

BLOCK: Final = 256
ENTRY_BYTES: Final = 1 + HASH_BYTES
BLOCKS_READ: Final = 16
"""Blocks read per query."""
L: Final = schema.LEAVES.c
_BETWEEN: Final = CompiledQuery(
    select(L.block, L.packed)
    .where(L.block >= bindparam("first_"), L.block <= bindparam("last_"))
    .order_by(L.block)
    .limit(bindparam("limit_")),
    "first_",
    "last_",
    "limit_",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class MerkleLeaf:
    """One event's position and hash."""

    position: int
    hash: str

    @property
    def digest(self) -> bytes:
        """The hash as bytes. Raises StoreUnusable if the stored text is not a valid hash."""
        try:
            return bytes.fromhex(self.hash)
        except ValueError:
            raise corruption_error("an event", "its hash is invalid") from None


def store_leaves(conn: Connection, leaves: Iterable[MerkleLeaf]) -> None:
    """Store the hashes of events being archived."""
    for block, added in _group_by_block((leaf.position, leaf) for leaf in leaves):
        held = _read_block(conn, block) | {leaf.position: leaf for leaf in added}
        _write_block(conn, block, held)


def delete_leaves(conn: Connection, positions: Iterable[int]) -> None:
    """Delete the hashes of restored events."""
    for block, gone in _group_by_block((position, position) for position in positions):
        held, back = _read_block(conn, block), set(gone)
        _write_block(conn, block, {position: leaf for position, leaf in held.items() if position not in back})


def leaves_between(conn: Connection, after: int, until: int, limit: int) -> list[MerkleLeaf]:
    """Return at most `limit` leaves after one position and up to another, in order."""
    found: list[MerkleLeaf] = []
    block = (after + 1) // BLOCK
    while len(found) < limit:
        rows = _BETWEEN.rows(conn, block, until // BLOCK, BLOCKS_READ)
        found += [leaf for row in rows for leaf in _unpack_block(*row) if after < leaf.position <= until]
        if len(rows) < BLOCKS_READ:
            break
        block = rows[-1][0] + 1
    return found[:limit]


def leaves_at(conn: Connection, positions: Iterable[int]) -> Mapping[int, MerkleLeaf]:
    """Return the stored leaves at these positions."""
    return {
        position: held[position]
        for block, wanted in _group_by_block((position, position) for position in positions)
        for held in (_read_block(conn, block),)
        for position in wanted
        if position in held
    }


def count_leaves(conn: Connection) -> int:
    return int(conn.execute(select(func.coalesce(func.sum(func.length(L.packed)), 0))).scalar_one()) // ENTRY_BYTES


def _group_by_block[T](placed: Iterable[tuple[int, T]]) -> Iterator[tuple[int, list[T]]]:
    ordered = sorted(placed, key=lambda each: each[0])
    for block, members in groupby(ordered, key=lambda each: each[0] // BLOCK):
        yield block, [member for _, member in members]


def _read_block(conn: Connection, block: int) -> dict[int, MerkleLeaf]:
    packed = conn.execute(select(L.packed).where(L.block == block)).scalar()
    return {} if packed is None else {leaf.position: leaf for leaf in _unpack_block(block, packed)}


def _unpack_block(block: int, packed: bytes) -> Iterator[MerkleLeaf]:
    for start in range(0, len(packed), ENTRY_BYTES):
        place, *digest = packed[start : start + ENTRY_BYTES]
        yield MerkleLeaf(position=block * BLOCK + place, hash=bytes(digest).hex())


def _write_block(conn: Connection, block: int, held: Mapping[int, MerkleLeaf]) -> None:
    if not held:
        conn.execute(delete(schema.LEAVES).where(L.block == block))
        return
    packed = b"".join(bytes([position % BLOCK]) + held[position].digest for position in sorted(held))
    if not insert_new(conn, schema.LEAVES, {"block": block, "packed": packed}):
        conn.execute(update(schema.LEAVES).where(L.block == block).values(packed=packed))
