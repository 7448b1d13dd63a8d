"""Gives people the files that agents have exported."""

import re
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from execution.store.reads import exports
from execution.text.timestamps import format_timestamp
from server.exits import CommandFailed
from server.operations.history.read_log import visible_read
from server.permissions.viewer import Viewer

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_ID_CHARS: Final = 6
"""The end of the read's ID tells the files of one day apart."""


@dataclass(frozen=True, slots=True)
class StoredExport:
    """A file that can be downloaded. `read` is the description that `remit reads` gives."""

    read: dict[str, Any]
    name: str
    summary: exports.ExportSummary
    until_ms: int


async def find_export(at: Installation, read_id: str, viewer: Viewer) -> StoredExport:
    """Raises CommandFailed, which does not tell a read that the person may not see from one that does not exist."""
    read, described = await visible_read(at, read_id, viewer) or (None, {})
    if read is None or read.export_until_ms is None:
        problem = "This export does not exist, or is outside your roles and systems."
        raise CommandFailed("not_found", problem, "`remit reads` lists the IDs of recent reads.")
    summary = await at.store.read(partial(exports.summary_of, command_id=read_id))
    if summary is None or not read.has_export(at.clock.now_ms()):
        raise _gone()
    parts = (read.intent, format_timestamp(read.created_at_ms)[:10], read_id[-_ID_CHARS:])
    name = re.sub(r"[^A-Za-z0-9_-]", "_", "-".join(parts))
    return StoredExport(described, f"{name}.csv", summary, read.export_until_ms)


async def export_content(at: Installation, export: StoredExport) -> bytes:
    """Raises CommandFailed if the file was deleted since it was found."""
    content = await at.store.read(partial(exports.content_of, command_id=export.read["command_id"]))
    if content is None:
        raise _gone()
    return content


def _gone() -> CommandFailed:
    return CommandFailed(
        "export_expired", "This export has expired or was erased.", "Ask the agent to export it again."
    )
