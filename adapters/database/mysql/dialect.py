"""The values and expressions of MySQL and MariaDB."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import json
from collections.abc import Iterable, Sequence
from typing import Any, Final, cast

from adapters.database.connection.session import Session
from adapters.database.mysql.clauses import parse
from adapters.database.mysql.names import literal, quoted
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.values.repeated_hour import with_exact_instants
from adapters.database.mysql.values.types import type_of
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.dialect import CLOCK_WORDS, Dialect, Stored, column_list
from adapters.database.statement.clauses import Statement
from adapters.database.statement.text import Fragment, tokenize
from remit import ErrorCode, Rejected

RANDOM_FUNCTIONS: Final = frozenset(
    {"rand", "random_bytes", "uuid", "uuid_short", "uuid_v4", "uuid_v7", "sys_guid", "sysdate", "encrypt"}
)
"""These have another value at each call, even within one statement."""
_VARYING_FUNCTIONS: Final = RANDOM_FUNCTIONS.union(
    ("now", "curdate", "curtime", "last_insert_id", "user", "session_user", "system_user", "connection_id")
)
_VARYING_WORDS: Final = CLOCK_WORDS.union(
    ("localtime", "localtimestamp", "utc_date", "utc_time", "utc_timestamp", "current_user", "current_role")
)
_TOO_LARGE: Final = b"\xfe"


class MysqlDialect(Dialect):
    """Values are read as bytes, so that no collation makes two different ones equal."""

    kind = "mysql"
    row_numbers = frozenset({"_rowid"})
    system_schemas = ("mysql", "information_schema", "performance_schema", "sys")
    lookup_join = "STRAIGHT_JOIN"  # a scan of the table would wait for the locks of unrelated rows

    def parse(self, sql: str) -> Statement:
        return parse(sql)

    def quoted(self, name: str) -> str:
        return quoted(name)

    def values(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        return _listed(columns, rows, [])

    def numbered(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        return _listed(columns, rows, ["CAST(place AS SIGNED) - 1"])

    def among(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        listed = ", ".join(f"({', '.join(map(self.literal, row, columns))})" for row in rows)
        return f"({column_list([column.name for column in columns])}) IN ({listed})"

    async def exact(
        self, session: Session, sql: str, columns: Sequence[Column], rows: Iterable[Sequence[object]]
    ) -> str:
        return await with_exact_instants(cast("MysqlSession", session), sql, columns, rows)

    def index_hint(self, table: Table, columns: Sequence[str]) -> str:
        return " FORCE INDEX (PRIMARY)" if table.uniques.get("PRIMARY") == tuple(columns) else ""

    def lock(self, alias: str) -> str:
        return " FOR UPDATE"

    def read(self, sql: str, column: Column) -> str:
        # A function whose result exceeds max_allowed_packet returns NULL, which an undo would then write back.
        fallback = f"IF(LENGTH({sql}) >= 0, X'{_TOO_LARGE.hex()}', NULL)"
        return f"COALESCE(CAST({type_of(column).stored_text(sql)} AS BINARY), {fallback})"

    def read_assigned(self, sql: str, column: Column) -> str:
        kind = type_of(column)
        if column.base == "timestamp" and tokenize(sql, self.kind).calls & RANDOM_FUNCTIONS:
            return f"CAST({kind.text(self.assigned(sql, column))} AS BINARY)"
        return f"CAST({kind.assigned_text(f'({sql})')} AS BINARY)"

    def decode(self, value: Any) -> Stored:
        if value is None or isinstance(value, str):
            return value
        if value == _TOO_LARGE:
            problem = "A row holds a value that Remit cannot read within the server's max_allowed_packet."
            raise Rejected(
                ErrorCode.INVALID_VALUE, f"{problem} The operator can raise that to over twice the row's size."
            )
        try:
            return bytes(value).decode()
        except UnicodeDecodeError:
            message = "A row holds text with no exact form in Unicode, so Remit could neither show nor restore it."
            raise Rejected(ErrorCode.INVALID_VALUE, message) from None

    def literal(self, value: Stored, column: Column) -> str:
        return "NULL" if value is None else type_of(column).literal(value)

    def assigned(self, sql: str, column: Column) -> str:
        return type_of(column).assigned(f"({sql})")

    def fitted(self, value: str, column: Column) -> str:
        return type_of(column).fitted(value)

    def show(self, value: str, column: Column) -> str | int | float | bool:
        return type_of(column).show(value)

    def content(self, value: str, column: Column) -> bytes | None:
        if column.is_text or column.base.endswith(("json", "blob", "binary")):
            return type_of(column).to_bytes(value)
        return None

    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        if text.words & _VARYING_WORDS or text.calls & _VARYING_FUNCTIONS:
            return True
        return any(text.at(index) == "unix_timestamp" and text.at(index + 2) == ")" for index in range(len(text)))

    def is_computed_default(self, text: Fragment, column: Column) -> bool:
        return not text.is_constant  # it can refer to other columns


def _listed(columns: Sequence[Column], rows: Sequence[Sequence[Stored]], others: Sequence[str]) -> str:
    """Return a query of rows. The two servers write VALUES differently, and a long UNION exhausts their stack."""
    table, items = json_table(columns, rows)
    named = ", ".join(f"{item} AS column{index + 1}" for index, item in enumerate([*items, *others]))
    return f"SELECT {named} FROM {table}"


def json_table(columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> tuple[str, list[str]]:
    """Return a table of rows for a FROM clause, and the expression for each of its columns."""
    fields = []
    items = []
    for index, column in enumerate(columns):
        # COLLATE in an expression would take precedence over the collations of other columns.
        collation = column.collation or "utf8mb4_bin"
        charset = collation.partition("_")[0]
        fields.append(f"c{index} LONGTEXT CHARACTER SET {charset} COLLATE {quoted(collation)} PATH '$[{index}]'")
        items.append(
            f"j.c{index}" if column.collation else _parsed(column, f"j.c{index}", [row[index] for row in rows])
        )
    document = literal(json.dumps(list(rows), ensure_ascii=False))
    return f"JSON_TABLE({document}, '$[*]' COLUMNS (place FOR ORDINALITY, {', '.join(fields)})) AS j", items


def _parsed(column: Column, sql: str, values: Sequence[Stored]) -> str:
    """Return the expression that converts one column of `json_table` from text."""
    kind = type_of(column)
    parsed = kind.parsed(sql)
    if column.base != "json":
        return parsed
    exact = {place: kind.exact(parsed, value) for place, value in enumerate(values, 1) if value}
    cases = " ".join(f"WHEN {place} THEN {each}" for place, each in exact.items() if each != parsed)
    return f"CASE j.place {cases} ELSE {parsed} END" if cases else parsed
