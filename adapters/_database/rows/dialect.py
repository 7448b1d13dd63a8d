"""The SQL that differs between PostgreSQL and SQLite, and how their values are carried without loss."""

from __future__ import annotations

import math
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from adapters._database.connection.session import Session
from adapters._database.rows.catalog import Column, Table
from adapters._database.settings import literal, quoted
from adapters._database.sqlite.session import InvalidText
from adapters._database.statement.text import Fragment, fold

Stored = str | None
Counters = Mapping[str, tuple[int, int, int]]
"""The rows inserted, updated and deleted so far, by table."""
WHOLE_DATABASE: Final = "the database"
SEQUENCE_FUNCTIONS: Final = frozenset({"nextval", "currval", "lastval"})
_CLOCK_WORDS: Final = frozenset({"current_timestamp", "current_date", "current_time"})
_EXPONENT_STEP: Final = 62


class Dialect(ABC):
    """A stored value is text or None. Two values are the same if their texts are."""

    is_sqlite: ClassVar[bool]
    row_numbers: ClassVar[frozenset[str]]
    """System columns, which rows that are not yet written do not have."""

    def name(self, name: str) -> str:
        """Return a name of the catalog as the tokens of a statement have it."""
        return fold(name) if self.is_sqlite else name

    def column(self, table: Table, name: str) -> Column | None:
        """Return the column that a statement's name refers to."""
        return next((column for each, column in table.columns.items() if self.name(each) == name), None)

    def values(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        """Return a VALUES list. Its columns are called column1, column2 and so on."""
        return "VALUES " + ", ".join(f"({', '.join(map(self.literal, row, columns))})" for row in rows)

    @abstractmethod
    def read(self, sql: str) -> str:
        """Return an expression whose result `decode` takes."""

    @abstractmethod
    def decode(self, value: Any) -> Stored:
        """Convert what the driver returned."""

    @abstractmethod
    def literal(self, value: Stored, column: Column) -> str:
        """Return an expression for exactly this value."""

    @abstractmethod
    def assigned(self, sql: str, column: Column) -> str:
        """Convert an expression as storing it in the column would."""

    @abstractmethod
    def show(self, value: str, column: Column) -> str | int | float | bool:
        """Return a value as people and agents see it."""

    @abstractmethod
    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        """Whether an expression may have another value at the write."""

    @abstractmethod
    async def counters(self, session: Session) -> Counters:
        """Return the database's own counts of changed rows, which include cascades and triggers."""


class PostgresqlDialect(Dialect):
    """Values are carried in PostgreSQL's text format."""

    is_sqlite = False
    row_numbers = frozenset({"ctid", "xmin", "xmax", "tableoid"})
    _WORDS: Final = _CLOCK_WORDS | {"localtime", "localtimestamp", "current_user", "current_role", "session_user"}
    _FUNCTIONS: Final = re.compile(
        r"now|age|timeofday|\w+_timestamp(?<!to_timestamp)(?<!make_timestamp)|random\w*|gen_\w+|uuidv\d"
        r"|uuid_generate_v[14]\w*|nextval|currval|lastval|current_setting|txid_\w+|inet_client_\w+"
    )
    _TIMES: Final = re.compile(r"\s*(now|today|tomorrow|yesterday)\b[\s\d:]*", re.I)
    _COUNTERS: Final = """
        SELECT '"' || replace(nspname, '"', '""') || '"."' || replace(relname, '"', '""') || '"', sum(i), sum(u), sum(d)
        FROM (SELECT oid, pg_stat_get_xact_tuples_inserted(oid) AS i, pg_stat_get_xact_tuples_updated(oid) AS u,
                     pg_stat_get_xact_tuples_deleted(oid) AS d
              FROM pg_class WHERE relkind = 'r' AND relnamespace <> 'pg_catalog'::regnamespace OFFSET 0) changed
        JOIN pg_class root ON root.oid = coalesce(pg_partition_root(changed.oid)::oid, changed.oid)
        JOIN pg_namespace n ON n.oid = relnamespace WHERE i + u + d > 0 GROUP BY 1
    """

    def read(self, sql: str) -> str:
        return f"CAST({sql} AS text)"

    def decode(self, value: Any) -> Stored:
        return None if value is None else str(value)

    def literal(self, value: Stored, column: Column) -> str:
        return f"CAST({'NULL' if value is None else literal(value)} AS {column.base})"

    def assigned(self, sql: str, column: Column) -> str:
        return f"CAST(({sql}) AS {column.type})"

    def show(self, value: str, column: Column) -> str | int | float | bool:
        if column.base == "boolean":
            return value == "true"
        return _shown_integer(value) if column.base in ("smallint", "integer", "bigint") else value

    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        if text.words & self._WORDS or str(text).lower() == "user" or any(map(self._FUNCTIONS.fullmatch, text.calls)):
            return True
        is_plain_text = len(text) == 1 and column is not None and not column.base.startswith(("time", "date"))
        return not is_plain_text and any(
            token.kind == "string" and self._TIMES.fullmatch(token.text) for token in text.tokens
        )

    async def counters(self, session: Session) -> Counters:
        rows = (await session.run(self._COUNTERS)).rows
        return {row[0]: (int(row[1]), int(row[2]), int(row[3])) for row in rows}


class SqliteDialect(Dialect):
    """A value is a letter for its storage class, followed by its text."""

    is_sqlite = True
    row_numbers = frozenset({"rowid", "oid", "_rowid_"})
    _FUNCTIONS: Final = frozenset({"random", "randomblob", "last_insert_rowid", "changes", "total_changes"})
    _TIME_FUNCTIONS: Final = frozenset({"date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff"})
    _IMPLIED_NOW: Final = re.compile(r"'(now|subsec\w*)'|\(\s*\)|strftime\s*\(\s*'[^']*'\s*\)", re.I)

    def read(self, sql: str) -> str:
        return sql

    def decode(self, value: Any) -> Stored:
        if value is None:
            return None
        if isinstance(value, bytes):
            return ("x" if isinstance(value, InvalidText) else "b") + value.hex()
        return f"t{value}" if isinstance(value, str) else f"{'i' if isinstance(value, int) else 'r'}{value!r}"

    def literal(self, value: Stored, column: Column) -> str:
        if value is None:
            return "NULL"
        text = value[1:]
        match value[0]:
            case "t":
                return f"({' || char(0) || '.join(map(literal, text.split(chr(0))))})"
            case "x":
                return f"CAST(X'{text}' AS TEXT)"
            case "b":
                return f"X'{text}'"
            case "r":
                return _exact_real(float(text))
            case _:
                return text

    def assigned(self, sql: str, column: Column) -> str:
        value = f"(+({sql}))"
        if column.type == "BLOB":
            return value
        if column.type == "TEXT":
            return f"CASE WHEN typeof({value}) = 'blob' THEN {value} ELSE CAST({value} AS TEXT) END"
        # The comparison applies numeric affinity, so it holds only for text that is a well-formed number.
        number = f"CAST({value} AS NUMERIC)"
        whole = f"CAST({number} AS INTEGER)"
        stored = f"CASE WHEN {number} = {whole} THEN {whole} ELSE {number} END"
        if column.type == "REAL":
            stored = f"CAST({value} AS REAL)"
        return f"CASE WHEN {number} = {value} THEN {stored} ELSE {value} END"

    def show(self, value: str, column: Column) -> str | int | float | bool:
        text = value[1:]
        match value[0]:
            case "i":
                return _shown_integer(text)
            case "r":
                return float(text) if math.isfinite(float(text)) else text
            case "b" | "x":
                return f"x'{text}'"
            case _:
                return text

    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        if text.words & _CLOCK_WORDS or text.calls & self._FUNCTIONS:
            return True
        return bool(text.calls & self._TIME_FUNCTIONS and self._IMPLIED_NOW.search(str(text)))

    async def counters(self, session: Session) -> Counters:
        return {WHOLE_DATABASE: (0, (await session.run("SELECT total_changes()")).rows[0][0], 0)}


def column_list(names: Sequence[str], alias: str = "") -> str:
    """Return quoted column names, each after an already quoted alias if there is one."""
    return ", ".join(f"{alias}.{quoted(name)}" if alias else quoted(name) for name in names)


def _shown_integer(text: str) -> int | str:
    """Many JSON readers round larger numbers."""
    return int(text) if abs(int(text)) < 2**53 else text


def _exact_real(number: float) -> str:
    """SQLite can misread the last digit of a decimal, but it scales an integer by powers of two exactly."""
    if math.isinf(number):
        return "9e999" if number > 0 else "-9e999"
    fraction, exponent = math.frexp(number)
    exponent -= 53
    whole, rest = divmod(abs(exponent), _EXPONENT_STEP)
    operator = " * " if exponent > 0 else " / "
    factors = [str(2**_EXPONENT_STEP)] * whole + [str(2**rest)]
    return f"({operator.join([f'CAST({int(math.ldexp(fraction, 53))} AS REAL)', *factors])})"
