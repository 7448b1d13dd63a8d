"""How the journal names people and their agents."""

from typing import Final

PERSON: Final = "operator:"
"""Prefix of an operator's name, as in `operator:ann`."""
RULE: Final = "rule:"
"""Precedes the name of an approval rule where it stands in for a person."""
BOT_INFIX: Final = ".bot."
"""Occurs in the name of a bot, between its owner's name and its own."""


def person_in_name(agent: str) -> str:
    """Return `ann` for the agent `ann.writer`, or "" for a name without a dot. Pass the name without `agent:`."""
    return agent.rpartition(".")[0]
