"""The advice for statements that neither tool runs, because they change no rows that Remit could show or restore."""

from __future__ import annotations

from typing import Final

GIVE_SQL_TO_PERSON: Final = "Give the SQL to a person who can run it."
"""A status recognizes these words, and does not tell the agent to correct its call."""
_SCHEMA_CHANGES: Final = ("create", "alter", "drop", "rename", "comment", "grant", "revoke", "reassign", "security")
_MAINTENANCE: Final = (
    *("vacuum", "analyze", "analyse", "reindex", "cluster", "refresh", "checkpoint"),
    *("optimize", "repair", "flush", "kill", "purge", "install", "uninstall"),
)
ADMINISTRATION: Final = {
    **dict.fromkeys(
        _SCHEMA_CHANGES,
        f"Remit does not change schemas or privileges. {GIVE_SQL_TO_PERSON} It may belong in the application's "
        "migration tool.",
    ),
    **dict.fromkeys(_MAINTENANCE, f"Remit does not run maintenance statements. {GIVE_SQL_TO_PERSON}"),
}
"""By a statement's first word."""


def about_effects(function: str) -> str:
    """Return the advice for a SELECT that is meant to change something, such as a sequence or a session."""
    return f"Remit does not call a function such as {function} for its effects. {GIVE_SQL_TO_PERSON}"
