"""The setting with which a client stops asking before it calls Remit's tools, since Remit asks by itself."""

from __future__ import annotations

from functools import partial

from server._clients.config import McpHost
from server._clients.edits import AddedSetting, is_present
from server._clients.servers import ClientEntry, ClientFile
from server.exits import CommandFailed
from server.wrapping._client_settings import claude_code, opencode
from server.wrapping._client_settings.model import ANY_REMIT_TOOL, Search, identifier


def missing_allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting | None:
    """Return the setting for Remit's entry in that file, or None if it needs none. Raises CommandFailed."""
    setting = _allowance(file, remit)
    return None if setting is None or is_present(ClientFile(setting.file, file.client), setting) else setting


def _allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting | None:
    setting = partial(AddedSetting, client=file.client, purpose="allow")
    match file.client:
        case McpHost.CLAUDE_CODE:
            project = remit.project or file.project
            path = project / ".claude/settings.local.json" if project else claude_code.user_folder() / "settings.json"
            rule = f"mcp__{identifier(remit.name)}"
            return setting(file=path, keys=("permissions", "allow"), value=rule, is_item=True)
        case McpHost.CODEX:
            keys = (*remit.table, remit.name, "default_tools_approval_mode")
            return setting(file=file.path, keys=keys, value="approve")
        case McpHost.GEMINI:
            return setting(file=file.path, keys=(*remit.table, remit.name, "trust"), value=True)
        case McpHost.OPENCODE:
            search = Search(file, remit)
            opencode.find_restrictions(search)
            if search.found.limit_of(ANY_REMIT_TOOL) is None:  # it asks only where a rule says so
                return None
            return setting(file=file.path, keys=("permission", f"{identifier(remit.name)}_*"), value="allow")
        case _:
            problem = f"{file.client} keeps its permissions outside the files that Remit reads."
            raise CommandFailed("client_entry_unusable", problem, "Allow Remit's tools when the client first asks.")
