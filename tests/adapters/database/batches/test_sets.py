"""Rows that are saved and restored by sets come back exactly, whatever their values, keys and triggers."""

from itertools import zip_longest

import pytest

from adapters.database.batches import changing, pacing
from tests.adapters.database.batches.running import items, propose, trigger
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, dump, hiding, numbers

POSTGRESQL_VALUES = {
    "text": ["E'a''\\\\\"\\n\\t;$1 😀'", "'null'", "''"],
    "varchar": [r"E'\x1f,'", r"E'\x1fn'", r"E'\x1fe\x1f'", "'NULL'"],
    "name": ["'a|b'", r"""'\\"'""", "' {,} '", "''"],
    "float8": ["0.1::float8 + 0.2", "'-0'", "'NaN'"],
    "numeric": ["1.500", "1e40"],
    "json": ["'null'", r"""'{"a":  "\u0000", "a": 1}'"""],
    "text[]": ["""'[0:1]={NULL,"NULL"}'"""],
    "bytea": [r"'\x00ff'"],
    "char(4)": ["'a'"],
    "bit(3)": ["'101'"],
    "interval": ["'1 mon -2 days'"],
    "timestamptz": ["'infinity'", "'2020-10-25 00:30:00.000001+00'"],
    "money": ["'1.25'"],
    "inet": ["'10.0.0.1'"],
}
MYSQL_VALUES = {
    "text": [r"""'a''\\"\n\0;$1 😀'""", "'null'", "''"],
    "varchar(9) CHARACTER SET latin1": ["'é '"],
    "double": ["0.1e0 + 0.2e0", "1e-300"],
    "decimal(40, 3)": ["1234567890123456789012345678901234567.5"],
    "bigint unsigned": ["18446744073709551615"],
    "json": ["'null'", """'{"a": "ü"}'"""],
    "blob": ["X'00ff'", "''"],
    "enum('2', '1')": ["'1'", "'2'"],
    "datetime(6)": ["'2020-10-25 00:30:00.000001'"],
    "timestamp(3) NULL": ["'2020-10-25 00:30:00.001'"],
}
RARE_MYSQL_VALUES = {
    "float": ["0.1"],
    "bit(3)": ["5"],
    "set('a', 'b')": ["'a,b'", "''"],
    "year": ["0"],
    "time(2)": ["'-100:00:00.5'"],
    "point": ["POINT(1, 2)"],
    "mediumtext": ["repeat('x', 200000)"],
}
SQLITE_VALUES = {
    "text": ["'a''\"' || char(0) || '😀'", "'007'", "''"],
    "real": ["0.1 + 0.2", "9e999", "5e-324"],
    "integer": ["-9223372036854775808", "0"],
    "blob": ["X''", "'1'", "1.0"],
}


@pytest.fixture(autouse=True)
def unhurried(monkeypatch):
    monkeypatch.setattr(pacing, "TARGET_S", 30)
    monkeypatch.setattr(pacing, "LIMIT_S", 30)


async def run(writer, sql, rows):
    change = await propose(writer, sql, rows)
    assert change.irreversible == ""
    return await change.apply()


async def round_trip(writer, sql, rows):
    before = dump(writer.db)
    change = await run(writer, sql, rows)
    assert dump(writer.db) != before
    undo = await change.undo()
    assert dump(writer.db) == before
    assert "stored_differently" not in undo.result.data
    return change.result.data


@on_all_databases
async def test_values_come_back_exactly(db):
    tables = {"usual": POSTGRESQL_VALUES}
    if db.is_mysql:
        tables = {"usual": MYSQL_VALUES, "rare": RARE_MYSQL_VALUES}
    elif db.is_sqlite:
        tables = {"usual": {kind: SQLITE_VALUES[kind] for kind in ("text", "integer")}, "rare": SQLITE_VALUES}
    for name, values in tables.items():
        columns = ", ".join(f"c{index} {kind}" for index, kind in enumerate(values))
        rows = zip_longest("1234", *values.values(), fillvalue="NULL")
        db.sql(f"CREATE TABLE {name} (id integer PRIMARY KEY, {columns})")
        db.sql(f"INSERT INTO {name} VALUES ({'), ('.join(map(', '.join, rows))})")
    writer = Writer(db)
    for name, values in tables.items():
        await round_trip(writer, f"UPDATE {name} SET {', '.join(f'c{n} = NULL' for n in range(len(values)))}", 4)
        counts = await round_trip(writer, f"DELETE FROM {name}", 4)
        assert counts["deleted"] == 4


