"""Gives a query the pseudonyms of masked columns.

A masked column is left out, so the database refuses every query that uses it. Such a query runs again with each masked
table replaced by one that has pseudonyms. A reference that escapes the replacement is still refused.
"""

import re
from abc import abstractmethod
from dataclasses import dataclass
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.settings import Settings
from remit import ErrorCode, Rejected

KEY_ROW: Final = "mask key"
"""The row of the marker table whose summary is the masks' key. The reader cannot read that table."""
PREFIX: Final = "masked:"
DIGITS: Final = 20
PSEUDONYM: Final = re.compile(rf"{PREFIX}[0-9a-f]{{{DIGITS}}}")


@dataclass(frozen=True)
class MaskedQuery:
    """The query to run in place of the agent's, and the masked columns of the tables that it names."""

    sql: str
    columns: list[str]


class Masks(Part):
    """How a database gets pseudonyms into a query."""

    @abstractmethod
    async def rewrite(self, session: Session, sql: str) -> MaskedQuery | None:
        """Return the query to run in this session, or None if it names no table with a masked column."""


def refuse_pseudonyms(settings: Settings, sql: str) -> None:
    """Raises Rejected if a write has a pseudonym, which it would store or compare as if it were the value."""
    if settings.mask and PSEUDONYM.search(sql.lower()):
        advice = "Find the rows' keys with the query tool and use those. Ask the user for a value that you must store."
        raise Rejected(ErrorCode.LEFT_OUT, f"A pseudonym is not the real value, so a write cannot use it. {advice}")


async def with_pseudonyms(session: Session, sql: str) -> MaskedQuery | None:
    """Return None if the query names no table with a masked column."""
    if not session.settings.mask:
        return None
    return await Masks.of(session.settings.kind)().rewrite(session, sql)
