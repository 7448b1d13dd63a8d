"""The catalog queries of one preview or write.

No result is kept for a later one, because a migration can come at any time. Only the queries are remembered, so that
similar work can send them all at its start, and need not find them one response after another.
"""

from collections.abc import Hashable
from typing import Final
from weakref import WeakKeyDictionary

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import results_of
from adapters.database.connection.session import Request, Row, Session

_SUBJECTS_MAX: Final = 200
_Query = tuple[str, tuple[Hashable, ...]]
_ASKED: WeakKeyDictionary[Database, dict[Hashable, dict[_Query, None]]] = WeakKeyDictionary()


class CatalogQueries:
    """Runs each query once. A query must read only the catalog, and must not fail if an object is missing."""

    def __init__(self) -> None:
        self._requests: dict[_Query, Request] = {}
        self._asked: dict[_Query, None] = {}

    def read_ahead(self, database: Database, session: Session, subject: Hashable) -> None:
        """Add to the session's next request the queries that the last work on this subject needed."""
        subjects = _ASKED.setdefault(database, {})
        for query in subjects.pop(subject, ()):
            self._requests[query] = Request([query])
            session.send_ahead(self._requests[query])
        subjects[subject] = self._asked
        if len(subjects) > _SUBJECTS_MAX:
            del subjects[next(iter(subjects))]

    async def rows(self, session: Session, sql: str, *parameters: Hashable) -> list[Row]:
        """Return a query's rows."""
        query = (sql, parameters)
        if query not in self._requests or self._requests[query].error:
            self._requests[query] = Request([query])
        (result,) = await results_of(session, self._requests[query])
        self._asked[query] = None
        return result.rows
