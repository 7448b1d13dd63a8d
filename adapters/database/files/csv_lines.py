"""Reads a CSV file."""

import csv
import io
import json
from collections.abc import Iterator
from typing import Final

from adapters.database.files.lines import Line, option, unreadable

DELIMITERS: Final = (",", ";", "\t", "|")
_OLD_OR_LOCKED_WORKBOOK: Final = b"\xd0\xcf\x11\xe0"


def decoded(content: bytes, encoding: str | None) -> str:
    """Return the text. Without an encoding, it must be Unicode. Raises Rejected."""
    if content.startswith(_OLD_OR_LOCKED_WORKBOOK):
        raise unreadable("It is an XLS workbook or has a password. Ask the user to save it as plain XLSX or CSV.")
    try:
        return content.decode(encoding or json.detect_encoding(content)).removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        advice = f"Excel in Western Europe and the Americas saves {option('encoding', 'cp1252')}."
        raise unreadable(f"Line {line} is not {error.encoding} text. Name the file's encoding. {advice}") from None
    except LookupError, ValueError:
        raise unreadable(f"The encoding is unknown. Use a name such as {option('encoding', 'cp1252')}.") from None


def csv_lines(text: str, delimiter: str) -> Iterator[Line]:
    """Yield the lines that have a value. Raises Rejected."""
    reader = csv.reader(io.StringIO(text, newline=None), delimiter=delimiter, skipinitialspace=True, strict=True)
    number = 1
    try:
        for cells in reader:
            if any(map(str.strip, cells)):
                yield Line(number, cells)
            number = reader.line_num + 1
    except csv.Error as error:
        advice = "Check its quotes, or ask the user to save the file again."
        raise unreadable(f"Line {number} is not valid CSV: {error}. {advice}") from None
