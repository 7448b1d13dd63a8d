"""Judges columns by a bounded sample of their values. Each value is dropped as soon as its column is judged."""

# ruff: noqa: S608 (names are quoted)

from __future__ import annotations

import re
from abc import abstractmethod
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any, ClassVar, Final

from adapters._database.parts import Part
from adapters._database.privacy.column_types import TableName, types_by_table
from adapters._database.privacy.column_values import judge_column
from adapters._database.privacy.secret_names import can_hold_text, looks_secret
from adapters._database.privacy.settings_tables import name_columns
from adapters._database.settings import Settings, quoted
from adapters._database.setup.copies import ColumnName
from remit import Judgment, Secrecy

QUERY_TIMEOUT_S: Final = 5
VALUE_CHARS_MAX: Final = 4000
_VALUES_MAX: Final = 100
_COLUMN_CHARS_MAX: Final = 40_000
_BATCH_COLUMNS_MAX: Final = 50
_FAILURES_MAX: Final = 20
_KEY_BYTES_MAX: Final = 64
_CUT_CHARACTER_BYTES_MAX: Final = 3
_OPAQUE_TYPE: Final = re.compile(
    r"(geo(metry|graphy|mcollection)|(multi)?(point|polygon|linestring)|(half|sparse|ts)?vec|inet|cidr|macaddr|money"
    r"|oid|bit|year|set)\w*\b"
)
Rows = Sequence[Sequence[Any]]


@dataclass(frozen=True)
class _Column:
    """`order` is its table's primary key, if that is one readable column."""

    name: ColumnName
    type: str
    is_key: bool
    is_setting: bool
    order: str


class SampleSql(Part):
    """How a database lists its columns and returns their values.

    Attributes:
        columns: Lists the columns of stored tables, each as schema, table, column, type and `primary`, `foreign` or
            nothing. It omits views and foreign tables, which could run any code.
        rows_max: How many rows are searched for values, of which a column such as a reset code has few.
    """

    module = "setup.sampling"
    columns: ClassVar[str]
    rows_max: ClassVar[int] = 10_000
    quoted = staticmethod(quoted)

    @abstractmethod
    def cut(self, column: str, type_name: str) -> str:
        """Return an expression for the start of a quoted column's value."""

    @abstractmethod
    def encoded(self, value: str) -> str:
        """Return an expression that makes the result of `cut` fit into a union with other columns."""

    def decoded(self, value: Any) -> bytes:
        """Reverse `encoded`."""
        return bytes.fromhex(value)


class Sampling:
    """Samples the columns about which nothing is decided. It does no I/O: run each query, and record its rows.

    Attributes:
        judgments: Those of the columns that are not ordinary.
        skipped: The tables that could not be read. Their columns are judged by name alone.
    """

    def __init__(self, settings: Settings, listed: Rows) -> None:
        """`listed` is the result of `SampleSql.columns`."""
        self.judgments: dict[ColumnName, Judgment] = {}
        self.skipped: set[TableName] = set()
        self._settings = settings
        self._sql = SampleSql.of(settings.kind)()
        self._failures = 0
        columns = _undecided(settings, listed)
        starts = range(0, len(columns), _BATCH_COLUMNS_MAX)
        self._batches = deque(columns[start : start + _BATCH_COLUMNS_MAX] for start in starts)

    def next_query(self) -> str | None:
        """Return one query for many columns, or None when all are judged."""
        while self._batches and self._failures >= _FAILURES_MAX:
            self._skip(self._batches.popleft())
        if not self._batches:
            return None
        return " UNION ALL ".join(self._select(number, column) for number, column in enumerate(self._batches[0]))

    def record(self, rows: Rows | None) -> None:
        """Take the result of the last query. After None, for a failure, each of its tables is tried alone."""
        batch = self._batches.popleft()
        if rows is not None:
            values = defaultdict(list)
            for number, value in rows:
                values[int(number)].append(self._sql.decoded(value))
            for number, column in enumerate(batch):
                self._judge(column, _texts(values[number]))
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

    def _select(self, number: int, column: _Column) -> str:
        """The newest rows come first, because a column that a migration added is empty in the oldest."""
        sql = self._sql
        value = sql.cut(f"t.{sql.quoted(column.name[2])}", column.type)
        order = f" ORDER BY t.{sql.quoted(column.order)} DESC" if column.order else ""
        rows = f"SELECT {value} AS v FROM {sql.quoted(*column.name[:2])} t{order} LIMIT {sql.rows_max}"
        values = f"SELECT v FROM ({rows}) searched WHERE length(v) > 0 LIMIT {_VALUES_MAX}"
        return f"SELECT {number}, {sql.encoded('v')} FROM ({values}) sampled"

    def _skip(self, batch: Sequence[_Column]) -> None:
        for column in batch:
            self.skipped.add(column.name[:2])
            self._judge(column, [])

    def _judge(self, column: _Column, values: Sequence[str]) -> None:
        judgment = judge_column(self._settings, column.name, values, is_key=column.is_key, is_setting=column.is_setting)
        if judgment.secrecy is not Secrecy.ORDINARY:
            self.judgments[column.name] = judgment


def _undecided(settings: Settings, listed: Rows) -> list[_Column]:
    """A column that is left out by its name, or that the operator decided about, is never read."""
    types = types_by_table(row[:4] for row in listed)
    primary = [(schema, table, column) for schema, table, column, _, key in listed if key == "primary"]
    sizes = Counter(name[:2] for name in primary)
    orders = {name[:2]: name[2] for name in primary if sizes[name[:2]] == 1 and not settings.hides(*name)}
    setting_values = {
        table: name_columns([name for name in each if can_hold_text(each[name])]) for table, each in types.items()
    }
    included = set(settings.include)
    columns = []
    for schema, table, column, type_name, key in sorted(map(tuple, listed)):
        name = (schema, table, column)
        if not can_hold_text(type_name) or _OPAQUE_TYPE.match(type_name.lower()):
            continue
        if ".".join(name) in included or looks_secret(column, table, types[name[:2]]) or settings.hides(*name):
            continue
        columns.append(
            _Column(name, type_name, bool(key), column in setting_values[name[:2]], orders.get(name[:2], ""))
        )
    return columns


def _texts(values: Sequence[bytes]) -> list[str]:
    """Return a bounded amount of text. Binary data counts only if it is as short as a key, and then as hexadecimal."""
    texts = []
    room = _COLUMN_CHARS_MAX
    for value in values:
        text = value.decode(errors="ignore")
        is_cut = len(value) >= VALUE_CHARS_MAX
        if "\0" in text or len(value) - len(text.encode()) > _CUT_CHARACTER_BYTES_MAX * is_cut:
            text = value.hex() if len(value) <= _KEY_BYTES_MAX else ""
        if text and room > 0:
            texts.append(text)
            room -= len(text)
    return texts
