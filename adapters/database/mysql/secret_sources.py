"""The tables and views that a statement names, for the search for secrets."""

# ruff: noqa: S608 (names are escaped as literals)

import re
from collections.abc import Collection
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.mysql.inspection.inventory import Inventories, Inventory
from adapters.database.mysql.inspection.readable_columns import TYPE_NAME
from adapters.database.mysql.names import database_name, literal
from adapters.database.privacy.column_types import TableName
from adapters.database.privacy.relations import SecretSources
from adapters.database.privacy.statement_reach import Reach
from adapters.database.settings import Settings
from remit import Rejected

# A login with rights on single columns cannot see foreign keys, so an indexed ID counts as one.
KEY_KIND: Final = """
  CASE WHEN column_key = 'PRI' THEN 'primary' WHEN column_key = 'MUL' AND LOWER(column_name) LIKE '%id' THEN 'foreign'
    ELSE '' END
"""
# The limit overrides the one that a read sets for its session.
_RELATIONS: Final = f"""
SELECT table_schema, table_name, column_name, {TYPE_NAME}, {KEY_KIND}, ordinal_position, 't',
  COALESCE(generation_expression, '')
FROM information_schema.columns WHERE {{chosen}} AND privileges LIKE '%select%'
UNION ALL
SELECT table_schema, table_name, NULL, NULL, '', 0, 't', 'query'
FROM information_schema.tables WHERE {{chosen}} AND table_type = 'VIEW'
LIMIT {2**32}
"""
_STORED_CALL: Final = re.compile(r"`([^`\s,()]+)`\(")
"""In a view's code, the server quotes the names of stored functions, and not those of its own."""


class MysqlSecretSources(SecretSources):
    """The reader cannot see the code of a view, so a view may use any table."""

    as_text = "CAST({} AS char)"

    def relations(self, settings: Settings, names: Collection[str] | None, types: Collection[str] = ()) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        chosen = f"table_schema = {literal(database_name(settings))}"
        if names is not None:
            listed = ", ".join(literal(name.lower()) for name in names) or "NULL"
            chosen += f" AND CAST(LOWER(table_name) AS BINARY) IN ({listed})"
        return _RELATIONS.format(chosen=chosen)

    async def hidden_views(self, session: Session) -> dict[TableName, str]:
        """Ask the catalog procedure, which has the owner's rights."""
        schema = database_name(session.settings)
        try:
            inventory = await Inventories().of(session, schema)
        except Rejected as error:
            if error.code != "catalog_unreadable":
                raise
            return {}
        return {(schema, name): _with_functions(query, inventory) for name, query in inventory.views.items()}

    def generation(self, code: str, column: str) -> str:
        """MySQL escapes the expression once more, which shows at the first quotation mark. MariaDB does not."""
        is_escaped = code.partition("'")[0].endswith("\\")
        return re.sub(r"\\(.)", r"\1", code) if is_escaped else code


def _with_functions(query: str, inventory: Inventory) -> str:
    """Append the routines that a view may call, if they read tables. Return nothing if one of them is hidden."""
    pending = dict(inventory.routines)
    called: list[str] = []
    reach = Reach("mysql", query)
    while keys := [key for key in pending if reach.mentions(key[1])]:
        for key in keys:
            called.append(pending.pop(key))
            reach.include(called[-1])
    listed = {name for _, name in inventory.routines}
    if not (all(called) and listed.issuperset(_STORED_CALL.findall(query.lower()))):
        return ""
    reads_tables = any(Reach("mysql", code).mentions("select") for code in called)
    return ";\n".join([query, *called]) if reads_tables else query
