"""The usual clean-ups, as people write them, give the tables that plain SQL gives and can be undone."""

from dataclasses import replace

import pytest

from adapters.database.batches.tool import SQL_TOOL, SqlArguments
from tests.adapters.database.batches.running import propose, same_as_direct
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, arguments, dump, hiding, numbers

CONTACTS = f"""
CREATE TABLE contact (id integer PRIMARY KEY, email integer, city varchar(20), notes integer);
CREATE TABLE note (id integer PRIMARY KEY, contact_id integer REFERENCES contact ON DELETE CASCADE);
{numbers(60)} INSERT INTO contact SELECT i, i % 20, CASE WHEN i <= 20 THEN 'it''s; ä' END, 0 FROM n;
{numbers(90)} INSERT INTO note SELECT i, 1 + i % 50 FROM n;
"""
ARCHIVE = "CREATE TABLE archive (id integer PRIMARY KEY, email integer, city varchar(20), notes integer);"
MOVE = "WITH moved AS (DELETE FROM contact WHERE id > 10 RETURNING *) INSERT INTO archive SELECT * FROM moved"
THREADS = f"""
CREATE TABLE post (id integer PRIMARY KEY, thread integer, parent integer REFERENCES post);
{numbers(80)} INSERT INTO post SELECT i, i % 10, NULL FROM n;
UPDATE post SET parent = CASE WHEN id <= 30 THEN id + 10 WHEN id > 40 THEN id - 10 END;
"""


@on_all_databases
async def test_duplicates_are_removed(db):
    writer = Writer(db, CONTACTS)
    before = dump(db)
    is_later = "a.email = b.email AND a.id > b.id"
    self_join = f"DELETE FROM contact a USING contact b WHERE {is_later}"
    if db.is_mysql:
        self_join = f"DELETE a FROM contact a JOIN contact b ON {is_later}"
    elif db.is_sqlite:
        self_join = f"DELETE FROM contact AS a WHERE EXISTS (SELECT 1 FROM contact b WHERE {is_later})"
    ranked = "SELECT id, row_number() OVER (PARTITION BY email ORDER BY id) AS place FROM contact"
    for sql in (
        "DELETE FROM contact WHERE id NOT IN (SELECT min(id) FROM contact GROUP BY email)",
        self_join,
        f"DELETE FROM contact WHERE id IN (SELECT id FROM ({ranked}) r WHERE place > 1)",
    ):
        change = await (await propose(writer, sql, 40)).apply()
        assert db.sql("SELECT count(*), max(id) FROM contact") == [(20, 20)]
        assert "can affect the conditions" in change.text
        await change.undo()
        assert dump(db) == before


@on_all_databases
async def test_backfills_and_recounts(db):
    writer = Writer(db, CONTACTS)
    counts = "(SELECT contact_id, count(*) AS total FROM note GROUP BY contact_id) s"
    recount = f"UPDATE contact SET notes = total FROM {counts} WHERE contact_id = id AND email BETWEEN 0 AND 99"
    backfill = "UPDATE contact AS a SET city = b.city FROM contact b WHERE b.id = a.email + 1 AND a.city IS NULL"
    if db.is_mysql:
        recount = f"UPDATE contact JOIN {counts} ON contact_id = id SET notes = total WHERE email BETWEEN 0 AND 99"
        backfill = "UPDATE contact a JOIN contact b ON b.id = a.email + 1 SET a.city = b.city WHERE a.city IS NULL"
    assert "values of notes are computed at the start" in (await same_as_direct(writer, recount, 50)).text
    await same_as_direct(writer, backfill, 40)
    highest = "(SELECT m FROM (SELECT max(notes) AS m FROM contact) x)"
    await same_as_direct(writer, f"UPDATE contact SET notes = notes + {highest}, email = email + notes", 60)


@on_all_databases
async def test_rows_are_copied_into_another_table_and_into_their_own(db):
    writer = Writer(db, CONTACTS + ARCHIVE)
    change = await same_as_direct(writer, "INSERT INTO archive SELECT * FROM contact WHERE id > 10", 50)
    assert change.result.data["inserted"] == sum(each.count for each in change.changes) == 50
    await same_as_direct(
        writer, "INSERT INTO contact (id, notes) SELECT email + 100, count(*) FROM contact GROUP BY email", 20
    )
    for sql, cause in (
        ("INSERT INTO archive (id) SELECT id FROM note", "50 rows of archive, id would not be unique"),
        ("INSERT INTO note SELECT id + 100, id FROM note", "no row of contact"),
    ):
        assert cause in (await writer.refused(propose(writer, sql, 90))).message


@on_all_databases
async def test_rows_are_moved_to_an_archive(db):
    writer = Writer(db, CONTACTS + ARCHIVE)
    direct = "INSERT INTO archive SELECT * FROM contact WHERE id > 10; DELETE FROM contact WHERE id > 10"
    change = await same_as_direct(writer, MOVE, 50, direct)
    assert change.preview.facts["tables"] == ["archive", "contact", "note"]
    assert change.result.data["inserted"] == 50


