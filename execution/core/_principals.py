"""How the journal names people and their agents."""

from typing import Final

PERSON: Final = "operator:"
"""Prefix of an operator's name, as in `operator:ann`."""
