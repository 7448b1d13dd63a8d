"""Judges columns by a bounded sample of their values. Each value is dropped as soon as its column is judged."""

from collections import deque
from collections.abc import Callable, Sequence
from itertools import groupby
from typing import Final

from adapters.database.privacy.column_types import TableName
from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.identifiers import kind_by_values
from adapters.database.privacy.samples import Rows, SampleSql, batches, judge_samples, undecided_columns
from adapters.database.settings import Settings
from adapters.database.setup.copies import ColumnName
from remit import Judgment, Secrecy

QUERY_TIMEOUT_S: Final = 5
_FAILURES_MAX: Final = 20


class Sampling:
    """Samples the columns about which nothing is decided. It does no I/O: run each query, and record its rows.

    Attributes:
        judgments: Those of the columns that are not ordinary.
        identifiers: The columns whose values are card numbers or the like, each with its kind.
        skipped: The tables that could not be read. Their columns are judged by name alone.
    """

    def __init__(self, settings: Settings, listed: Rows) -> None:
        """`listed` is the result of `SampleSql.columns`."""
        self.judgments: dict[ColumnName, Judgment] = {}
        self.identifiers: dict[ColumnName, str] = {}
        self.skipped: set[TableName] = set()
        self._settings = settings
        self._sql = SampleSql.of(settings.kind)()
        self._failures = 0
        self._batches = deque(batches(undecided_columns(settings, listed)))

    def next_query(self) -> str | None:
        """Return one query for many columns, or None when all are judged."""
        while self._batches and self._failures >= _FAILURES_MAX:
            self._skip(self._batches.popleft())
        if not self._batches:
            return None
        return self._sql.query(self._batches[0])

    def record(self, rows: Rows | None) -> None:
        """Take the result of the last query. After None, for a failure, each of its tables is tried alone."""
        batch = self._batches.popleft()
        if rows is not None:
            self._judge(batch, rows)
            return
        tables = [list(columns) for _, columns in groupby(batch, lambda column: column.name[:2])]
        if len(tables) > 1:
            self._batches.extendleft(tables)
        else:
            self._failures += 1
            self._skip(batch)

    def run(self, fetch: Callable[[str], Rows | None]) -> Sampling:
        """Run all queries with a function that returns None for one that fails."""
        while query := self.next_query():
            self.record(fetch(query))
        return self

    def reasons(self, secrecy: Secrecy) -> dict[ColumnName, str]:
        """Return the columns that were judged so, each with the reason."""
        return {name: each.reason for name, each in sorted(self.judgments.items()) if each.secrecy is secrecy}

    def _skip(self, batch: Sequence[SampledColumn]) -> None:
        self.skipped.update(column.name[:2] for column in batch)
        self._judge(batch, [])

    def _judge(self, batch: Sequence[SampledColumn], rows: Rows) -> None:
        samples = self._sql.samples(batch, rows)
        for column, judgment in judge_samples(self._settings, samples, {}).items():
            if not (column.is_key or column.is_setting) and (kind := kind_by_values(samples[column])):
                self.identifiers[column.name] = kind
            if judgment.secrecy is not Secrecy.ORDINARY:
                self.judgments[column.name] = judgment
