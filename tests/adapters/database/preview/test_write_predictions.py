"""Changes that would fail after the approval either work, or are refused before it with the reason."""

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, hiding, numbers


async def refusal(writer, code, *statements):
    error = await writer.refused(writer.propose(*statements))
    assert error.code == code, error.message
    return error.message


async def test_checks_and_unique_expressions_are_tested_before_the_approval(db):
    """MySQL has no partial indexes. Its checks and prefix indexes are in test_mysql_preview.py."""
    writer = Writer(
        db,
        """CREATE TABLE mail (id integer PRIMARY KEY, addr varchar(40), owner integer, is_main boolean,
          state text CONSTRAINT known_state CHECK (state IN ('Open', 'Paused')), CHECK (owner > 0 OR NOT is_main));
        CREATE UNIQUE INDEX one_address ON mail (lower(addr) DESC);
        CREATE UNIQUE INDEX one_main ON mail (owner) WHERE is_main;
        INSERT INTO mail VALUES (1, 'a@example.com', 1, true, 'Open'), (2, 'b@example.com', 1, false, NULL)""",
    )
    for statements, part in {
        ("UPDATE mail SET state = 'paused' WHERE id = 1",): "known_state",
        ("UPDATE mail SET owner = 0 WHERE id = 1",): "owner > 0",
        ("INSERT INTO mail (id, state) VALUES (3, '')",): "known_state",
        ("UPDATE mail SET addr = 'B@example.com' WHERE id = 1",): "one_address",
        (("INSERT INTO mail (id, addr) VALUES (3, 'c'), (4, 'C')", 2),): "one_address",
        ("INSERT INTO mail (id, addr) VALUES (3, 'c')", "UPDATE mail SET addr = 'C' WHERE id = 1"): "one_address",
        ("UPDATE mail SET is_main = true WHERE id = 2",): "one_main",
    }.items():
        assert part in await refusal(writer, "constraint_violated", *statements)
    await writer.round_trip("UPDATE mail SET addr = 'A@example.com', state = NULL WHERE id = 1")
    await writer.round_trip(("UPDATE mail SET addr = NULL", 2))
    await writer.round_trip(
        "UPDATE mail SET is_main = false WHERE id = 1", "UPDATE mail SET is_main = true WHERE id = 2"
    )
    await writer.round_trip("DELETE FROM mail WHERE id = 2", "UPDATE mail SET addr = 'B@example.com'")

    deleted = await writer.run("DELETE FROM mail WHERE id = 2")
    db.sql("UPDATE mail SET addr = 'B@example.com'")
    assert (await writer.refused(deleted.propose_undo())).code == "changed_since"


async def test_a_check_on_a_column_with_a_collation_is_left_to_sqlite(lite):
    writer = Writer(
        lite, "CREATE TABLE firm (id integer PRIMARY KEY, state text COLLATE NOCASE CHECK (state = 'Open'))"
    )
    await writer.run("INSERT INTO firm VALUES (1, 'open')")
    assert lite.sql("SELECT state FROM firm") == [("open",)]


@on_all_databases
@pytest.mark.behaviour("readme.no-schema-changes")
async def test_refused_statements_say_what_to_do_instead(db):
    writer = Writer(db, "CREATE TABLE job (id integer PRIMARY KEY, state text)")
    for sql, part in {
        "CALL f(1)": "routine",
        "ALTER TABLE job ADD note text": "migration tool",
        "CREATE TRIGGER t AFTER DELETE ON job BEGIN DELETE FROM job; END": "migration tool",
        "EXPLAIN (COSTS) DELETE FROM job": "query tool",
        "DELETE FROM job WHERE id IN (SELECT id FROM job LIMIT 2 FOR UPDATE SKIP LOCKED)": "Drop the locking clause",
    }.items():
        assert part in await refusal(writer, "unsupported_statement", sql)


