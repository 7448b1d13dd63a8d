"""What Remit has decided about a schema since setup.

It is stored in the marker table. All workers share it there, and a dump holds it together with the schema and the
grants that it describes.
"""

import base64
import hashlib
import json
import zlib
from contextlib import suppress
from typing import Final, Self

from pydantic import BaseModel, ConfigDict

from adapters.database.connection.client import Database
from adapters.database.marker_table import MarkerTable
from adapters.database.settings import Settings

NEW_SCHEMA: Final = "a schema that was created after setup"
HELD: Final = "waits for a person, as it is "
"""Begins the reason of a new column that is left out until a person decides."""
_PIECE_CHARS: Final = 60_000
"""MySQL's `summary` holds 64 KiB."""


class Decisions(BaseModel):
    """The settings that a migration can change."""

    model_config = ConfigDict(frozen=True)

    leave_out: tuple[str, ...]
    include: tuple[str, ...]
    mask: tuple[str, ...]
    reasons: tuple[str, ...]
    settings_tables: tuple[str, ...]
    schema_outline: str
    table_ids: str

    @classmethod
    def of(cls, settings: Settings) -> Self:
        """Take them from the settings."""
        return cls.model_validate(settings, from_attributes=True)

    def applied_to(self, settings: Settings) -> Settings:
        """Return the settings with these decisions."""
        return settings.model_copy(update=dict(self))


class State(BaseModel):
    """The decisions, and how far they have been carried out.

    Attributes:
        pending: The dotted names of the new columns and allowed views whose grants are not known to be made.
        unrevoked: Those of the left-out columns that the reader may still be able to read.
        history: The latest sentences for the Activity page, by their IDs.
    """

    model_config = ConfigDict(frozen=True)

    decisions: Decisions
    pending: frozenset[str] = frozenset()
    unrevoked: frozenset[str] = frozenset()
    history: dict[str, str] = {}


def generation(configured: Settings) -> str:
    """Identify a setup by its choices, so that a worker with older settings cannot grant what a newer one left out."""
    choices = [
        configured.leave_out,
        configured.leave_out_patterns,
        configured.include,
        configured.mask,
        configured.schema_outline,
        configured.table_ids,
        configured.all_rows,
    ]
    return hashlib.sha256(json.dumps(choices).encode()).hexdigest()[:16]


async def load_state(client: Database, configured: Settings) -> State:
    """Return the stored state, or else that of setup. Raises Rejected or Unavailable."""
    prefix = _key_prefix(configured)
    async with client.reading_markers() as session:
        rows = await MarkerTable.of(configured.kind)(session).run(
            'SELECT summary FROM MARKER WHERE "key" BETWEEN $1 AND $2 ORDER BY "key"', f"{prefix}000", f"{prefix}999"
        )
    # A damaged state is decided again from the settings.
    with suppress(ValueError, KeyError, zlib.error):
        packed = b"".join(base64.b64decode(json.loads(summary)["schema"]) for (summary,) in rows)
        # The writer cannot delete the surplus pieces of a longer state. They come after the end of the stream.
        return State.model_validate_json(zlib.decompressobj().decompress(packed))
    return State(decisions=Decisions.of(configured))


async def save_state(client: Database, configured: Settings, state: State) -> None:
    """Replace the stored state. Raises Rejected, Unavailable or ConnectionError."""
    text = base64.b64encode(zlib.compress(state.model_dump_json().encode())).decode()
    async with client.writing() as session:
        table = MarkerTable.of(configured.kind)(session)
        for number, start in enumerate(range(0, len(text), _PIECE_CHARS)):
            summary = json.dumps({"schema": text[start : start + _PIECE_CHARS]})
            await table.store(f"{_key_prefix(configured)}{number:03}", summary, None)
        await session.commit()


def _key_prefix(configured: Settings) -> str:
    return f"schema {generation(configured)} "
