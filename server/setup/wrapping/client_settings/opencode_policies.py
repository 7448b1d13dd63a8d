"""The policies of opencode 2, which deny servers and tools whatever its permissions say.

The last statement that matches wins. Unlike other settings, those of the administrator and the user come last.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from server.setup.clients.profiles import SERVER
from server.setup.wrapping.client_settings.model import (
    ANY_REMIT_TOOL,
    Limit,
    Search,
    Settings,
    Tool,
    identifier,
    matches_wildcard,
)

_TOOL: Final = "tool.use"
_SERVER: Final = "mcp.use"
_INTEGRATION: Final = "integration.use"
_SERVER_PREFIX: Final = "mcp:"


class _Statement(NamedTuple):
    action: str
    resource: str
    is_denial: bool
    source: str


def add_policies(search: Search, layers: Sequence[Settings], overriding: Sequence[Settings]) -> None:
    """Record what the policies deny. Only the `overriding` files, the strongest last, can lift another's denial."""
    last = [statement for layer in overriding for statement in _statements(layer)]
    name = search.entry.name
    for layer in layers:
        statements = [*_statements(layer), *last]
        search.found.add_policy(partial(_tool_limit, statements, name))
        if source := _denied_by(statements, _SERVER, name):
            search.note_disabled(search.here, source)
        if source := _denied_by(statements, _INTEGRATION, _SERVER_PREFIX + name):
            search.found.add_obstacle(f"A policy in {source} blocks this server in opencode before 2.2.3.")
        if source := _denied_by(statements, _SERVER, SERVER):
            search.note_remit_blocked(source)
        if limit := _tool_limit(statements, SERVER, ANY_REMIT_TOOL):
            search.note_remit_blocked(limit.source)


def _statements(layer: Settings) -> Iterator[_Statement]:
    """Read the present spelling, and those of earlier releases."""
    for written in (*layer.tables("experimental", "policies"), *layer.tables("policies")):
        action = str(written.get("action"))
        resource = str(written.get("resource"))
        if action == "permission":
            action = _TOOL
        elif action == _INTEGRATION and resource.startswith(_SERVER_PREFIX):
            action = _SERVER
            resource = resource.removeprefix(_SERVER_PREFIX)
        yield _Statement(action, resource, written.get("effect") != "allow", str(layer.source))


def _denied_by(statements: Sequence[_Statement], action: str, resource: str) -> str | None:
    """Return the file of the statement that denies the action, if one does."""
    for statement in reversed(statements):
        if statement.action == action and matches_wildcard(statement.resource, resource):
            return statement.source if statement.is_denial else None
    return None


def _tool_limit(statements: Sequence[_Statement], server: str, tool: Tool) -> Limit | None:
    source = _denied_by(statements, _TOOL, f"{identifier(server)}_{identifier(tool.name)}:*")
    return Limit("off", source) if source else None
