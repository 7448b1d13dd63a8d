"""Add the files that reads export, those that agents are given, and the index of unfinished commands' objects."""

# ruff: noqa: S608 (only constants are interpolated)

import sqlalchemy as sa
from alembic import op

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    _add_exports()
    _add_given_files()
    _add_open_objects()


def _add_exports() -> None:
    if "export_until_ms" not in {column["name"] for column in sa.inspect(op.get_bind()).get_columns("reads")}:
        op.add_column("reads", sa.Column("export_until_ms", sa.BigInteger(), nullable=True))
    op.create_table(
        "read_exports",
        sa.Column("command_id", sa.Text(), nullable=False),
        sa.Column("row_count", sa.BigInteger(), nullable=False),
        sa.Column("note", sa.Text(), nullable=False),
        sa.Column("content", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("command_id", name="pk_read_exports"),
        if_not_exists=True,
    )


def _add_given_files() -> None:
    op.create_table(
        "given_files",
        *(sa.Column(name, sa.Text(), nullable=False) for name in ("tenant", "principal", "sha256", "name", "given_by")),
        sa.Column("size", sa.BigInteger(), nullable=False),
        sa.Column("created_at_ms", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("tenant", "principal", "sha256", name="pk_given_files"),
        if_not_exists=True,
    )


def _add_open_objects() -> None:
    bind = op.get_bind()
    if sa.inspect(bind).has_table("open_objects"):
        return
    op.create_table(
        "open_objects",
        *(sa.Column(name, sa.Text(), nullable=False) for name in ("name", "root_id")),
        sa.PrimaryKeyConstraint("name", "root_id", name="pk_open_objects"),
    )
    op.create_index("ix_open_objects_root_id", "open_objects", ["root_id"])

    is_sqlite = bind.dialect.name == "sqlite"
    ended = "('COMPENSATED', 'FAILED', 'SUCCESS')"
    if is_sqlite:
        listed = "json_each(iif(json_valid(NEW.params), NEW.params, '{}'), '$.objects')"
        hashes = f"SELECT value AS name FROM {listed}"
    else:
        listed = """unnest(string_to_array(split_part(split_part(NEW.params, '"objects":["', 2), '"]', 1), '","'))"""
        hashes = f"SELECT {listed} AS name"
    insert = "INSERT INTO open_objects (name, root_id) SELECT DISTINCT substr(name, 1, 200),"
    names = f"{hashes} UNION ALL SELECT NEW.external_resource_id UNION ALL SELECT NEW.object_id"
    add = f"{insert} NEW.command_id FROM ({names}) AS names WHERE name IS NOT NULL AND NEW.state NOT IN {ended};"
    triggers = {
        "index_new_command": ("INSERT", f"NEW.state NOT IN {ended}", add),
        "index_changed_command": (
            "UPDATE OF state",
            f"(NEW.state IN {ended}) != (OLD.state IN {ended})",
            f"DELETE FROM open_objects WHERE root_id = NEW.command_id; {add}",
        ),
    }
    for name, (event, condition, body) in triggers.items():
        when = f"AFTER {event} ON commands FOR EACH ROW WHEN (NEW.parent_id IS NULL AND {condition})"
        if is_sqlite:
            bind.exec_driver_sql(f"CREATE TRIGGER {name} {when} BEGIN {body} END")
        else:
            bind.exec_driver_sql(
                f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off"
                f" AS $$ BEGIN {body} RETURN NULL; END $$"
            )
            bind.exec_driver_sql(f"CREATE TRIGGER {name} {when} EXECUTE FUNCTION {name}()")

    is_open = f"NEW.parent_id IS NULL AND NEW.state NOT IN {ended}"
    bind.exec_driver_sql(
        f"{insert} command_id FROM ("
        f"SELECT NEW.command_id, value AS name FROM commands AS NEW, {listed} AS value WHERE {is_open}"
        f" UNION ALL SELECT command_id, external_resource_id FROM commands AS NEW WHERE {is_open}"
        f" UNION ALL SELECT command_id, object_id FROM commands AS NEW WHERE {is_open}"
        ") AS names WHERE name IS NOT NULL"
    )
