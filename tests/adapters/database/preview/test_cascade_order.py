"""A DELETE whose cascades meet a key without one. The database itself says whether it works."""

import os
import random

from adapters.database.rows.source import open_catalog
from remit import Rejected
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.own_client import FAILURES, tried
from tests.adapters.database.writing import Writer, numbers

RULES = ("CASCADE", "CASCADE", "CASCADE", "RESTRICT", "NO ACTION", "SET NULL")


def schema(keys, tables, rows):
    """Return tables whose keys are tuples of name, child, parent and rule. `rows` returns a key's value for a row."""
    script = []
    for table in tables:
        own = [key for key in keys if key[1] == table]
        parts = ["id integer PRIMARY KEY", *(f"{name} integer" for name, *_ in own)]
        parts += [
            f"CONSTRAINT {name} FOREIGN KEY ({name}) REFERENCES {parent}(id) ON DELETE {rule}"
            for name, _, parent, rule in own
        ]
        values = (", ".join([str(row), *(str(rows(row)) for _ in own)]) for row in (1, 2))
        script += [f"CREATE TABLE {table} ({', '.join(parts)})", f"INSERT INTO {table} VALUES ({'), ('.join(values)})"]
    return "; ".join(script)


async def verdicts(db, writer, sql, rows):
    """Return what Remit says before the approval, and whether the database's own client succeeds."""
    try:
        tried(db, [sql], "SELECT 1")
        works = True
    except FAILURES:
        works = False
    try:
        proposed = await writer.propose((sql, rows))
    except Rejected as error:
        return ("refused", error.message), works
    if proposed.preview.warning:
        return ("warned", proposed.preview.warning), works
    await proposed.apply()
    return ("done", ""), works


@on_all_databases
async def test_a_key_that_is_checked_before_the_cascade_arrives_is_named_with_the_way_forward(db):
    keys = [("k1", "a", "h", "CASCADE"), ("k2", "x", "h", "CASCADE"), ("k3", "y", "x", "CASCADE")]
    keys += [("k4", "b", "y", "CASCADE"), ("k5", "b", "a", "RESTRICT")]
    writer = Writer(db, schema(keys, "hxyab", lambda row: row))
    (verdict, message), works = await verdicts(db, writer, "DELETE FROM h WHERE id = 1", 1)
    has_known_order = db.is_postgresql or (db.is_mysql and (await open_catalog(writer.client)).cascades.has_known_order)
    assert verdict == ("refused" if has_known_order else "warned")
    assert not works or not has_known_order
    assert "Delete from b first" in message
    await writer.round_trip("DELETE FROM b WHERE id = 1", "DELETE FROM h WHERE id = 1")


@on_all_databases
async def test_only_deletions_that_fail_are_refused_and_none_fails_without_a_warning(db):
    scripts = []
    for seed in range(int(os.environ.get("DATABASE_EXAMPLES", "10"))):
        chance = random.Random(seed)
        tables = [f"s{seed}_{index}" for index in range(4)]
        names = [f"k{seed}_{index}" for index in chance.sample(range(9), 9)]
        keys = [(names.pop(), tables[n], chance.choice(tables[:n]), "CASCADE") for n in (1, 2, 3)]
        for n in chance.choices((1, 2, 3), k=3):
            keys.append((names.pop(), tables[n], chance.choice(tables[: n + 1]), chance.choice(RULES)))
        scripts.append(schema(keys, tables, lambda row, chance=chance: chance.choice([row, row, 1, "NULL"])))
    writer = Writer(db, "; ".join(scripts))
    seen = set()
    for seed, script in enumerate(scripts):
        rows = 1 + seed % 2
        (verdict, _), works = await verdicts(db, writer, f"DELETE FROM s{seed}_0 WHERE id <= {rows}", rows)
        assert verdict in ("warned", "done" if works else "refused"), script
        seen.add(verdict)
    assert seen > {"done"}


async def test_cascades_that_are_too_deep_for_mysql_are_refused(my):
    chain = ", ".join(f"({row}, {row - 1})" for row in range(2, 17))
    writer = Writer(
        my,
        f"""CREATE TABLE t (id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES t (id) ON DELETE CASCADE);
        INSERT INTO t VALUES (1, NULL), {chain}""",
    )
    assert "more than 15 levels" in (await writer.refused(writer.propose("DELETE FROM t WHERE id = 1"))).message
    await writer.round_trip("DELETE FROM t WHERE id = 2")


async def test_a_row_that_blocks_its_own_deletion_on_mysql_is_refused(my):
    writer = Writer(
        my,
        """CREATE TABLE t (id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES t (id));
        INSERT INTO t VALUES (1, 1)""",
    )
    assert (await writer.refused(writer.propose("DELETE FROM t"))).code == "constraint_violated"
    await writer.round_trip("UPDATE t SET parent = NULL", "DELETE FROM t")


async def test_cascaded_rows_are_not_taken_for_deletions_by_a_trigger(my):
    """MySQL 9.6 counts them in the session's deletions, and earlier releases do not."""
    writer = Writer(
        my,
        f"""{schema([("k", "child", "parent", "CASCADE")], ["parent", "child"], lambda row: 1)};
        CREATE TABLE cache (id int PRIMARY KEY, owner int); INSERT INTO cache {numbers(10_001)} SELECT i, 0 FROM n;
        CREATE TRIGGER tidy AFTER DELETE ON parent FOR EACH ROW DELETE FROM cache WHERE owner = OLD.id""",
    )
    await (await writer.run("DELETE FROM parent WHERE id = 1")).undo()
    my.sql("UPDATE cache SET owner = 1 WHERE id = 5000")
    assert (await writer.refused(writer.run("DELETE FROM parent WHERE id = 1"))).code == "not_undoable"


async def test_the_page_names_the_triggers_of_cascaded_rows_if_the_server_fires_them(my, monkeypatch):
    writer = Writer(
        my,
        f"""{schema([("k", "child", "parent", "CASCADE")], ["parent", "child"], lambda row: 1)};
        CREATE TABLE log (id int PRIMARY KEY);
        CREATE TRIGGER gone AFTER DELETE ON child FOR EACH ROW INSERT INTO log VALUES (OLD.id)""",
    )
    variables = "SELECT 'version', '9.7.0' UNION SELECT 'innodb_native_foreign_keys', '{}' UNION SELECT '{}', 'ON'"
    for native, note in (("OFF", "These also run: trigger gone on child."), ("ON", "Rows that a foreign key changes")):
        monkeypatch.setattr(
            "adapters.database.mysql.catalog.CASCADE_VARIABLES", variables.format(native, "enable_cascade_triggers")
        )
        notes = (await writer.propose("DELETE FROM parent WHERE id = 1")).preview.changes.notes
        assert [each[: len(note)] for each in notes if "gone" in each] == [note]