@pytest.mark.services
async def test_a_trigger_can_adjust_only_the_columns_that_the_page_names(pg):
    writer = Writer(
        pg,
        """CREATE TABLE member (id serial PRIMARY KEY, mail text CHECK (mail = lower(mail)), name text, note text);
        INSERT INTO member (mail) VALUES ('a');
        CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          IF NEW.note = 'locked' THEN RAISE 'locked'; END IF;
          NEW.mail = lower(NEW.mail); SELECT trim(NEW.name) INTO NEW.name; RETURN NEW; END $$;
        CREATE TRIGGER tidy BEFORE INSERT OR UPDATE ON member FOR EACH ROW EXECUTE FUNCTION tidy()""",
    )
    insert = "INSERT INTO member (mail, name, note) VALUES ('B', ' b ', 'one'), ('C', 'c', 'two')"
    inserted = await writer.round_trip((insert, 2))
    assert "may adjust mail, name, so" in " ".join(inserted.preview.changes.notes)
    assert "Unless a trigger corrects it" in " ".join(inserted.preview.changes.notes)
    stored = [row["values"] for row in inserted.result.output["first_rows"]]
    assert [(row["mail"], row["name"]) for row in stored] == [("b", "b"), ("c", "c")]
    await writer.round_trip("INSERT INTO member VALUES (1, 'D') ON CONFLICT (id) DO UPDATE SET mail = excluded.mail")
    plain = await writer.round_trip("UPDATE member SET note = 'n'")
    assert "adjust" not in " ".join(plain.preview.changes.notes)

    pg.sql(
        """CREATE OR REPLACE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE copy ALIAS FOR NEW;
        BEGIN copy.note := 'other'; RETURN NEW; END $$"""
    )
    unannounced = await writer.refused(writer.run("UPDATE member SET note = 'n'"))
    assert (unannounced.code, "member.note" in unannounced.message) == ("outcome_differs", True)


@pytest.mark.services
async def test_the_applications_functions_work_if_their_code_only_reads_what_agents_can(pg):
    writer = Writer(
        pg,
        """CREATE TABLE job (id int PRIMARY KEY, state text, due date); INSERT INTO job VALUES (1, ' X ', '2000-01-01');
        CREATE TABLE label (id int PRIMARY KEY, name text); INSERT INTO label VALUES (1, 'one');
        CREATE TABLE login (id int PRIMARY KEY, pin text);
        CREATE FUNCTION tidy(text) RETURNS text STABLE LANGUAGE sql RETURN lower(trim($1));
        CREATE FUNCTION label_of(n int) RETURNS text LANGUAGE plpgsql
          AS 'BEGIN RETURN (SELECT tidy(name) FROM label WHERE id = n); END';
        CREATE FUNCTION today() RETURNS date STABLE LANGUAGE sql AS 'SELECT current_date';
        CREATE FUNCTION pin() RETURNS text STABLE LANGUAGE sql AS 'SELECT max(l::text) FROM label, login l';
        CREATE FUNCTION indirect() RETURNS text STABLE LANGUAGE sql AS 'SELECT pin()';
        CREATE FUNCTION clear() RETURNS int LANGUAGE sql AS 'DELETE FROM label RETURNING id';
        CREATE FUNCTION ring() RETURNS text LANGUAGE sql AS $$ SELECT pg_notify('a', 'b')::text $$;
        CREATE FUNCTION run(q text) RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN EXECUTE q INTO q; RETURN q; END'""",
        **hiding(pg, "login.pin"),
    )
    update = "UPDATE job SET state = tidy(state) || label_of(id) WHERE due < today()"
    assert (await writer.round_trip(update)).changes[0].after == {"state": "xone"}
    for call, part in {
        "indirect()": "calls pin, which may read what is left out of login",
        "clear()": "DELETE",
        "ring()": "pg_notify",
        "run('SELECT 1')": "builds",
        "today()": "time",
    }.items():
        assert part in await refusal(writer, "unsafe_function", f"UPDATE job SET state = {call}")
    assert "earlier statement" in await refusal(writer, "unsafe_function", "UPDATE label SET name = ''", update)


