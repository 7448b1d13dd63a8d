"""Keeps the chosen rows in the marker table, in encrypted portions of which Remit holds one at a time."""

import json
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import compress
from typing import IO, Any, Final

from cryptography.fernet import Fernet, InvalidToken

from adapters.database.batches.batcher import Batcher, Key
from adapters.database.batches.target import Target
from adapters.database.batches.terms import UNDO_BYTES_MAX, UNDO_LIMIT
from adapters.database.marker_table import MarkerTable
from adapters.database.markers import Marker
from adapters.database.sets.packing import pack_numbers, unpack_numbers
from remit import Rejected

PORTION_ROWS: Final = 50_000
PORTION_CHARS: Final = 2 * 2**20
"""A batch's keys and values go into one statement, which must fit in MySQL's `max_allowed_packet`."""
_REQUEST_BYTES: Final = 2**20


@dataclass
class Portion:
    """Some chosen rows. Each list has an entry for every row, or is empty.

    Attributes:
        numbers: The keys, if they are single integers and no new values are stored.
        keys: The keys otherwise.
        values: The new values of `Retest.stored`.
        digests: The digests of `Retest.compared`.
        counts: The numbers of referring rows for `Retest.counted`.
        checksums: Those of `Retest.family`, between commas.
        columns: The checksums of that family's single values. Release 0.8.0 stored none.
    """

    numbers: list[int] = field(default_factory=list)
    keys: list[list[str]] = field(default_factory=list)
    values: list[list[str | None]] = field(default_factory=list)
    digests: list[str] = field(default_factory=list)
    counts: list[list[int]] = field(default_factory=list)
    checksums: list[str] = field(default_factory=list)
    columns: list[str] = field(default_factory=list)

    def __len__(self) -> int:
        return max(map(len, vars(self).values()))

    def __getitem__(self, rows: slice) -> Portion:
        return Portion(**{name: entries[rows] for name, entries in vars(self).items()})

    def where(self, flags: Sequence[bool]) -> Portion:
        """Return the rows whose flag is set."""
        return Portion(**{name: list(compress(entries, flags)) for name, entries in vars(self).items()})


def keys_of(target: Target, rows: Portion) -> Iterator[Key]:
    """Yield the key of each row, however the portion stores it."""
    yield from rows.keys
    yield from map(Batcher.of(target.source.dialect.kind)(target).key_of, rows.numbers)


class Spool:
    """Holds portions in a file until they can be stored. A connection cannot write while it reads a result."""

    def __init__(self, file: IO[bytes], secret: str) -> None:
        self._file = file
        self._cipher = Fernet(secret)
        self.portions = 0
        self.rows = 0

    def add(self, portion: Portion) -> None:
        """Raises Rejected if the rows take too much space."""
        if not portion:
            return
        text = json.dumps(vars(portion) | {"numbers": pack_numbers(portion.numbers)}, separators=(",", ":"))
        self._file.write(self._cipher.encrypt(zlib.compress(text.encode(), 1)) + b"\n")
        self.portions += 1
        self.rows += len(portion)
        if self._file.tell() > UNDO_BYTES_MAX:
            message = f"The chosen rows exceed {UNDO_LIMIT}. Propose the change in several parts."
            raise Rejected("undo_space_exceeded", message)

    async def store(self, marker: Marker) -> None:
        """Write all portions in the marker's transaction."""
        self._file.seek(0)
        unsent_bytes = 0
        for number, line in enumerate(self._file):
            await marker.store(_key(marker, number), payload=line.rstrip())
            unsent_bytes += len(line)
            if unsent_bytes > _REQUEST_BYTES:  # the session keeps them in memory until its next request
                await marker.session.run("SELECT 1")
                unsent_bytes = 0


async def read_portion(marker: Marker, number: int) -> Portion:
    """Raises Rejected if it has expired. The first is number 0."""
    token = await replace(marker, key=_key(marker, number)).payload()
    assert marker.secret is not None
    try:
        document: dict[str, Any] = json.loads(zlib.decompress(Fernet(marker.secret).decrypt(token or b"")))
    except InvalidToken:
        message = "The database no longer has the list of the chosen rows. Propose a change for the remaining ones."
        raise Rejected("rows_not_kept", message) from None
    document["numbers"] = list(unpack_numbers(document["numbers"]))
    return Portion(**document)


async def clear_portion(marker: Marker, number: int) -> None:
    """Free the space of a portion whose rows are done."""
    await MarkerTable.of(marker.session.settings.kind)(marker.session).store(_key(marker, number), "{}", None)


def _key(marker: Marker, number: int) -> str:
    return f"{marker.key}/chosen/{number}"
