"""The tables and views that a statement names, for the search for secrets."""

from collections.abc import Collection
from typing import Final

from adapters.database.privacy.relations import SecretSources
from adapters.database.settings import Settings, literal
from adapters.database.sqlite.column_types import SQLITE_COLUMNS
from adapters.database.statement.text import tokenize

_TABLES: Final = SQLITE_COLUMNS.replace(
    "\nFROM sqlite_master", ", c.cid, 't', CASE WHEN c.hidden > 1 THEN m.sql ELSE '' END FROM sqlite_master"
)
_VIEWS: Final = "SELECT 'main', m.name, NULL, m.sql, '', 0, 't', 'query' FROM sqlite_master m WHERE m.type = 'view'"
_VIEW_COLUMNS: Final = """
SELECT 'main', m.name, c.name, c.type, 'view', c.cid, 't', '' FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'view'
"""


class SqliteSecretSources(SecretSources):
    """The schema table has the code of views."""

    def relations(self, settings: Settings, names: Collection[str] | None) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        if names is None:
            return _TABLES
        is_named = f"m.name COLLATE NOCASE IN ({', '.join(map(literal, names))})"
        return " UNION ALL ".join(f"{query} AND {is_named}" for query in (_TABLES, _VIEWS, _VIEW_COLUMNS))

    def view_query(self, code: str) -> str:
        """Take the query out of CREATE VIEW."""
        text = tokenize(code, "sqlite")
        return str(text[text.find("as") + 1 :])

    def generation(self, code: str, column: str) -> str:
        """Take the expression out of CREATE TABLE."""
        text = tokenize(code, "sqlite")
        for definition in text[text.find("(") + 1 : text.find(")")].split():
            if definition.tokens[0].text.lower() == column.lower():
                rest = definition[definition.find("as") + 1 :]
                return str(rest[: rest.find(")") + 1])
        return ""
