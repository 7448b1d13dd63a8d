"""Says how to keep the application's migration tool away from a marker table that is among its own tables."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from adapters.database.settings import Settings
from adapters.database.setup.survey import Relation


@dataclass(frozen=True)
class _Tool:
    """A migration tool. Its `setting` belongs in `place`, and makes it ignore the table `{marker}`."""

    name: str
    place: str
    setting: str


RAILS_TABLE: Final = "ar_internal_metadata"
_TOOLS_BY_HISTORY_TABLE: Final = {
    "_prisma_migrations": _Tool(
        "Prisma", "prisma.config.ts", "experimental: {{ externalTables: true }}, tables: {{ external: ['{marker}'] }}"
    ),
    "alembic_version": _Tool(
        "Alembic", "context.configure() in env.py", "include_name=lambda name, type_, parents: name != '{marker}'"
    ),
    RAILS_TABLE: _Tool("Rails", "an initializer", "ActiveRecord::SchemaDumper.ignore_tables << '{marker}'"),
    "__drizzle_migrations": _Tool("Drizzle", "drizzle.config.ts", "tablesFilter: ['!{marker}']"),
    "doctrine_migration_versions": _Tool("Doctrine", "dbal in doctrine.yaml", "schema_filter: '~^(?!{marker})~'"),
}
_HISTORY_TABLES_OF_HARMLESS_TOOLS: Final = frozenset({"django_migrations", "flyway_schema_history", "knex_migrations"})
_RECORDING_AN_INDEX: Final = {
    "_prisma_migrations": "With Prisma, then run `prisma migrate resolve --applied` for that migration.",
    "alembic_version": "Alembic's autogenerate would drop it until your models have it.",
    "django_migrations": "With Django, then run `migrate --fake` for that migration.",
}


def index_advice(tables: Collection[str]) -> str:
    """Say how to bring an index that Remit creates into the migrations of the tool whose history is in `tables`."""
    hints = [hint for table, hint in _RECORDING_AN_INDEX.items() if table in tables]
    return " ".join(["Your migrations do not know this index. Add it there.", *hints])


def migration_tool_notes(settings: Settings, relations: Sequence[Relation]) -> list[str]:
    """Name each tool whose history table is in the database, with the setting that it needs."""
    if settings.read_only:
        return []
    tables = {each.name for each in relations}
    marker = settings.location.marker[1]
    if tools := [tool for table, tool in _TOOLS_BY_HISTORY_TABLE.items() if table in tables]:
        return [
            f"{tool.name} may drop the table {marker}, and with it all undos. To prevent that, add this to "
            f"{tool.place}:\n  {tool.setting.format(marker=marker)}"
            for tool in tools
        ]
    if tables & _HISTORY_TABLES_OF_HARMLESS_TOOLS:
        return []
    # `prisma db push` keeps no history table, so finding none does not prove that there is no tool.
    return [f"Undos need the table {marker}. If you use a migration tool, make it ignore that table."]
