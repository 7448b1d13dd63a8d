"""Collects the restrictions of an entry from every scope of its client's settings."""

from __future__ import annotations

from typing import Final

from server._clients.config import McpHost
from server._clients.servers import ClientEntry, ClientFile
from server.wrapping._client_settings import claude_code, codex, gemini, opencode
from server.wrapping._client_settings.model import Restrictions, Search

_READERS: Final = {
    McpHost.CLAUDE_CODE: claude_code.find_restrictions,
    McpHost.CODEX: codex.find_restrictions,
    McpHost.GEMINI: gemini.find_restrictions,
    McpHost.OPENCODE: opencode.find_restrictions,
}


def restrictions_of(file: ClientFile, entry: ClientEntry) -> Restrictions:
    """Read the client's settings. For the other clients, only the entry itself is read."""
    if file.client not in _READERS:
        return Restrictions()
    search = Search(file, entry)
    _READERS[file.client](search)
    return search.found
