"""Reads an XLSX workbook."""

import io
import json
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from adapters.database.files.lines import Line, StoredValue, too_large, unreadable
from remit import format_size

UNPACKED_BYTES_MAX: Final = 64 * 2**20
_READ_S_MAX: Final = 40
_EXIT_DAMAGED: Final = 4
_PROGRAM: Final = Path(__file__).with_name("workbook_process.py")
_DAMAGED: Final = "It is damaged, or is not an XLSX workbook. Ask the user to save it again as XLSX or CSV."
_SAVE_LESS: Final = "Ask the user to save only the needed rows and columns, or to save the sheet as CSV."


def is_workbook(content: bytes) -> bool:
    """Whether it starts like a ZIP archive."""
    return content.startswith(b"PK\x03\x04")


class Workbook:
    """The named sheet, or else all visible ones. Raises Rejected."""

    def __init__(self, content: bytes, sheet: str | None) -> None:
        _require_small(content)
        self._records: dict[str, list[bytes]] = {}
        records: list[bytes] = []
        for record in _run_reader(content, sheet).splitlines():
            if record.startswith(b'"'):
                records = self._records.setdefault(json.loads(record), [])
            else:
                records.append(record)

    @property
    def sheets(self) -> list[str]:
        """The names of those that have a value."""
        return [name for name, records in self._records.items() if records]

    def lines(self, sheet: str) -> Iterator[Line]:
        """Yield the lines that have a value."""
        for number, cells in map(json.loads, self._records[sheet]):
            yield Line(number, [cell if isinstance(cell, str) else StoredValue(*cell) for cell in cells])


def _require_small(content: bytes) -> None:
    try:
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            size = sum(member.file_size for member in archive.infolist())
    except zipfile.BadZipFile, ValueError, NotImplementedError:
        raise unreadable(_DAMAGED) from None
    if size > UNPACKED_BYTES_MAX:
        limit = format_size(UNPACKED_BYTES_MAX)
        raise too_large(f"It unpacks to {format_size(size)}, and the limit is {limit}. {_SAVE_LESS}")


def _run_reader(content: bytes, sheet: str | None) -> bytes:
    # -P keeps this folder's modules from hiding those of the standard library.
    command = [sys.executable, "-P", str(_PROGRAM), json.dumps(sheet)]
    try:
        done = subprocess.run(command, input=content, capture_output=True, timeout=_READ_S_MAX, check=False)  # noqa: S603 (Remit's own program)
    except subprocess.TimeoutExpired:
        raise too_large(f"It could not be read in {_READ_S_MAX} seconds. {_SAVE_LESS}") from None
    if done.returncode == _EXIT_DAMAGED:
        raise unreadable(_DAMAGED)
    if done.returncode == 1:  # Python's own status, after a failed import or an unforeseen error
        raise unreadable("Remit's reader of workbooks failed. Ask the user to save the sheet as CSV.")
    if done.returncode:
        raise too_large(f"Its cells need too much memory, perhaps because one is far from the others. {_SAVE_LESS}")
    return done.stdout
