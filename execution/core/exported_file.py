"""The file that a read exports."""

from dataclasses import dataclass
from typing import Any, Final

EXPORTED_ROWS: Final = "exported_rows"


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedFile:
    """A CSV file for the agent's person."""

    content: bytes
    rows: int
    note: str


class ExportResult(dict[str, Any]):
    """What an agent learns of an export. The file is stored beside this result."""

    def __init__(self, file: ExportedFile) -> None:
        super().__init__({EXPORTED_ROWS: file.rows} | ({"note": file.note} if file.note else {}))
        self.file = file