@on_all_databases
async def test_a_left_out_column_can_be_set_to_a_constant_and_restored(db, monkeypatch):
    writer = Writer(
        db,
        """CREATE TABLE usr (id integer PRIMARY KEY, name text, password varchar(20) NOT NULL, otp_secret text);
        CREATE TABLE visit (token text PRIMARY KEY, usr_id integer, secret text);
        INSERT INTO usr VALUES (1, 'Ann', 'HASH-1', 'HASH-2'), (2, 'Bob', 'HASH-3', NULL);
        INSERT INTO visit VALUES ('HASH-4', 1, 'HASH-5')""",
        **hiding(db, "usr.password", "usr.otp_secret", "visit.token", "visit.secret"),
    )
    tables = "SELECT * FROM usr ORDER BY id", "SELECT * FROM visit"
    before = [db.sql(each) for each in tables]

    async def written_and_undone(*statements):
        proposed = await writer.run(*statements)
        stored = db.sql(tables[0])
        assert "which agents cannot read" in proposed.preview.warning
        assert not proposed.irreversible
        undo = await proposed.undo()
        assert [db.sql(each) for each in tables] == before
        assert "HASH" not in repr([proposed.preview, proposed.result, undo.preview, undo.result])
        return proposed, stored, undo

    cleared, stored, undo = await written_and_undone(("UPDATE usr SET otp_secret = NULL, password = '!'", 2))
    assert stored == [(1, "Ann", "!", None), (2, "Bob", "!", None)]
    left_out = {"password": "<left out>", "otp_secret": "<left out>"}
    assert [(each.before, each.after) for each in cleared.changes] == [
        (left_out, {"password": "!", "otp_secret": None})
    ] * 2
    assert [each.caution for each in cleared.changes] == ["", ""]
    assert undo.changes[0].before == left_out

    created, stored, _ = await written_and_undone(
        "INSERT INTO usr (id, name, password) VALUES (3, 'Cy', '!')",
        "UPDATE usr SET otp_secret = 'new' WHERE name = 'Cy'",
        "UPDATE usr SET name = 'Cyd' WHERE id = 3",
    )
    assert created.changes[0].after == {"id": 3, "name": "Cy", "password": "!"}
    assert stored[2] == (3, "Cyd", "!", "new")
    await written_and_undone("INSERT INTO usr (id, password) SELECT id + 5, '!' FROM usr WHERE id = 1")
    upsert = "ON DUPLICATE KEY UPDATE" if db.is_mysql else "ON CONFLICT (id) DO UPDATE SET"
    await written_and_undone(f"INSERT INTO usr VALUES (1, '', '!', NULL) {upsert} password = '!'")
    await written_and_undone("UPDATE visit SET secret = NULL")
    await written_and_undone("INSERT INTO visit VALUES ('new', 2, NULL)")

    for sql, code, part in (
        ("DELETE FROM usr WHERE otp_secret IS NULL", "left_out", "usr.otp_secret"),
        ("UPDATE usr SET password = '!' WHERE otp_secret IS NULL", "left_out", "usr.otp_secret"),
        ("UPDATE usr SET otp_secret = password WHERE id = 1", "left_out", "constant"),
        ("INSERT INTO usr (id, password) SELECT 3, name FROM usr WHERE id = 1", "left_out", "constant"),
        ("UPDATE visit SET token = 'new'", "left_out", "identifies"),
        ("UPDATE usr SET password = NULL WHERE id = 1", "constraint_violated", "usr.password"),
        ("INSERT INTO usr (id) VALUES (3)", "constraint_violated", "usr.password"),
    ):
        assert part in await refusal(writer, code, sql)

    changed = await writer.run("UPDATE usr SET password = '!' WHERE id = 1")
    db.sql("UPDATE usr SET password = 'HASH-6' WHERE id = 1")
    assert (await writer.refused(changed.undo())).code == "changed_since"

    monkeypatch.setattr("adapters.database.rows.changes.Budget.__init__.__defaults__", (10, 10**6))
    db.sql(f"{numbers(20)} INSERT INTO usr SELECT i + 2, '', 'HASH', 'HASH' FROM n")
    many = await writer.run(("UPDATE usr SET otp_secret = NULL", 22))
    assert "HASH" not in repr(many.preview)
    assert db.sql("SELECT count(otp_secret) FROM usr") == [(0,)]


@pytest.mark.services
async def test_rows_of_inheriting_tables_are_changed_through_their_parent(pg):
    writer = Writer(
        pg,
        """CREATE TABLE reading (id int PRIMARY KEY, value int);
        CREATE TABLE this_year () INHERITS (reading); CREATE TABLE today (PRIMARY KEY (id)) INHERITS (this_year);
        INSERT INTO reading VALUES (1, 1); INSERT INTO this_year VALUES (2, 2);
        INSERT INTO today VALUES (3, 3), (4, 4)""",
    )
    await writer.round_trip(("UPDATE reading SET value = 0", 4))
    await writer.round_trip("UPDATE reading SET value = 0 WHERE id = 3", "UPDATE today SET value = 0 WHERE id = 4")
    await writer.round_trip("DELETE FROM today WHERE id = 3")
    pg.sql(
        """CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
        CREATE TRIGGER nothing AFTER UPDATE ON today FOR EACH ROW EXECUTE FUNCTION nothing()"""
    )
    assert "today" not in repr((await writer.round_trip(("UPDATE reading SET value = 0", 4))).result)
    deleted = await writer.run(("DELETE FROM reading WHERE id IN (2, 3)", 2))
    assert "inherit" in deleted.irreversible
    assert pg.sql("SELECT id FROM reading ORDER BY id") == [(1,), (4,)]
