"""Tells what an agent's earlier read of the reference filesystem server has shown of one file."""

import posixpath
import unicodedata
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from adapters.upstream.responses import CallResponse, parse_json
from execution.core.calls.refusals import MASKS
from execution.core.stale_reads.replacements import AgentRead
from server.intents.declared.objects.filesystem import WHOLE_FILE_READS, files_in_read
from server.intents.declared.previews.earlier_reads import responses_of

_LISTINGS: Final = ("list_directory", "list_directory_with_sizes")
_TREE: Final = "directory_tree"
_INFO: Final = "get_file_info"
FOLDER_READS: Final = (*_LISTINGS, _TREE)
FILE_READS: Final = (*WHOLE_FILE_READS, *FOLDER_READS, _INFO)
_ABSENT: Final = CallResponse(text="ENOENT: no such file or directory", body=None, is_error=True)


def responses_for_file(tool: str, read: AgentRead, path: str, present: Any) -> list[CallResponse]:
    """Return what reading the whole file may have given at the time of the read, or nothing if that is unknown."""
    path = normal_path(path)
    if tool not in WHOLE_FILE_READS:
        return [_ABSENT] if _shows_absence(tool, read, path) else []
    if posixpath.basename(path) not in unicodedata.normalize("NFC", str(read.arguments)):
        return []
    response = _response_of(read)
    if read.arguments.get("head") or read.arguments.get("tail"):
        is_same_file = normal_path(str(read.arguments.get("path"))) == path
        return _whole_of_lines(read.arguments, response, present) if is_same_file else []
    return [each for name, each in files_in_read(read.arguments, response).items() if normal_path(name) == path]


def lines_of_file(read: AgentRead, path: str) -> str | None:
    """Return the first or last lines of the file, if the read asked for those."""
    is_partial = read.arguments.get("head") or read.arguments.get("tail")
    if not is_partial or normal_path(str(read.arguments.get("path"))) != normal_path(path):
        return None
    response = responses_of(read.result)[0]
    return None if response.is_error else response.text


def _response_of(read: AgentRead) -> CallResponse:
    """Once a result is erased, nothing restores the text of an error. It most likely said that the file was missing."""
    response = responses_of(read.result)[0]
    return _ABSENT if response.is_error and read.has_placeholders else response


def _whole_of_lines(arguments: Mapping[str, Any], response: CallResponse, present: Any) -> list[CallResponse]:
    """Fewer lines than were asked for are all. `head` drops the last line feed, and `tail` turns CRLF into LF."""
    if response.is_error:
        return [response]
    text = response.text
    asked = arguments.get("head") or arguments.get("tail")
    # A mask may stand for several lines.
    if not isinstance(asked, int | float) or text.count("\n") + 1 >= asked or any(each in text for each in MASKS):
        return []
    if arguments.get("head"):
        texts = [f"{text}\n", text]
    elif isinstance(present, str) and present.replace("\r\n", "\n") == text:
        texts = [present]
    else:
        texts = [text, text.replace("\n", "\r\n")]
    return [replace(response, text=each) for each in texts]


def _shows_absence(tool: str, read: AgentRead, path: str) -> bool:
    """Only a listing of the file's own folder counts. The agent may since have moved a folder that was missing."""
    asked = normal_path(str(read.arguments.get("path")))
    folder = posixpath.dirname(path) or "."
    if tool == _INFO:
        return asked == path and _response_of(read).text.startswith("ENOENT:")
    prefix = "" if asked == "." and not posixpath.isabs(folder) else asked.rstrip("/") + "/"
    is_above = tool == _TREE and folder != asked and folder.startswith(prefix)
    if asked != folder and not is_above:
        return False
    response = responses_of(read.result)[0]
    if response.is_error or any(each in response.text for each in MASKS):
        return False
    name = folded(posixpath.basename(path))
    if tool in _LISTINGS:
        text = folded(response.text) + "\n"
        return f"] {name}\n" not in text and f"] {name} " not in text
    if read.arguments.get("excludePatterns"):
        return False
    entries = parse_json(response.text)
    for step in folder.removeprefix(prefix).split("/") if is_above else ():
        entries = _by_name(entries).get(folded(step), {}).get("children")
    return isinstance(entries, list) and name not in _by_name(entries)


def _by_name(entries: Any) -> dict[str, Any]:
    listed = entries if isinstance(entries, list) else ()
    return {folded(str(each.get("name"))): each for each in listed if isinstance(each, dict)}


def folded(name: str) -> str:
    """Some file systems ignore case."""
    return unicodedata.normalize("NFC", name).casefold()


def normal_path(path: str) -> str:
    """Return the path without redundant segments, and with composed letters."""
    return unicodedata.normalize("NFC", posixpath.normpath(path))
