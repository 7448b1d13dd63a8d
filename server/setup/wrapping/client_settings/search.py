"""Searches a client's settings for the restrictions of an entry, and for the setting that allows Remit's tools."""

from collections.abc import Mapping
from typing import Final, Protocol

from server.exits import CommandFailed
from server.setup.clients.edits import AddedSetting, is_present
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_settings import claude_code, codex, gemini, opencode
from server.setup.wrapping.client_settings.model import Restrictions, Search


class _SettingsReader(Protocol):
    """The functions of a client's module."""

    def find_restrictions(self, search: Search) -> None:
        """Record what each scope of the settings forbids."""

    def allowance(self, file: ClientFile, remit: ClientEntry) -> AddedSetting | None:
        """Return the setting with which the client stops asking before it calls Remit, which asks by itself."""


_READERS: Final[Mapping[McpHost, _SettingsReader]] = {
    McpHost.CLAUDE_CODE: claude_code,
    McpHost.CODEX: codex,
    McpHost.GEMINI: gemini,
    McpHost.OPENCODE: opencode,
}


def restrictions_of(file: ClientFile, entry: ClientEntry) -> Restrictions:
    """Read the client's settings. For the other clients, only the entry itself is read."""
    if file.client not in _READERS:
        return Restrictions()
    search = Search(file, entry)
    _READERS[file.client].find_restrictions(search)
    return search.found


def missing_allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting | None:
    """Return the setting for Remit's entry in that file, or None if it needs none. Raises CommandFailed."""
    if file.client not in _READERS:
        problem = f"{file.client} keeps its permissions outside the files that Remit reads."
        raise CommandFailed("client_entry_unusable", problem, "Allow Remit's tools when the client first asks.")
    setting = _READERS[file.client].allowance(file, remit)
    return None if setting is None or is_present(ClientFile(setting.file, file.client), setting) else setting
