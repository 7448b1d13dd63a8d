"""The columns that a login can read, and the ways to others that the server's grants leave open."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import re
from collections.abc import Collection
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.mysql.inspection.inventory import describe
from adapters.database.mysql.names import database_name, literal
from adapters.database.privacy.column_types import Types, types_by_table
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected

_NATURAL: Final = re.compile(r"natural (\w+ ){0,2}(straight_)?join\b")
TYPE_NAME: Final = "IF(column_type = 'tinyint(1)', 'boolean', data_type)"
"""The type by which setup and reads judge whether a column can hold a secret."""
# The limit overrides the one that a read sets for its session.
_READABLE: Final = f"""
SELECT table_schema, table_name, column_name, {TYPE_NAME} FROM information_schema.columns
WHERE table_schema = $1 AND privileges LIKE '%select%' AND {{}} ORDER BY ordinal_position LIMIT {2**32}
"""


async def readable_types(session: Session, tables: Collection[str] | None = None) -> Types:
    """Return the columns that the login can read, of all tables or of those with these lower-case names."""
    condition = "TRUE"
    if tables is not None:
        condition = f"CAST(LOWER(table_name) AS BINARY) IN ({', '.join(map(literal, tables)) or 'NULL'})"
    return types_by_table((await session.run(_READABLE.format(condition), [database_name(session.settings)])).rows)


def names_in(text: Fragment) -> set[str]:
    """Return whatever could be a name, in lower case."""
    return {token.text.lower() for token in text.tokens if token.kind != "string"}


def has_natural_join(text: Fragment) -> bool:
    """Return whether the statement compares columns that it does not name."""
    return _NATURAL.search(keywords_of(text)) is not None


async def refuse_unchecked_joins(session: Session, text: Fragment, replaced: Collection[str] = ()) -> None:
    """Raises Rejected if USING or NATURAL may compare an unreadable column, which the server would allow.

    The statement cannot reach the tables in `replaced`.
    """
    is_natural = has_natural_join(text)
    if not (is_natural or "using (" in keywords_of(text)):
        return
    if session.settings.read_only:  # without the catalog procedure, the unreadable columns are unknown
        raise Rejected(
            ErrorCode.PERMISSION_DENIED, "In this database, join tables with ON instead of USING or NATURAL."
        )
    names = names_in(text)
    for (database, table), readable in (await readable_types(session, names)).items():
        columns, *_ = await describe(session, database, table)
        unreadable = {name.lower() for name, *_ in columns if name not in readable}
        if unreadable and table not in replaced and (is_natural or unreadable & names):
            raise Rejected(ErrorCode.PERMISSION_DENIED, f"Part of {table} is left out, so join it with ON.")


def refuse_histograms(text: Fragment) -> None:
    """Raises Rejected for MySQL's histograms, which show a column's values to anyone with a right on its table."""
    if {"information_schema", "column_statistics"} <= names_in(text):
        raise Rejected(
            ErrorCode.LEFT_OUT, "column_statistics cannot be read, because it has values of left-out columns."
        )


def keywords_of(text: Fragment) -> str:
    """Return the keywords and symbols with single spaces. A number can cling to the next word, as in `1.0into`."""
    return " ".join(map(text.at, range(len(text)))).lower()
