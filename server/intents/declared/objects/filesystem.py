"""What the reference filesystem server reveals about a path besides its text: its bytes, its real name, and links.

The server follows links, expands `~`, resolves relative paths and treats composed and decomposed letters alike. It has
no tool that returns the result, but its error messages name the path that it used.
"""

import base64
import binascii
import hashlib
import posixpath
import re
import unicodedata
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from adapters.upstream.responses import CallResponse
from execution.core.calls.readings import MAYBE_NOT_TEXT, NOT_TEXT, Reading

Probe = Callable[[str, str], Awaitable[CallResponse | None]]
"""Makes the probe of that name for a path. Returns None if there is no such probe, or its response is too large."""
PROBES: Final = ("bytes", "info", "listing")
_NAMED_IN_ERROR: Final = re.compile(r"E(?:NOENT|NOTDIR): [^,]*, scandir '(.*)'", re.DOTALL)
_MISSING_PARENT: Final = re.compile(r"Parent directory does not exist: (.*)", re.DOTALL)
WHOLE_FILE_READS: Final = ("read_text_file", "read_file", "read_multiple_files")
_BETWEEN_FILES: Final = "\n---\n"
_NO_SUCH_FILE: Final = ".remit-probe"


@dataclass(frozen=True)
class FileInspector:
    """Asks the server about paths. Its methods make only reads."""

    probe: Probe

    async def refine(self, path: str, reading: Reading, text: object) -> Reading:
        """Prove that an inexact reading is exact, or else give it a digest that changes with the file."""
        content = await self._bytes(path) if reading.missing == MAYBE_NOT_TEXT else None
        if content is not None:
            if isinstance(text, str) and content == text.encode(errors="surrogatepass"):
                return Reading.of(text, reading.object)
            return replace(reading, digest=hashlib.sha256(content).hexdigest(), missing=NOT_TEXT)
        info = await self.probe("info", path)
        if info is None or info.is_error:
            return reading
        stamp = re.findall(r"(?m)^(?:size|modified|isFile): .*", info.text)
        return replace(reading, digest=Reading.of([reading.digest, *stamp]).digest)

    async def real_name(self, path: str) -> str | None:
        """Return the absolute path without links, or None if the server does not reveal it."""
        return (await self._locate(path))[0]

    async def link_target(self, path: str) -> str | None:
        """Return what the path leads to if its last segment is a link, or None if it is not."""
        parent, name = posixpath.split(posixpath.normpath(path))
        real, listing = await self._locate(path)
        real_parent, siblings = await self._locate(parent or ".")
        if real is None or real_parent is None or name in ("~", ".", ".."):
            return None
        if listing is not None and f"[FILE] {name}" in (siblings or "").split("\n"):
            return real  # a listing does not follow links
        # Releases before 2026.8.31 do not resolve a folder's own name, which on macOS lacks the prefix /private.
        is_in_place = _folded(real).endswith(_folded(posixpath.join(real_parent, name)))
        return None if is_in_place else real

    async def _locate(self, path: str) -> tuple[str | None, str | None]:
        """Return the real name and, for a folder, its listing."""
        listed = await self.probe("listing", path)
        if listed is None:
            return None, None
        if listed.is_error:
            return _name_in_error(listed.text, path), None
        inside = posixpath.join(path, _NO_SUCH_FILE)
        missing = await self.probe("listing", inside)
        real = _name_in_error(missing.text, inside) if missing else None
        return real and posixpath.dirname(real), listed.text

    async def _bytes(self, path: str) -> bytes | None:
        response = await self.probe("bytes", path)
        if response is None or response.is_error or len(response.content) != 1:
            return None
        block = response.content[0]
        try:
            return base64.b64decode(block["data"] if "data" in block else block["resource"]["blob"], validate=True)
        except KeyError, TypeError, binascii.Error:
            return None


def files_in_read(arguments: Mapping[str, Any], response: CallResponse) -> dict[str, CallResponse]:
    """Return, by path, what `read_text_file` would have returned for each whole file of one of `WHOLE_FILE_READS`."""
    paths = arguments.get("paths")
    if not isinstance(paths, list):
        is_whole = not (arguments.get("head") or arguments.get("tail"))
        return {str(arguments.get("path")): response} if is_whole else {}
    text = _BETWEEN_FILES + response.text
    headings = [f"{_BETWEEN_FILES}{path}:" for path in dict.fromkeys(paths)]
    if response.is_error or any(text.count(each) != 1 for each in headings):  # a file can contain a heading
        return {}
    starts = [*map(text.index, headings), len(text)]
    files = {}
    for number, path in enumerate(dict.fromkeys(paths)):
        entry = text[starts[number] + len(headings[number]) : starts[number + 1]]
        is_error = not entry.startswith("\n")
        content = entry.removeprefix(" Error - ") if is_error else entry[1:-1]
        files[path] = CallResponse(text=content, body=None, is_error=is_error)
    return files


def _name_in_error(message: str, path: str) -> str | None:
    if found := _NAMED_IN_ERROR.fullmatch(message):
        return found[1]
    if found := _MISSING_PARENT.fullmatch(message):
        return posixpath.join(found[1], posixpath.basename(path.rstrip("/")))
    return None


def _folded(path: str) -> str:
    return unicodedata.normalize("NFC", path).casefold()