@on_all_databases
async def test_the_archive_gets_each_row_as_it_was_deleted(db):
    writer = Writer(db, CONTACTS + "CREATE TABLE archive (id integer, place varchar(20), moved_at timestamp NULL)")
    sql = """WITH gone AS (DELETE FROM contact WHERE notes = 0 RETURNING contact.id, upper(city) AS place)
    INSERT INTO archive SELECT g.*, CURRENT_TIMESTAMP FROM gone g;"""
    db.sql("UPDATE contact SET city = 'new' WHERE id = 50")
    change = await propose(writer, sql, 60)
    db.sql("UPDATE contact SET city = 'newer' WHERE id = 49")
    await change.choose()
    db.sql("UPDATE contact SET city = 'newer' WHERE id = 51")
    before = dump(db)
    await change.apply()
    assert db.sql("SELECT id, place FROM archive WHERE id IN (49, 50, 51)") == [(50, "NEW")]
    assert db.sql("SELECT count(moved_at), (SELECT count(*) FROM contact) FROM archive") == [(58, 2)]
    await change.undo()
    assert dump(db) == before


@on_all_databases
async def test_a_move_cannot_reveal_a_column_or_drop_rows(db):
    writer = Writer(db, CONTACTS + ARCHIVE, **hiding(db, "contact.city"))
    assert (await writer.refused(propose(writer, MOVE, 50))).code == "left_out"
    assert "each deleted row" in (await writer.refused(propose(writer, f"{MOVE} WHERE id > 20", 50))).message


@on_all_databases
async def test_rows_with_a_secret_key_are_changed_without_showing_it(db):
    rows = ", ".join(f"('SECRET{number}', {number % 3}, 1)" for number in range(60))
    schema = f"""CREATE TABLE account (id integer PRIMARY KEY); INSERT INTO account VALUES (1);
    CREATE TABLE django_session (
      session_key varchar(40) PRIMARY KEY, expires integer, owner integer REFERENCES account);
    INSERT INTO django_session VALUES {rows}"""
    writer = Writer(db, schema, **hiding(db, "django_session.session_key"))
    latest = "(SELECT m FROM (SELECT max(expires) AS m FROM django_session) x)"
    await same_as_direct(writer, f"UPDATE django_session SET expires = expires + {latest}", 60)
    change = await (await propose(writer, "DELETE FROM django_session WHERE expires < 4", 40)).choose()
    markers = db.sql(f"SELECT summary, payload FROM {writer.client.settings.marker}".replace('"', ""))
    await change.apply()
    assert db.sql("SELECT count(*), min(expires) FROM django_session") == [(20, 4)]
    assert "could not test" not in change.text
    db.sql("INSERT INTO django_session VALUES ('SECRET0', 9, 1)")
    undo = await change.undo()
    assert db.sql("SELECT count(*) FROM django_session") == [(60,)]
    assert "SECRET" not in repr(
        (markers, change.preview, change.call.progress, change.result, undo.preview, undo.result)
    )


@on_all_databases
async def test_threads_are_deleted_from_their_leaves(db):
    writer = Writer(db, THREADS)
    assert "Rows of post refer" in (await writer.refused(propose(writer, "DELETE FROM post WHERE id < 50", 49))).message
    change = await (await propose(writer, "DELETE FROM post WHERE thread < 8", 64)).choose()
    db.sql("INSERT INTO post VALUES (100, 1, 51)")
    before = dump(db)
    await change.apply()
    assert db.sql("SELECT id FROM post WHERE thread < 8 ORDER BY id") == [(31,), (41,), (51,), (100,)]
    assert change.result.data["skipped"] == 3
    await change.undo()
    assert dump(db) == before
    db.sql("UPDATE post SET parent = 2 WHERE id = 32")
    assert "circle" in (await writer.refused(propose(writer, "DELETE FROM post WHERE thread = 2", 8))).message


@pytest.mark.services
async def test_stored_values_keep_their_postgresql_types(pg):
    schema = """CREATE TABLE t (id uuid PRIMARY KEY, n int, doc json, tags text[], f float8, code char(3), b bit(3));
    CREATE TABLE archive (LIKE t INCLUDING ALL);
    INSERT INTO t SELECT gen_random_uuid(), i, ('[ ' || i || ']')::json, ARRAY[i::text, NULL], i / 7.0, i, i::bit(3)
    FROM generate_series(1, 41) i"""
    writer = Writer(pg, schema)
    columns = "doc, tags, f, code, b"
    await same_as_direct(writer, f"UPDATE t SET ({columns}) = (SELECT {columns} FROM t p WHERE p.n = t.n - 1)", 41)
    change = await same_as_direct(
        writer, "WITH m AS (DELETE FROM t RETURNING *) INSERT INTO archive SELECT * FROM m", 41
    )
    assert change.result.data["inserted"] == 41


async def test_one_transaction_advises_batches_only_for_a_move_that_they_accept(lite):
    writer = Writer(lite, CONTACTS + ARCHIVE)
    call = (await propose(writer, MOVE, 50)).call
    for sql in (MOVE, f"{MOVE} WHERE id > 20"):
        at_once = replace(call, args=SqlArguments(**arguments((sql, 50))), planned={})
        assert ("in_batches" in (await writer.refused(SQL_TOOL.preview(at_once))).message) == (sql == MOVE)
