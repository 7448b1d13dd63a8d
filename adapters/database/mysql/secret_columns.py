"""Finds the secrets that a statement may use from the names in it.

MySQL has no whole-row values and no dynamic SQL in functions, and a view keeps the columns that it was created with. So
a statement can only reach a new column by naming its table.
"""

import re
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.mysql.inspection.inventory import describe
from adapters.database.mysql.inspection.readable_columns import (
    has_natural_join,
    names_in,
    readable_types,
    refuse_histograms,
    refuse_unchecked_joins,
)
from adapters.database.mysql.names import database_name, masked_tables
from adapters.database.privacy.column_types import Types
from adapters.database.privacy.screening import Drift, SecretColumns, unreviewed_secrets
from adapters.database.statement.text import Fragment, tokenize

_BEFORE_ALL_COLUMNS: Final = re.compile(r"[,.]|select|all|distinct(row)?|high_priority|straight_join|sql_\w+")


class MysqlSecretColumns(SecretColumns):
    """Compares a statement's names with the columns that the reader can read."""

    async def used_by(self, session: Session, sql: str) -> list[str]:
        """Return the unreviewed secrets that the statement names, or may get through `*` or a natural join.

        Raises Rejected if it may get around the grants on left-out columns.
        """
        text = tokenize(sql, "mysql")
        refuse_histograms(text)
        names = names_in(text)
        secrets = _secrets(session, await readable_types(session, names))
        used = [f"{table}.{column}" for _, table, column in secrets if column.lower() in names or _uses_all(text)]
        if not used:
            await refuse_unchecked_joins(session, text)
        return used

    async def drift(self, session: Session) -> Drift:
        """Compare the schema with the settings. A renamed column has no grant, but its mask fails."""
        settings = session.settings
        types = await readable_types(session)
        secrets = _secrets(session, types)
        database = database_name(settings)
        for table in masked_tables(settings):
            columns, *_ = await describe(session, database, table)
            types[database, table] = {name: type_name for name, type_name, *_ in columns}
        existing = {".".join((*table, column)) for table in types for column in types[table]}
        return Drift(types, secrets, [entry for entry in settings.mask if entry not in existing])


def _secrets(session: Session, readable: Types) -> list[tuple[str, str, str]]:
    """A column is judged together with the others of its table, of which the catalog hides the left-out ones."""
    types = {}
    for table, columns in readable.items():
        prefix = ".".join((*table, ""))
        hidden = {entry.removeprefix(prefix): "" for entry in session.settings.leave_out if entry.startswith(prefix)}
        types[table] = hidden | columns
    return unreviewed_secrets(session, types)


def _uses_all(text: Fragment) -> bool:
    stars = (index for index in range(len(text)) if text.at(index) == "*")
    lists = (index for index in stars if _BEFORE_ALL_COLUMNS.fullmatch(text.at(index - 1)))
    has_star = not all(_is_only_a_subquery(text[index + 1 :]) for index in lists)
    return has_star or "table" in text.words or has_natural_join(text)


def _is_only_a_subquery(rest: Fragment) -> bool:
    """Return whether a query ends with `FROM (SELECT ...) AS name`, so that its `*` adds no column."""
    if (rest.at(0), rest.at(1)) != ("from", "(") or rest.at(2) not in ("select", "with"):
        return False
    after = rest[rest.find(")") + 1 :]
    return after.at(0) == "as" and (not after[2:] or after.at(2) == ")")
