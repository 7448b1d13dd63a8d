"""Finds the path by which an agent's earlier read has named a file that a write names otherwise."""

import posixpath
from typing import Final

from execution.core.stale_reads.replacements import AgentRead
from server.intents.declared.objects.filesystem import FileInspector
from server.intents.declared.previews.file_reads import FOLDER_READS, folded, normal_path

_UNLIKELY_PATHS_MAX: Final = 8
"""How many other files of the same name, and how many folders, the server is asked about for one write."""


class PathSpellings:
    """Only the server knows its folders and links, so it is asked for the real name behind each spelling."""

    def __init__(self, path: str, inspector: FileInspector) -> None:
        self._path = normal_path(path)
        self._inspector = inspector
        self._real_names: dict[str, str | None] = {}
        self._unlikely: dict[bool, set[str]] = {True: set(), False: set()}

    async def path_in(self, tool: str, read: AgentRead) -> str:
        """Return the file's path as that read has it, or else as the write has it. Raises Unprepared."""
        given = read.arguments.get("paths") or [read.arguments.get("path")]
        paths = [normal_path(each) for each in given if isinstance(each, str)]
        if self._path in paths:
            return self._path
        for path in paths:
            if tool in FOLDER_READS:
                return await self._path_below(path) or self._path
            if await self._is_same_file(path):
                return path
        return self._path

    async def _is_same_file(self, path: str) -> bool:
        """If the server does not tell, a path counts whose segments are the end of the other."""
        if folded(posixpath.basename(path)) != folded(posixpath.basename(self._path)):
            return False
        is_likely = all(map(str.__eq__, _last_segments(path), _last_segments(self._path)))
        if not (is_likely or self._may_ask_about(path, is_folder=False)):
            return False
        theirs = await self._real_name(path)
        ours = await self._real_name(self._path)
        return theirs == ours if theirs and ours else is_likely

    async def _path_below(self, folder: str) -> str | None:
        are_absolute = posixpath.isabs(folder) and posixpath.isabs(self._path)
        if are_absolute or folder == (posixpath.dirname(self._path) or "."):
            return None
        if not self._may_ask_about(folder, is_folder=True):
            return None
        theirs = await self._real_name(folder)
        ours = await self._real_name(self._path)
        if not (theirs and ours and ours.startswith(f"{theirs}/")):
            return None
        return normal_path(folder + ours.removeprefix(theirs))

    def _may_ask_about(self, path: str, *, is_folder: bool) -> bool:
        asked = self._unlikely[is_folder]
        if len(asked) < _UNLIKELY_PATHS_MAX:
            asked.add(path)
        return path in asked

    async def _real_name(self, path: str) -> str | None:
        if path not in self._real_names:
            name = await self._inspector.real_name(path)
            self._real_names[path] = name and normal_path(name)
        return self._real_names[path]


def _last_segments(path: str) -> list[str]:
    return [each for each in reversed(path.split("/")) if each not in ("", "..", "~")]
