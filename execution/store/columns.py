"""Column constructors for `execution.store.schema`: text, integers, and times in Unix milliseconds."""

from typing import Any, Final

from sqlalchemy import BigInteger, Column, ColumnElement, Connection, Index, Integer, Text, event, literal_column, text

COUNTER: Final = BigInteger().with_variant(Integer(), "sqlite")
"""An auto-increment column type. SQLite auto-increments only INTEGER columns."""
_CONDITION: Final = "remit_condition"


def required_text(name: str) -> Column[str]:
    return Column(name, Text, nullable=False)


def optional_text(name: str) -> Column[str]:
    return Column(name, Text)


def required_integer(name: str) -> Column[int]:
    return Column(name, BigInteger, nullable=False)


def optional_integer(name: str) -> Column[int]:
    return Column(name, BigInteger)


def partial_index(condition: str) -> dict[str, Any]:
    """Return the options of an `Index` that covers only some rows. A migration gives both dialects' options itself."""
    return {"sqlite_where": text(condition), "info": {_CONDITION: condition}}


@event.listens_for(Index, "before_create")
def _add_postgresql_condition(index: Index, conn: Connection, **options: Any) -> None:
    """Declaring `postgresql_where` would import that dialect in every process, also with a SQLite journal."""
    if conn.dialect.name == "postgresql" and _CONDITION in index.info:
        index.dialect_options["postgresql"]["where"] = text(index.info[_CONDITION])


def text_constant(value: str) -> ColumnElement[str]:
    """Return a text constant of the program as part of the SQL. Unlike a parameter, it can match a partial index."""
    return literal_column(f"'{value}'", Text)
