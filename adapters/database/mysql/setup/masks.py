"""The SQL that masks need.

The reader has no right to a masked column, and gets its keyed hash from a view of the owner. A stored function would
need SUPER while the server writes a binary log.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from adapters.database.mysql.names import (
    is_masking_view,
    literal,
    masked_tables,
    masking_view,
    own_object,
    quoted,
    remit_database,
)
from adapters.database.mysql.setup.survey import Survey
from adapters.database.privacy.masks import DIGITS, KEY_ROW, PREFIX
from adapters.database.settings import Settings
from adapters.database.setup.plan import SetupError
from adapters.database.setup.survey import Relation
from remit import ErrorCode


def key_statements(settings: Settings) -> list[str]:
    """Create the key of the pseudonyms, unless it exists."""
    if not settings.mask:
        return []
    return [
        f"INSERT INTO {own_object(settings, 'writes')} (`key`, summary, written_at) "
        f"VALUES ({literal(KEY_ROW)}, HEX(RANDOM_BYTES(32)), UTC_TIMESTAMP()) "
        "ON DUPLICATE KEY UPDATE summary = summary"
    ]


def view_statements(settings: Settings, found: Survey) -> list[str]:
    """Create a view for each table with a masked column."""
    masked = masked_tables(settings)
    tables = [table for table in found.relations if table.name in masked]
    if len(tables) != len(masked):
        raise SetupError(
            ErrorCode.USAGE, "A column with a dot in its name cannot be masked.", "Use --leave-out for it."
        )
    statements = []
    for table in tables:
        view = quoted(remit_database(settings), masking_view(settings, table.name))
        statements.append(f"CREATE OR REPLACE SQL SECURITY DEFINER VIEW {view} AS {_query(settings, found, table)}")
    return statements


def former_view_statements(settings: Settings, found: Survey) -> list[str]:
    """Drop the views of former masks."""
    current = {masking_view(settings, table) for table in masked_tables(settings)}
    former = sorted(name for name in found.remit_views if is_masking_view(settings, name) and name not in current)
    return [f"DROP VIEW IF EXISTS {quoted(found.remit_database, name)}" for name in former]


def _query(settings: Settings, found: Survey, table: Relation) -> str:
    """Dropping a column breaks the views that name it. So this has only the key, if the reader can join on that."""
    shown = [name for name in table.columns if not settings.hides(table.schema, table.name, name)]
    key = [name for name in table.columns if (table.name, name) in found.key_columns]
    plain = key if key and set(key) <= set(shown) else shown
    items = [f"t.{quoted(name)}" for name in plain]
    for name in table.columns:
        if settings.masks(table.schema, table.name, name):
            items.append(f"{_pseudonym(name, found.collations.get((table.name, name)))} AS {quoted(name)}")
    return (
        f"SELECT {', '.join(items)} FROM {quoted(table.schema, table.name)} t "
        f"JOIN {own_object(settings, 'writes')} k ON k.`key` = {literal(KEY_ROW)}"
    )


def _pseudonym(column: str, collation: str | None) -> str:
    value = f"t.{quoted(column)}"
    if collation:
        value = f"CONVERT({value} USING utf8mb4)"
    if collation and collation.endswith("_ci"):
        value = f"LOWER({value})"
    digest = f"SHA2(CONCAT(CAST(k.summary AS BINARY), CAST({value} AS BINARY)), 256)"
    return f"CONCAT({literal(PREFIX)}, LEFT({digest}, {DIGITS}))"
