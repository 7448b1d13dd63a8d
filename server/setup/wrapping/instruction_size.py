"""Warns if a home's servers have more instructions than clients pass on to a model."""

from server.configuration.loader import Config
from server.gateway.texts.server_instructions import SERVERS_CHARS_MAX, servers_left_out
from server.setup.clients.moved_entries import wrapped_systems


def instruction_warnings(config: Config | None, name: str, instructions: str) -> list[str]:
    """Return a warning if this server's instructions, with those of the others, do not all fit."""
    others = wrapped_systems(config) if config else ()
    servers = {other: str(file.get("instructions", "")).strip() for other, file, _ in others}
    servers[name] = instructions.strip()
    left_out = servers_left_out(servers)
    if not (left_out and instructions):
        return []
    return [
        f"Clients have room for about {SERVERS_CHARS_MAX:,} characters of instructions from all servers. A model gets "
        f"those of {', '.join(left_out)} only when it asks for them. To avoid that, shorten `instructions` in the "
        "servers' files."
    ]
