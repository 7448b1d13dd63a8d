"""What the read tool needs from a database."""

from abc import abstractmethod
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.reads.diagnostics import Explain
from adapters.database.reads.results import Result

ONLY_QUERIES: Final = "This tool runs one SELECT, EXPLAIN or SHOW. To change rows, use the propose tool."


class Reader(Part):
    """Runs an agent's SELECT, EXPLAIN or SHOW. The methods raise Rejected or Unavailable.

    With `is_export`, the result of a query is whole, and has the `ValueKind` of each column under `kinds`.
    """

    def __init__(self, database: Database, *, is_export: bool = False) -> None:
        self.is_export = is_export
        self.database = database
        self.settings = database.settings

    def normalized(self, sql: str) -> str:
        """Return the agent's text as the session must get it."""
        return sql

    async def with_texts(self, result: Result) -> Result:
        """Return an export's result with every value as text or None. It is called after the transaction."""
        return result

    @abstractmethod
    def parse_explain(self, sql: str) -> Explain | None:
        """Return None for other statements. Refuse an EXPLAIN that would run a write."""

    @abstractmethod
    async def show(self, sql: str) -> Result:
        """Run a SHOW."""

    @abstractmethod
    async def explain_write(self, explain: Explain) -> Result:
        """Return the plan of a write that uses no left-out column."""

    @abstractmethod
    async def query(self, session: Session, sql: str, explain: Explain | None, *, is_masked: bool = False) -> Result:
        """Run or explain a query. `is_masked` says that it has been given pseudonyms after a first attempt.

        After it has succeeded, the session cannot be used again.
        """
