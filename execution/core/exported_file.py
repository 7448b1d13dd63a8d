"""The file that a read exports."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

EXPORTED_ROWS: Final = "exported_rows"


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedFile:
    """A CSV file for the agent's person."""

    content: bytes
    rows: int
    note: str
