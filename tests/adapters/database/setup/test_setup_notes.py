"""Setup names only the tools and options that apply to the database."""

import re

import pytest

from adapters.database.settings import Settings
from adapters.database.setup.migration_tools import migration_tool_notes
from adapters.database.setup.notes import describe_tables
from adapters.database.setup.survey import Relation
from tests.repo.tree import text

SETTINGS = Settings(path="/srv/shop.db")
TOOLS = {
    "_prisma_migrations": "Prisma",
    "alembic_version": "Alembic",
    "ar_internal_metadata": "Rails",
    "__drizzle_migrations": "Drizzle",
    "doctrine_migration_versions": "Doctrine",
}


def tables(*names):
    return [Relation("main", name) for name in ("note", *names)]


def tools_in(note):
    return re.findall("|".join(TOOLS.values()), note)


@pytest.mark.parametrize("table", TOOLS)
def test_the_tool_in_use_is_named_with_the_setting_that_the_guide_gives(table):
    (note,) = migration_tool_notes(SETTINGS, tables(table, "django_migrations"))
    assert tools_in(note) == [TOOLS[table]]
    setting = note.splitlines()[-1].strip()
    assert "remit_writes" in setting
    assert f"`{setting}`" in text("docs/guides/databases.md")


def test_a_database_without_a_known_tool_gets_a_warning_that_names_none():
    (note,) = migration_tool_notes(SETTINGS, tables())
    assert "remit_writes" in note
    assert tools_in(note) == []


def test_a_tool_that_leaves_other_tables_alone_gets_no_warning():
    assert migration_tool_notes(SETTINGS, tables("django_migrations")) == []


def test_a_read_only_database_is_not_said_to_take_changes():
    read_only = Settings(path="/srv/shop.db", read_only=True)
    assert "Changes need approval" not in describe_tables(read_only, tables())[0]
    assert migration_tool_notes(read_only, tables("alembic_version")) == []
