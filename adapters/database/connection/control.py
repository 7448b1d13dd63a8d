"""Examines and ends one of Remit's transactions from a second connection of the same login."""

from abc import abstractmethod
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any, ClassVar, Self

from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.settings import Settings


@dataclass(frozen=True)
class Transaction:
    """A transaction on a server. Its database's `Control` finds it by `identity`, which no other one shares."""

    identity: Hashable
    is_writer: bool
    locks_rows: bool


class Control(Part):
    """A new connection, because those in the pool may be silent too. Its methods raise the driver's errors."""

    needs_sweep: ClassVar[bool] = False
    """Whether a transaction can outlast all of the server's own timeouts."""

    @classmethod
    @abstractmethod
    async def connect(cls, settings: Settings, *, is_writer: bool) -> Self:
        """Log in."""

    @abstractmethod
    async def aclose(self) -> None:
        """Close the connection without waiting for the server."""

    @abstractmethod
    async def may_be_working(self, identity: Any) -> bool:
        """Return False if the server is known not to be running a statement of the transaction."""

    @abstractmethod
    async def end(self, identity: Any) -> bool:
        """Tell the server to end the transaction's session. Return True if it had already ended."""

    @staticmethod
    @abstractmethod
    def ending_statement(identity: Any) -> str:
        """Return the SQL with which an administrator can end it."""

    @classmethod
    def ending_advice(cls, identity: Any) -> str:
        """Complete "have the administrator ..."."""
        return f"run `{cls.ending_statement(identity)}`"

    @staticmethod
    async def overdue(session: Session) -> list[Hashable]:
        """Return the login's transactions, of any process, that have waited for their client beyond their limit."""
        return []
