"""Collects the queries of the search for secrets, so that those which are ready travel in one request.

The search is repeated with the results so far, until it asks for nothing new. An optional query may fail without ending
it.
"""

from collections.abc import Sequence

from adapters.database.connection.session import Row, Session
from remit import ErrorCode, Unavailable


class QueryRounds:
    """The results of one search. The search runs again after each round, until it asks for nothing new."""

    def __init__(self, session: Session, reset: Sequence[str]) -> None:
        """`reset` releases the locks of the queries, and makes the transaction usable after a failure."""
        self._session = session
        self._reset = reset
        self._results: dict[str, list[Row] | None] = {}
        self._wanted: list[str] = []
        self._required: set[str] = set()
        self._unrelated: set[str] = set()

    def rows(self, query: str, *, is_required: bool = False, is_unrelated: bool = False) -> list[Row] | None:
        """Return None if the query has failed, or waits for the next round.

        Args:
            query: Remit's own query.
            is_required: Any failure ends the search. Otherwise a refusal does not, because the agent's statement will
                get the database's error if it uses that table.
            is_unrelated: The statement may not need the table, so not even a lock on it ends the search.
        """
        if query not in self._results and query not in self._wanted:
            self._wanted.append(query)
            if is_required:
                self._required.add(query)
            if is_unrelated:
                self._unrelated.add(query)
        return self._results.get(query)

    def has_failed(self, query: str) -> bool:
        """Return whether the query has run without a result."""
        return query in self._results and self._results[query] is None

    async def fetch(self) -> bool:
        """Run the waiting queries up to the first failure. Return False if there were none."""
        queries = self._wanted
        self._wanted = []
        if not queries:
            return False
        results, error = await self._session.run_until_error(queries)
        self._results.update(zip(queries, (result.rows for result in results), strict=False))
        if error:
            failed = queries[len(results)]
            is_temporary = isinstance(error, Unavailable) or error.code == ErrorCode.TIMEOUT
            if failed in self._required or (is_temporary and failed not in self._unrelated):
                raise error
            self._results[failed] = None
        await self._session.defer(*self._reset)
        return True
