"""Gives a query the pseudonyms of masked columns, which a function of the owner computes."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import json
from collections import Counter
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.privacy.masks import MaskedQuery, Masks
from adapters.database.settings import Settings, literal, quoted
from adapters.database.statement.text import tokenize

_COLUMNS: Final = """
SELECT nspname, relname, pg_table_is_visible(c.oid), to_regclass(quote_ident(relname)) IS NOT NULL,
  (SELECT json_agg(json_build_array(attname, has_column_privilege(c.oid, attnum, 'SELECT')) ORDER BY attnum)
    FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND relname IN (SELECT json_array_elements_text($1::json)::name) ORDER BY 1, 2
"""


def function_name(settings: Settings) -> str:
    """Return the name of the PostgreSQL function that computes pseudonyms."""
    return quoted(settings.marker_schema, "pseudonym")


class PostgresqlMasks(Masks):
    """Pseudonyms by the address of a row."""

    async def rewrite(self, session: Session, sql: str) -> MaskedQuery | None:
        """Shadow each table with a WITH query, which the planner merges into the query, so indexes are still used."""
        settings = session.settings
        text = tokenize(sql, "postgresql")
        tables = (await session.run(_COLUMNS, [json.dumps(sorted(text.names))])).rows
        namesakes = Counter(row[1] for row in tables)
        shadows = []
        renamed = {}
        masked = []
        for schema, table, is_visible, is_name_taken, columns in tables:
            items = []
            for column, is_readable in json.loads(columns):
                if settings.masks(schema, table, column):
                    entry = literal(f"{schema}.{table}.{column}")
                    items.append(f"{function_name(settings)}({entry}, tableoid, ctid) AS {quoted(column)}")
                    masked.append(f"{table}.{column}")
                    keeps_name = is_visible == "t" or (is_name_taken == "f" and namesakes[table] == 1)
                    renamed[schema, table] = quoted(table if keeps_name else f"{schema}.{table}")
                elif is_readable:
                    items.append(quoted(column))
            if name := renamed.get((schema, table)):
                shadows.append(f"{name} AS NOT MATERIALIZED (SELECT {', '.join(items)} FROM {quoted(schema, table)})")
        if not shadows:
            return None
        body = text[: text.find(";")].replacing(renamed)
        return MaskedQuery(f"WITH {', '.join(shadows)} SELECT * FROM (\n{body}\n) AS query", masked)
