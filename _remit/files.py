"""The bounded reader for files that people supply: configuration, secrets, tokens, keys, JSON and content.

Text is UTF-8, UTF-16 or UTF-32, and may use any line ending. Errors name the file, the
position and the cause. They never quote the content, which may be a secret.
"""

import json
import os
import re
from contextlib import suppress
from io import UnsupportedOperation
from pathlib import Path
from typing import Any, BinaryIO, Final

_CHUNK_BYTES: Final = 65_536
_SYNTAX_FIXES: Final = {
    "```": "Remove the Markdown code fence.",
    r"//|/\*|#": "Remove the comment.",
    r"[\u00a0\u200b\u202f\u3000\ufeff]": "Replace the invisible character at that position with a normal space.",
    r"[\u2018\u2019\u201c-\u201e]": "Replace the curly quotes with straight double quotes.",
}
_SAVE_AS_UTF8: Final = "Save the file as plain UTF-8 text."


class FileError(Exception):
    """A file's content cannot be used. `problem` completes a sentence that starts with the file's name."""

    def __init__(self, name: str | Path, problem: str, fix: str) -> None:
        super().__init__(f"{name} {problem}")
        self.problem = problem
        self.fix = fix


class FileTooLarge(FileError):
    """A file exceeds the size limit for its purpose."""

    def __init__(self, name: str | Path, bytes_max: int) -> None:
        problem = f"is larger than the limit of {bytes_max:,} bytes"
        super().__init__(name, problem, "Check that it is the right file, or make it smaller.")


def read_stream(file: BinaryIO, name: str | Path, *, bytes_max: int) -> bytes:
    """Read an open file. Raise FileTooLarge without reading if its size is known, or else on passing the limit."""
    with suppress(UnsupportedOperation):
        if os.fstat(file.fileno()).st_size > bytes_max:
            raise FileTooLarge(name, bytes_max)
    content = bytearray()
    while chunk := file.read(_CHUNK_BYTES):
        content += chunk
        if len(content) > bytes_max:
            raise FileTooLarge(name, bytes_max)
    return bytes(content)


def read_bytes(path: Path, *, bytes_max: int) -> bytes:
    """Read a file or pipe unchanged. Raises FileTooLarge or OSError."""
    with path.open("rb") as file:
        return read_stream(file, path, bytes_max=bytes_max)


def read_text(path: Path, *, bytes_max: int, allow_blank: bool = False) -> str:
    """Read a text file as editors save it, and return it with LF line endings and no byte order mark.

    Raises:
        FileError: The file is larger than `bytes_max`, is not text, or is blank without `allow_blank`.
        OSError: The file cannot be read.
    """
    raw = read_bytes(path, bytes_max=bytes_max)
    if allow_blank and not raw.strip():
        return ""
    return decode(raw, path)


def decode(raw: bytes, name: str | Path) -> str:
    """Return the text with LF line endings and no byte order mark. Raise FileError if it is blank or not text."""
    try:
        text = _normalize_newlines(raw.decode(json.detect_encoding(raw)))
    except UnicodeDecodeError as error:
        where = _position_after(_normalize_newlines(error.object[: error.start].decode(error.encoding)))
        raise FileError(name, f"is not {error.encoding.upper()} text: invalid byte at {where}", _SAVE_AS_UTF8) from None
    if "\0" in text:
        where = _position_after(text.partition("\0")[0])
        raise FileError(name, f"is not UTF-8 text: NUL byte at {where}", _SAVE_AS_UTF8)
    if not text.strip():
        raise FileError(name, "is empty", "Check that it is the right file and that it was saved.")
    return text


def single_value(text: str, name: str | Path, *, ascii_only: bool = False) -> str:
    """Return the one secret or token in a file, without surrounding whitespace. Raises FileError."""
    value = text.strip()
    if found := re.search(r"[^ -~]" if ascii_only else r"[\x00-\x08\n-\x1f\x7f\u200b\u2060\ufeff]", value):
        cause = "a line break" if found.group() == "\n" else "an invisible or unsupported character"
        where = _position_after(text[: text.index(value) + found.start()])
        raise FileError(name, f"has {cause} inside its value at {where}", "Save only the value, on a single line.")
    return value


def parse_json(text: str, name: str | Path) -> Any:
    """Parse a JSON document. Raises FileError."""
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        before, cause = text[: error.pos], error.msg.removesuffix(" at").removesuffix(" starting")
        if before.rstrip().endswith(",") and text.startswith(("}", "]"), error.pos):
            before, cause = before.rstrip()[:-1], "trailing comma"
        raise FileError(
            name,
            f"is not valid JSON at {_position_after(before)}: {cause}",
            syntax_fix(text, error.lineno, error.colno),
        ) from None
    except RecursionError, ValueError:
        problem = "is nested too deeply or contains a number that is too long"
        raise FileError(name, problem, "Check that it is the right file.") from None


def syntax_fix(text: str, line: int, column: int) -> str:
    """Suggest a fix for a syntax error, recognizing what copying from a chat or a web page leaves behind."""
    rest = text.split("\n")[line - 1][column - 1 :]
    return next((fix for pattern, fix in _SYNTAX_FIXES.items() if re.match(pattern, rest)), "Correct that line.")


def _normalize_newlines(text: str) -> str:
    return text.lstrip("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


def _position_after(before: str) -> str:
    line, column = before.count("\n") + 1, len(before) - before.rfind("\n")
    return f"line {line}, column {column}"