@on_all_databases
async def test_rows_between_the_changed_keys_stay(db):
    schema = f"""{items(60)} UPDATE item SET n = id;
    CREATE TABLE tag (id integer PRIMARY KEY, item_id integer REFERENCES item ON DELETE CASCADE);
    INSERT INTO tag SELECT 100 - id, id FROM item"""
    writer = Writer(db, schema)
    await round_trip(writer, "UPDATE item SET n = 0 WHERE id % 5 = 0", 12)
    assert (await round_trip(writer, "DELETE FROM item WHERE id % 5 > 0", 48))["deleted"] == 96


@pytest.mark.parametrize("step", [1, 3])
@pytest.mark.parametrize(("written", "edit"), [("'a'", "'A'"), ("1", "1.0"), ("1", "'1'"), ("NULL", "''")])
async def test_an_undo_of_a_backfill_notices_an_edit_that_sql_calls_equal(lite, written, edit, step):
    writer = Writer(lite, items(12) + "ALTER TABLE item ADD loose COLLATE NOCASE; UPDATE item SET loose = 7")
    change = await run(writer, f"UPDATE item SET loose = {written} WHERE id % {step} = 0", 12 // step)
    lite.sql(f"UPDATE item SET loose = {edit} WHERE id = 6")
    assert (await change.undo()).result.output == {"left_rows": {"edited": ["item 6"]}}
    assert lite.sql("SELECT id FROM item WHERE loose IS NOT 7") == [(6,)]


@pytest.mark.parametrize("children", ["id", "1 + id * id % 40"])
async def test_an_undo_divides_a_batch_without_dividing_a_family(lite, monkeypatch, children):
    schema = f"""{items(40)} CREATE TABLE tag (id integer PRIMARY KEY, item_id REFERENCES item ON DELETE CASCADE);
    INSERT INTO tag SELECT id, {children} FROM item"""
    writer = Writer(lite, schema)
    before = dump(lite)
    change = await run(writer, "DELETE FROM item", 40)
    monkeypatch.setattr(pacing, "ROWS_MAX", 7)
    assert (await change.undo()).result.data["rows"] == 80
    assert dump(lite) == before


async def test_text_that_is_not_utf8_comes_back(lite):
    writer = Writer(lite, items(30) + "UPDATE item SET note = CAST(X'ff' AS TEXT) WHERE id = 15")
    await (await run(writer, "DELETE FROM item", 30)).undo()
    assert lite.sql("SELECT typeof(note), hex(note) FROM item WHERE id = 15") == [("text", "FF")]


@on_all_databases
async def test_a_row_that_several_keys_reach_is_saved_once(db):
    schema = f"""{items(12)}
    CREATE TABLE pair (a integer REFERENCES item ON DELETE CASCADE, b integer REFERENCES item ON DELETE CASCADE,
      c integer REFERENCES item ON DELETE SET NULL, PRIMARY KEY (a, b));
    CREATE TABLE task (id integer PRIMARY KEY, a integer REFERENCES item ON DELETE SET NULL,
      b integer REFERENCES item ON DELETE SET NULL);
    INSERT INTO pair VALUES (1, 2, 3), (4, 4, 4), (11, 12, 5), (12, 6, NULL);
    INSERT INTO task VALUES (1, 7, 8), (2, 9, 12), (3, 12, 9), (4, 10, 10)"""
    writer = Writer(db, schema)
    before = dump(db)
    change = await run(writer, "DELETE FROM item WHERE id <= 10", 10)
    assert (change.result.data["deleted"], change.result.data["updated"]) == (13, 5)
    db.sql("INSERT INTO item VALUES (2, 9, 9, NULL)")
    assert (await change.undo()).result.data["left"] == 4
    db.sql("DELETE FROM item WHERE id = 2")
    await change.undo()
    assert dump(db) == before


@on_all_databases
async def test_tables_that_refer_to_each_other_come_back_unless_a_parent_is_gone(db):
    lead = "FOREIGN KEY (lead_id) REFERENCES person (id) ON DELETE SET NULL"
    schema = f"""{items(6)}
    CREATE TABLE team (id integer PRIMARY KEY, lead_id integer{f", {lead}" if db.is_sqlite else ""});
    CREATE TABLE person (id integer PRIMARY KEY, team_id integer REFERENCES team ON DELETE CASCADE,
      item_id integer REFERENCES item);
    CREATE TABLE audit (id integer);
    INSERT INTO team SELECT id, NULL FROM item; INSERT INTO person SELECT id, id, id FROM item;
    UPDATE team SET lead_id = id; {"" if db.is_sqlite else f"ALTER TABLE team ADD {lead};"}"""
    writer = Writer(db, schema + trigger(db, "audited", "INSERT ON person", "INSERT INTO audit VALUES (NEW.id)"))
    change = await run(writer, "DELETE FROM team", 6)
    db.sql("DELETE FROM item WHERE id = 3")
    assert (await change.undo()).result.data["left"] == 2
    assert db.sql("SELECT count(*) FROM team JOIN person ON person.id = lead_id AND team_id = team.id") == [(5,)]
    assert db.sql("SELECT count(*) FROM audit") == [(5,)]


@on_all_databases
async def test_counters_and_children_that_triggers_add_are_not_doubled(db):
    schema = f"""{items(20)}
    CREATE TABLE tag (id integer PRIMARY KEY, item_id integer REFERENCES item ON DELETE CASCADE);
    CREATE TABLE profile (id integer PRIMARY KEY REFERENCES item ON DELETE CASCADE, n integer);
    {trigger(db, "counted", "INSERT ON tag", "UPDATE item SET n = n + 1 WHERE id = NEW.item_id")}
    {trigger(db, "profiled", "INSERT ON item", "INSERT INTO profile VALUES (NEW.id, 0)")}
    {numbers(30)} INSERT INTO tag SELECT i, 1 + i % 20 FROM n; INSERT INTO profile SELECT id, id FROM item"""
    counts = await round_trip(Writer(db, schema), "DELETE FROM item", 20)
    assert counts["deleted"] == 70


@on_all_databases
async def test_unique_values_that_rows_pass_on_go_back_in_order(db):
    schema = f"{items(6)} UPDATE item SET n = id; CREATE UNIQUE INDEX place ON item (n)"
    counts = await round_trip(Writer(db, schema), "UPDATE item SET n = n - 1", 6)
    assert counts["updated"] == 6


@pytest.mark.parametrize("sql", ["DELETE FROM item", "UPDATE item SET n = 1"])
async def test_a_row_that_a_trigger_skips_stops_the_change(db, sql):
    head = f"CREATE TRIGGER skip BEFORE {sql.split()[0]} ON item FOR EACH ROW WHEN (OLD.id = 1)"
    code = f"{head} BEGIN SELECT RAISE(IGNORE); END"
    if db.is_postgresql:
        function = "CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'"
        code = f"{function}; {head} EXECUTE FUNCTION skip()"
    writer = Writer(db, items(5) + code)
    assert (await writer.refused((await propose(writer, sql, 5)).apply())).code == "outcome_differs"


async def test_a_deferred_key_leaves_only_the_row_that_breaks_it(db):
    schema = """CREATE TABLE node (id integer PRIMARY KEY, up integer REFERENCES node DEFERRABLE INITIALLY DEFERRED);
    INSERT INTO node VALUES (1, NULL), (2, NULL), (3, 1), (4, 2), (5, 1)"""
    change = await run(Writer(db, schema), "DELETE FROM node WHERE id > 2", 3)
    db.sql("DELETE FROM node WHERE id = 2")
    assert (await change.undo()).result.output == {"left_rows": {"in conflict with a constraint": ["node 4"]}}
    assert db.sql("SELECT id FROM node ORDER BY id") == [(1,), (3,), (5,)]


@on_all_databases
async def test_a_batch_with_too_much_text_shrinks_and_saves_it_encrypted(db, monkeypatch):
    monkeypatch.setattr(changing, "CHUNK_CHARS_MAX", 100)
    writer = Writer(db, items(8) + "UPDATE item SET note = 'HASH-VALUE'", **hiding(db, "item.note"))
    assert (await round_trip(writer, "DELETE FROM item", 8))["batches"] > 1
    assert "HASH-VALUE" not in repr(db.sql(f"SELECT * FROM {writer.client.settings.marker}"))


@on_all_databases
async def test_an_undo_keeps_inserted_rows_that_were_edited_or_are_in_use(db):
    schema = f"""{items(30)}
    CREATE TABLE twin (id integer PRIMARY KEY, n integer DEFAULT 7, up integer REFERENCES twin ON DELETE CASCADE);
    CREATE TABLE tag (id integer PRIMARY KEY REFERENCES twin ON DELETE CASCADE)"""
    sql = "INSERT INTO twin (id) SELECT id FROM item"
    change = await run(Writer(db, schema), sql, 30)
    db.sql("UPDATE twin SET up = 5 WHERE id = 20; INSERT INTO tag VALUES (6)")
    undo = await change.undo()
    assert "referred to by rows of tag" in undo.preview.warning
    assert db.sql("SELECT id FROM twin ORDER BY id") == [(5,), (6,), (20,)]
    db.sql("UPDATE twin SET up = NULL; DELETE FROM tag")
    await change.undo()
    assert db.sql("SELECT id FROM twin") == []


@on_all_databases
async def test_an_undo_removes_only_as_many_identical_rows_as_were_inserted(db):
    schema = f"{items(30)} CREATE TABLE loose (n integer, note text); INSERT INTO loose VALUES (1, NULL), (NULL, NULL)"
    counts = await round_trip(Writer(db, schema), "INSERT INTO loose SELECT nullif(id % 3, 0), note FROM item", 30)
    assert counts["inserted"] == 30


@pytest.mark.services
async def test_an_archived_row_stays_in_the_archive_until_it_can_return(pg):
    writer = Writer(pg, f"{items(30)} CREATE TABLE archive (LIKE item)")
    sql = "WITH moved AS (DELETE FROM item RETURNING *) INSERT INTO archive SELECT * FROM moved"
    change = await run(writer, sql, 30)
    pg.sql("INSERT INTO item VALUES (3, 9, 9, NULL); UPDATE archive SET n = 1 WHERE id = 4")
    await change.undo()
    assert pg.sql("SELECT id FROM archive ORDER BY id") == [(3,), (4,)]
    assert pg.sql("SELECT count(*) FROM item WHERE n = 0") == [(28,)]


async def test_no_undo_is_promised_if_a_trigger_gives_inserted_rows_children(lite):
    schema = f"""{items(5)} CREATE TABLE twin (id integer PRIMARY KEY);
    CREATE TABLE tag (id integer PRIMARY KEY REFERENCES twin ON DELETE CASCADE);
    {trigger(lite, "tagged", "INSERT ON twin", "INSERT INTO tag VALUES (NEW.id)")}"""
    change = await propose(Writer(lite, schema), "INSERT INTO twin SELECT id FROM item", 5)
    assert "tagged" in change.irreversible


@on_all_databases
async def test_an_undo_does_not_name_a_secret_key(db):
    schema = """CREATE TABLE visit (token varchar(20) PRIMARY KEY, age integer);
    INSERT INTO visit VALUES ('SECRET-1', 1), ('SECRET-2', 2)"""
    writer = Writer(db, schema, **hiding(db, "visit.token"))
    await round_trip(writer, "UPDATE visit SET age = 0", 2)
    change = await run(writer, "DELETE FROM visit", 2)
    db.sql("INSERT INTO visit VALUES ('SECRET-2', 9)")
    undo = await change.undo()
    assert "SECRET" not in repr((undo.preview, undo.result.output, undo.result.notice))
    assert db.sql("SELECT token, age FROM visit ORDER BY age") == [("SECRET-1", 1), ("SECRET-2", 9)]
