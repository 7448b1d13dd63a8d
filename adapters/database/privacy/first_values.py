"""Judges the columns that a statement reaches, on the statement's own snapshot and before it runs.

Setup cannot judge a column that has no values, and does not record which ones had none. So each process samples a table
when it first uses it. It then watches the columns that have too few values, and samples them again when they change.
"""

# ruff: noqa: S608 (names are quoted)

from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import Final

from adapters.database.connection.session import Row
from adapters.database.privacy.column_values import SampledColumn
from adapters.database.privacy.query_rounds import QueryRounds
from adapters.database.privacy.samples import SampleSql, batches, judge_samples
from adapters.database.settings import Settings
from adapters.database.verdicts import Verdicts
from remit import Secrecy

ENOUGH_VALUES: Final = 20
WATCHED_ROWS_MAX: Final = 1_000
"""It applies unless a column's name suggests a secret."""
_VERDICT_S: Final = 600.0
_Columns = Sequence[SampledColumn]


class FirstValues:
    """Keeps a database's verdicts up to date."""

    def __init__(self, settings: Settings, verdicts: Verdicts) -> None:
        self._settings = settings
        self._verdicts = verdicts
        self._sql = SampleSql.of(settings.kind)()
        self._settled_at: dict[SampledColumn, float] = {}
        self._judged_sizes: dict[SampledColumn, str] = {}

    def _unsettled(self, columns: Iterable[SampledColumn], now: float) -> list[SampledColumn]:
        """Return the columns that had too few values at `now`, or whose verdict had expired."""
        found = []
        for column in columns:
            if now - self._settled_at.get(column, now) > _VERDICT_S:
                del self._settled_at[column]
                del self._judged_sizes[column]
            # A column that this search has settled stays, so that its next round asks for the same query.
            if self._settled_at.get(column, now) >= now:
                found.append(column)
        return found

    def judge(
        self, rounds: QueryRounds, columns: _Columns, now: float, *, is_unrelated: bool = False
    ) -> list[SampledColumn]:
        """Update the verdicts with the results so far. Return the columns that may have values which no sample saw."""
        unseen: list[SampledColumn] = []
        for batch in batches(self._unsettled(columns, now)):
            tables = [list(each) for _, each in groupby(batch, lambda column: column.name[:2])]
            rows = rounds.rows(self._sizes_query(tables), is_unrelated=is_unrelated)
            if rows is None:
                # A sample that is certain to be needed travels with the sizes.
                if new := [each for each in batch if each not in self._judged_sizes]:
                    rounds.rows(self._sql.query(_with_neighbours(new, batch)), is_unrelated=is_unrelated)
                unseen += batch
                continue
            sizes = _sizes(tables, rows)
            changed = _with_neighbours([each for each in batch if self._judged_sizes.get(each) != sizes[each]], batch)
            sample = rounds.rows(self._sql.query(changed), is_unrelated=is_unrelated) if changed else None
            if sample is None:
                unseen += changed
            else:
                self._record(changed, sample, sizes, now)
            for number, count, *_ in rows:
                table = tables[int(number)]
                if int(count) >= self._rows_max(table):
                    unseen += table
        return [each for each in unseen if each.name not in self._verdicts.ordinary]

    def _rows_max(self, table: _Columns) -> int:
        return self._sql.rows_max if any(column.is_suspect for column in table) else WATCHED_ROWS_MAX

    def _sizes_query(self, tables: Sequence[_Columns]) -> str:
        """One pass over a table's newest rows gives their number, and the total length of each column."""
        width = max(map(len, tables))
        selects = []
        for number, table in enumerate(tables):
            lengths = (f"length({self._sql.value(column)}) AS c{index}" for index, column in enumerate(table))
            newest = self._sql.newest(", ".join(lengths), table[0], self._rows_max(table))
            totals = [f"sum(c{index})" if index < len(table) else "0" for index in range(width)]
            selects.append(f"SELECT {number}, count(*), {', '.join(totals)} FROM ({newest}) newest")
        return f"{' UNION ALL '.join(selects)} LIMIT {len(tables)}"

    def _record(self, columns: _Columns, rows: Sequence[Row], sizes: dict[SampledColumn, str], now: float) -> None:
        verdicts = self._verdicts
        samples = self._sql.samples(columns, rows)
        for column, judgment in judge_samples(self._settings, samples, verdicts.name_columns).items():
            values = samples[column]
            is_secret = judgment.secrecy is Secrecy.SECRET
            if is_secret:
                verdicts.secret.add(column.name)
            elif values:  # an older snapshot without values must not lift the verdict of a newer one
                verdicts.secret.discard(column.name)
            verdicts.ordinary.discard(column.name)
            self._judged_sizes[column] = sizes[column]
            # Many copies of one value are a default, which says nothing about the values to come.
            if len(values) >= ENOUGH_VALUES and len(set(values)) > 1:
                self._settled_at[column] = now
                if not is_secret:
                    verdicts.ordinary.add(column.name)


def _sizes(tables: Sequence[_Columns], rows: Sequence[Row]) -> dict[SampledColumn, str]:
    return {
        column: str(size)
        for number, _, *sizes in rows
        for column, size in zip(tables[int(number)], sizes, strict=False)
    }


def _with_neighbours(columns: _Columns, batch: _Columns) -> list[SampledColumn]:
    """A new key can reveal a settings table, which changes the verdict on its values."""
    tables = {column.name[:2] for column in columns if column.named_values}
    return [column for column in batch if column in columns or column.name[:2] in tables]
