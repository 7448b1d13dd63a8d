"""Refuses a statement that uses a column which looks secret and which setup has not seen.

A migration can add or rename such a column at any time.
"""

from abc import abstractmethod
from typing import Final, NamedTuple

from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.privacy.column_types import Types
from adapters.database.privacy.namesakes import is_unseen_namesake
from adapters.database.privacy.secret_names import is_unreviewed_secret
from remit import ErrorCode, Rejected

RUN_SETUP: Final = "An operator must run `remit wrap` again, and decide whether agents may read it."


class Drift(NamedTuple):
    """How the schema has changed since setup.

    Attributes:
        secrets: The readable columns that look secret.
        missing: The left-out names that no longer exist, where that makes reads fail.
    """

    types: Types
    secrets: list[tuple[str, str, str]]
    missing: list[str]


class SecretColumns(Part):
    """Finds the columns that look secret and that setup has not seen."""

    @abstractmethod
    async def used_by(self, session: Session, sql: str) -> list[str]:
        """Return those that the statement may use, as TABLE.COLUMN, without running it."""

    @abstractmethod
    async def drift(self, session: Session) -> Drift:
        """Compare the schema with the settings, as the reader."""


async def require_screened(session: Session, sql: str) -> None:
    """Raises Rejected, also if the database cannot plan the statement. It runs nothing."""
    refuse_secrets(await SecretColumns.of(session.settings.kind)().used_by(session, sql))


def refuse_secrets(used: list[str]) -> None:
    """Raises Rejected if a statement uses any unreviewed secret."""
    if used:
        raise Rejected(
            ErrorCode.LEFT_OUT,
            f"The statement may use {min(used)}, which looks like a secret and was not reviewed at setup. "
            f"Name the other columns instead of * or a whole row. {RUN_SETUP}",
        )


def unreviewed_secrets(session: Session, types: Types) -> list[tuple[str, str, str]]:
    """Return those of the columns that look secret or hold secrets, and are neither left out nor included."""
    names = ((*table, column) for table in types for column in types[table])
    return [
        name
        for name in names
        if name in session.verdicts.secret
        or ".".join(name) in session.verdicts.unrevoked
        or is_unreviewed_secret(session.settings, name, types[name[:2]])
        or is_unseen_namesake(session.settings, name, types[name[:2]][name[2]])
    ]
