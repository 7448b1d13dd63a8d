"""PostgreSQL's values and expressions."""

import re
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, Final

from adapters.database.connection.rounds import ask_all
from adapters.database.connection.session import Rows, Session
from adapters.database.postgresql import sequences
from adapters.database.postgresql.arrays import unnested
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.dialect import CLOCK_WORDS, Dialect, Stored, shown_integer
from adapters.database.rows.geometry import as_coordinates
from adapters.database.settings import literal
from adapters.database.statement.text import Fragment
from remit import DecimalText

_ATTEMPT_TIMEOUT_MS: Final = 5000
_ARRAY_ROWS_MIN: Final = 100
_LOOSELY_COMPARED: Final = ("numeric", "interval", "jsonb", "bpchar", "real", "double precision")
"""The types in which equal values can have different texts, such as 1.0 and 1.00."""
_NEXT_NUMBER: Final = re.compile(r"\(?nextval\('.+'::regclass\)(\)::\w+)?")


class PostgresqlDialect(Dialect):
    """Values are carried in PostgreSQL's text format."""

    kind = "postgresql"
    system_schemas = ("pg_catalog", "information_schema")
    returns_stored_values = True
    row_numbers = frozenset({"ctid", "xmin", "xmax", "tableoid"})
    _WORDS: Final = CLOCK_WORDS | {"localtime", "localtimestamp", "current_user", "current_role", "session_user"}
    _FUNCTIONS: Final = re.compile(
        r"now|age|timeofday|\w+_timestamp(?<!to_timestamp)(?<!make_timestamp)|random\w*|gen_\w+|uuidv\d"
        r"|uuid_generate_v[14]\w*|nextval|currval|lastval|current_setting|txid_\w+|inet_client_\w+"
    )
    _TIMES: Final = re.compile(r"\s*(now|today|tomorrow|yesterday)\b[\s\d:]*", re.I)

    def read(self, sql: str, column: Column) -> str:
        return f"CAST({sql} AS text)"

    def decode(self, value: Any) -> Stored:
        return None if value is None else str(value)

    def literal(self, value: Stored, column: Column) -> str:
        return f"CAST({'NULL' if value is None else literal(value)} AS {column.base})"

    def numbered(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        if len(rows) < _ARRAY_ROWS_MIN:
            return super().numbered(columns, rows)
        items = [unnested(column, [row[index] for row in rows]) for index, column in enumerate(columns)]
        items.append(f"generate_series(0, {len(rows) - 1})")
        return "SELECT " + ", ".join(f"{item} AS column{number}" for number, item in enumerate(items, 1))

    def assigned(self, sql: str, column: Column) -> str:
        return f"CAST(({sql}) AS {column.type})"

    def show(self, value: str, column: Column) -> str | int | float | bool:
        return _converter(column.base)(value)

    def content(self, value: str, column: Column) -> bytes | None:
        if column.base == "bytea" and value.startswith("\\x"):
            return bytes.fromhex(value[2:])
        return value.encode() if column.is_text or column.base in ("json", "jsonb") else None

    def has_sequence(self, column: Column) -> bool:
        return column.is_serial or _NEXT_NUMBER.fullmatch(column.default) is not None

    async def coming_numbers(self, session: Session, table: Table, column: str) -> range:
        return await sequences.coming_numbers(session, table, column)

    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        if text.words & self._WORDS or str(text).lower() == "user" or any(map(self._FUNCTIONS.fullmatch, text.calls)):
            return True
        is_plain_text = len(text) == 1 and column is not None and not column.base.startswith(("time", "date"))
        return not is_plain_text and any(
            token.kind == "string" and self._TIMES.fullmatch(token.text) for token in text.tokens
        )

    def name(self, name: str) -> str:
        return name

    def lock(self, alias: str) -> str:
        return f" FOR UPDATE OF {alias}"

    def equates_texts(self, column: Column, collation: str) -> bool:
        return bool(collation) or column.base.endswith("citext") or column.type in _LOOSELY_COMPARED

    def is_cut(self, column: Column) -> bool:
        return column.is_text and column.type != "text"

    async def run_read_only(self, session: Session, query: str) -> Rows:
        limits = (
            "SELECT set_config('transaction_read_only', 'on', true), "
            f"set_config('statement_timeout', '{_ATTEMPT_TIMEOUT_MS}', true)"
        )
        statements = ["SAVEPOINT remit_attempt", limits, query, "ROLLBACK TO SAVEPOINT remit_attempt"]
        _, _, result, _ = await ask_all(session, statements, is_isolated=True)
        return result


@lru_cache(maxsize=256)
def _converter(base: str) -> Callable[[str], str | int | bool]:
    """Return the function that shows the values of a type."""
    if base.endswith(("geometry", "geography")):
        return as_coordinates
    if base == "boolean":
        return lambda value: value == "true"
    if base in ("numeric", "real", "double precision"):
        return DecimalText
    return shown_integer if base in ("smallint", "integer", "bigint") else str
