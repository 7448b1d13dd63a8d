"""Decides whose reads count for a write, and for how long.

A session is one process of `remit connect` or of a stdio gateway, which a client starts for each chat. All of an
agent's calls that name no session share the one whose ID is empty.
"""

from typing import Final

from execution.core.command import Command, parse_params

SESSION: Final = "session"
"""The key of the session's ID in a root's parameters."""
INHERITED_MS: Final = 12 * 3_600_000
"""This is shorter than a day, so that last night's report does not stop a bot tonight."""
SESSION_MS: Final = 7 * 86_400_000


def counts_for_ms(session: str | None) -> int:
    """Return how long a read guards the writes of its own session."""
    return SESSION_MS if session else INHERITED_MS


def named_session(root: Command) -> str:
    """Return the session that a proposal named. The calls of a plan name none, and belong to that of the plan."""
    return str(parse_params(root.params).get(SESSION, ""))
