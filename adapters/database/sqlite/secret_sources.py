"""The tables and views that a statement names, for the search for secrets."""

# ruff: noqa: S608 (names are escaped as literals)

from collections.abc import Collection
from typing import Final

from adapters.database.privacy.relations import SecretSources
from adapters.database.settings import Settings, literal
from adapters.database.sqlite.column_types import INDEX_SUFFIXES, SQLITE_COLUMNS
from adapters.database.statement.text import tokenize

_TABLES: Final = SQLITE_COLUMNS.replace(
    "\nFROM sqlite_master", ", c.cid, 't', CASE WHEN c.hidden > 1 THEN m.sql ELSE '' END FROM sqlite_master"
)
_VIEWS: Final = "SELECT 'main', m.name, NULL, m.sql, '', 0, 't', 'query' FROM sqlite_master m WHERE m.type = 'view'"
_VIEW_COLUMNS: Final = """
SELECT 'main', m.name, c.name, c.type, 'view', c.cid, 't', '' FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'view'
"""
# A table whose module is missing cannot be described. The keyword before the module would trip the check of joins.
_IS_VIRTUAL: Final = """m.type = 'table' AND m.rootpage = 0
AND EXISTS (SELECT 1 FROM pragma_module_list l WHERE instr(lower(m.sql), l.name))"""
# Only a full-text table has a hidden column of its own name.
_IS_FULL_TEXT: Final = "EXISTS (SELECT 1 FROM pragma_table_xinfo(m.name) x WHERE x.hidden AND x.name = m.name)"
_FULL_TEXT_COLUMNS: Final = f"""
SELECT 'main', m.name, c.name, c.type, 'indexed', c.cid, 't', '' FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE {_IS_VIRTUAL} AND c.hidden = 0 AND {_IS_FULL_TEXT}
"""
# A list of an index's words has code that names its full-text table, as a search of that would.
_OTHER_VIRTUAL: Final = f"""
SELECT 'main', m.name, NULL, m.sql, '', 0, 't', '' FROM sqlite_master m
WHERE CASE WHEN {_IS_VIRTUAL} AND {{is_named}} THEN NOT {_IS_FULL_TEXT} END
"""
_INDEX_PARTS: Final = f"""
SELECT 'main', m.name, NULL, '', 'index', 0, 't', ''
FROM sqlite_master m, sqlite_master p WHERE p.type = 'table' AND p.rootpage = 0
AND m.name IN ({", ".join(f"p.name || '_{suffix}'" for suffix in INDEX_SUFFIXES)})
AND EXISTS (SELECT 1 FROM pragma_table_list(m.name) l WHERE l.type = 'shadow' AND l.name <> p.name)
"""


class SqliteSecretSources(SecretSources):
    """The schema table has the code of views."""

    def relations(self, settings: Settings, names: Collection[str] | None, types: Collection[str] = ()) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        if names is None:
            return _TABLES
        is_named = f"m.name COLLATE NOCASE IN ({', '.join(map(literal, names))})"
        queries = (_TABLES, _VIEWS, _VIEW_COLUMNS, _FULL_TEXT_COLUMNS, _INDEX_PARTS)
        named = [f"{query} AND {is_named}" for query in queries]
        return " UNION ALL ".join([*named, _OTHER_VIRTUAL.replace("{is_named}", is_named)])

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
