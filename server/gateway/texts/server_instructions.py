"""Joins the instructions of wrapped servers to Remit's own, within what clients pass on to a model.

Claude Code cuts the text at 4,096 characters. Codex at first shows only its first line, and later repeats it with
each tool. Instructions that do not fit are not cut: the model is told to ask for them.
"""

import textwrap
from collections.abc import Collection, Mapping
from typing import Final

SERVERS_CHARS_MAX: Final = 2_660
"""The room for all servers' instructions, with their headings."""
_NAMES_CHARS_MAX: Final = 120
_ASK_FOR_THE_REST: Final = (
    '\n\nFirst call query_command_status with detail="detailed" for other servers\' instructions.'
)
_ONLY_TOOLS: Final = "\n\nServers' resources and prompts are not passed on."
"""A server's instructions may tell the model to list or read them."""


def joined_instructions(own: str, servers: Mapping[str, str]) -> str:
    """Return the whole text. `servers` has each server that the agent may use, with its instructions or none."""
    if not servers:
        return own
    names = textwrap.shorten(", ".join(servers), _NAMES_CHARS_MAX, placeholder=" …")
    late = servers_left_out(servers)
    text = f"Tools of {names}: query_* reads, propose_* writes.\n{own}"
    text += _with_limits(_sections(servers, [name for name in servers if name not in late]))
    return text + _ASK_FOR_THE_REST if late else text


def servers_left_out(servers: Mapping[str, str]) -> list[str]:
    """Return the servers whose instructions do not fit. The shortest ones go first, so that most do."""
    room = SERVERS_CHARS_MAX
    left_out = []
    for size, name in sorted((len(_sections(servers, [name])), name) for name in servers):
        room -= size
        if room < 0:
            left_out.append(name)
    return left_out


def instructions_left_out(servers: Mapping[str, str]) -> str | None:
    """Return the instructions that `joined_instructions` has no room for."""
    return _with_limits(_sections(servers, servers_left_out(servers))).strip() or None


def _with_limits(sections: str) -> str:
    """The note comes first, where it cannot pass for a part of a server's own text."""
    return _ONLY_TOOLS + sections if sections else ""


def _sections(servers: Mapping[str, str], names: Collection[str]) -> str:
    return "".join(f"\n\nInstructions of the server {name}:\n{servers[name]}" for name in names if servers[name])
