"""The tables and views that a statement names, for the search for secrets."""

# ruff: noqa: S608 (names are escaped as literals)

from collections.abc import Collection
from typing import Final

from adapters.database.mysql.inspection.readable_columns import TYPE_NAME
from adapters.database.mysql.names import database_name, literal
from adapters.database.privacy.relations import SecretSources
from adapters.database.settings import Settings

# A login with rights on single columns cannot see foreign keys, so an indexed ID counts as one.
KEY_KIND: Final = """
  CASE WHEN column_key = 'PRI' THEN 'primary' WHEN column_key = 'MUL' AND LOWER(column_name) LIKE '%id' THEN 'foreign'
    ELSE '' END
"""
# The limit overrides the one that a read sets for its session.
_RELATIONS: Final = f"""
SELECT table_schema, table_name, column_name, {TYPE_NAME}, {KEY_KIND}, ordinal_position, 't'
FROM information_schema.columns WHERE {{chosen}} AND privileges LIKE '%select%'
UNION ALL
SELECT table_schema, table_name, NULL, NULL, '', 0, 't'
FROM information_schema.tables WHERE {{chosen}} AND table_type = 'VIEW'
LIMIT {2**32}
"""


class MysqlSecretSources(SecretSources):
    """The reader cannot see the code of a view, so a view may use any table."""

    as_text = "CAST({} AS char)"

    def relations(self, settings: Settings, names: Collection[str] | None) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        chosen = f"table_schema = {literal(database_name(settings))}"
        if names is not None:
            listed = ", ".join(literal(name.lower()) for name in names) or "NULL"
            chosen += f" AND CAST(LOWER(table_name) AS BINARY) IN ({listed})"
        return _RELATIONS.format(chosen=chosen)
