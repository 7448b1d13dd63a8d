"""Chooses the columns that their values decide, builds the queries for bounded samples, and judges the results."""

# ruff: noqa: S608 (names are quoted)

import re
from abc import abstractmethod
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Any, ClassVar, Final

from adapters.database.parts import Part
from adapters.database.privacy.column_types import TableName, Types, types_by_table
from adapters.database.privacy.column_values import SampledColumn, judge_column
from adapters.database.privacy.secret_names import can_hold_text, looks_secret
from adapters.database.privacy.settings_tables import are_setting_names, name_columns, possible_settings
from adapters.database.settings import Settings, quoted
from remit import Judgment

VALUE_CHARS_MAX: Final = 4000
_VALUES_MAX: Final = 100
_COLUMN_CHARS_MAX: Final = 40_000
_BATCH_COLUMNS_MAX: Final = 50
_KEY_BYTES_MAX: Final = 64
_CUT_CHARACTER_BYTES_MAX: Final = 3
_OPAQUE_TYPE: Final = re.compile(
    r"(geo(metry|graphy|mcollection)|(multi)?(point|polygon|linestring)|(half|sparse|ts)?vec|inet|cidr|macaddr|money"
    r"|oid|bit|year|set)\w*\b"
)
_PICKLE: Final = re.compile(rb"\x80[\x02-\x05].*\.", re.S)
_UNION_COLUMNS_MAX: Final = 200
Rows = Sequence[Sequence[Any]]


class SampleSql(Part):
    """How a database lists its columns and returns their values.

    Attributes:
        columns: Lists the columns of stored tables, each as schema, table, column, type and `primary`, `foreign` or
            nothing. It omits views and foreign tables, which could run any code.
        rows_max: How many rows are searched for values, of which a column such as a reset code has few.
    """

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

    def value(self, column: SampledColumn) -> str:
        """Return the start of a column's value in a query of `newest`."""
        return self.cut(f"t.{self.quoted(column.name[2])}", column.type)

    def newest(self, items: str, column: SampledColumn, rows_max: int) -> str:
        """Select from the newest rows of a column's table, because what a migration added is empty in the oldest."""
        order = f" ORDER BY t.{self.quoted(column.order)} DESC" if column.order else ""
        return f"SELECT {items} FROM {self.quoted(*column.name[:2])} t{order} LIMIT {rows_max}"

    def query(self, columns: Sequence[SampledColumn]) -> str:
        """Return one query for the samples of many columns. Its limit overrides one that a read has set."""
        selects = []
        for number, column in enumerate(columns):
            rows = self.newest(f"{self.value(column)} AS v", column, self.rows_max)
            values = f"SELECT v FROM ({rows}) searched WHERE length(v) > 0 LIMIT {_VALUES_MAX}"
            selects.append(f"SELECT {number}, {self.encoded('v')} FROM ({values}) sampled")
        return f"{' UNION ALL '.join(selects)} LIMIT {_VALUES_MAX * len(columns)}"

    def samples(self, columns: Sequence[SampledColumn], rows: Rows) -> dict[SampledColumn, list[str]]:
        """Return each column's values from the result of `query`."""
        values = defaultdict(list)
        for number, value in rows:
            values[int(number)].append(self.decoded(value))
        return {column: _texts(column, values[number]) for number, column in enumerate(columns)}


def batches(columns: Sequence[SampledColumn]) -> list[list[SampledColumn]]:
    """Divide columns among queries. Those of a table stay together, unless they are too many for one union."""
    found: list[list[SampledColumn]] = []
    for _, group in groupby(columns, lambda column: column.name[:2]):
        table = list(group)
        if found and len(found[-1]) + len(table) <= _BATCH_COLUMNS_MAX:
            found[-1] += table
        else:
            found += (table[start : start + _UNION_COLUMNS_MAX] for start in range(0, len(table), _UNION_COLUMNS_MAX))
    return found


def judge_samples(
    settings: Settings, samples: Mapping[SampledColumn, Sequence[str]], recognized: dict[TableName, dict[str, str]]
) -> dict[SampledColumn, Judgment]:
    """Judge each column. `recognized` gains the name columns of the settings tables that their keys reveal."""
    for column, values in samples.items():
        if column.named_values and are_setting_names(column.name[1], column.named_values, values):
            recognized.setdefault(column.name[:2], dict.fromkeys(column.named_values, column.name[2]))
    judgments = {}
    for column, values in samples.items():
        is_setting = column.is_setting or column.name[2] in recognized.get(column.name[:2], ())
        judgments[column] = judge_column(settings, column, values, is_setting=is_setting)
    return judgments


def undecided_columns(settings: Settings, listed: Rows, *, is_complete: bool = True) -> list[SampledColumn]:
    """A column that is left out by its name, or that the operator decided about, is never read.

    Unless the list `is_complete`, a column is not excused for its neighbours. Screening knows the missing ones too, and
    may come to another conclusion.
    """
    types = types_by_table(row[:4] for row in listed)
    primary = [(schema, table, column) for schema, table, column, _, key in listed if key == "primary"]
    sizes = Counter(name[:2] for name in primary)
    orders = {name[:2]: name[2] for name in primary if sizes[name[:2]] == 1 and not settings.hides(*name)}
    texts = {table: [name for name in each if can_hold_text(each[name])] for table, each in types.items()}
    setting_values = {table: name_columns(each) for table, each in texts.items()}
    included = set(map(str.lower, settings.include))
    neighbours = _all_columns(settings, types)
    columns = []
    for schema, table, column, type_name, key in sorted(map(tuple, listed)):
        name = (schema, table, column)
        if not can_hold_text(type_name) or _OPAQUE_TYPE.match(type_name.lower()):
            continue
        known_types = types[name[:2]] if is_complete else {column: type_name}
        if ".".join(name).lower() in included or looks_secret(column, table, known_types) or settings.hides(*name):
            continue
        columns.append(
            SampledColumn(
                name,
                type_name,
                is_key=bool(key),
                is_setting=column in setting_values[name[:2]],
                order=orders.get(name[:2], ""),
                named_values=possible_settings(table, column, texts[name[:2]], is_primary=key == "primary"),
                neighbours=neighbours[name[:2]],
            )
        )
    return columns


def _all_columns(settings: Settings, types: Types) -> dict[TableName, tuple[str, ...]]:
    """The reader's catalog lacks the left-out columns, but it must reach the same verdicts as setup."""
    left_out = defaultdict(set)
    for entry in (*settings.leave_out, *settings.mask):
        table_name, _, column = entry.rpartition(".")
        left_out[table_name].add(column)
    return {table: tuple(sorted({*columns, *left_out[".".join(table)]})) for table, columns in types.items()}


def _texts(column: SampledColumn, values: Sequence[bytes]) -> list[str]:
    """Return a bounded amount of text. Binary data counts, as hexadecimal, if its size or its column suits a key."""
    texts = []
    room = _COLUMN_CHARS_MAX
    for value in values:
        text = value.decode(errors="ignore")
        is_cut = len(value) >= VALUE_CHARS_MAX
        if "\0" in text or len(value) - len(text.encode()) > _CUT_CHARACTER_BYTES_MAX * is_cut:
            may_be_key = len(value) <= _KEY_BYTES_MAX or column.is_suspect
            text = value[:_KEY_BYTES_MAX].hex() if may_be_key and not _PICKLE.fullmatch(value) else ""
        if text and room > 0:
            texts.append(text)
            room -= len(text)
    return texts
