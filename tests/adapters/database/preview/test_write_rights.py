"""The preview tests the writer's privileges and row security policies, for the change and for its undo."""

import re

import pytest

from tests.adapters.database.writing import Writer

pytestmark = pytest.mark.services

POSTS = """
CREATE TABLE post (id int PRIMARY KEY, title text, slug text); INSERT INTO post VALUES (1, 'a', 'a'), (2, 'b', 'b');
CREATE SCHEMA util; CREATE FUNCTION util.clean(text) RETURNS text LANGUAGE sql AS 'SELECT lower($1)';
"""


def row_trigger(name, event, table, body, options=""):
    return f"""
        CREATE OR REPLACE FUNCTION {name}() RETURNS trigger {options} LANGUAGE plpgsql AS $$ BEGIN {body}; END $$;
        CREATE OR REPLACE TRIGGER {name} {event} ON {table} FOR EACH ROW EXECUTE FUNCTION {name}();"""


def connect_first(pg, schema, afterwards):
    """Return a writer that has none of the rights that the objects of `afterwards` need."""
    writer = Writer(pg, schema)
    pg.sql(afterwards.replace("WRITER", writer.client.settings.writer).replace("READER", writer.client.settings.reader))
    return writer


def follow_advice(pg, message):
    pg.sql(re.search("GRANT .*;", message)[0])


async def refusal(writer, *statements):
    error = await writer.refused(writer.propose(*statements))
    assert error.code == "permission_denied", error.message
    return error.message


async def test_what_a_trigger_calls_decides_the_write_and_the_undo(pg):
    slugged = row_trigger("slugged", "BEFORE INSERT OR UPDATE", "post", "NEW.slug := util.clean(NEW.title); RETURN NEW")
    revoked = "REVOKE ALL ON SCHEMA util FROM WRITER; REVOKE ALL ON FUNCTION util.clean FROM PUBLIC, WRITER"
    writer = connect_first(pg, POSTS + slugged, revoked)
    update = "UPDATE post SET title = 'c' WHERE id = 1"
    for privilege in ('USAGE ON SCHEMA "util"', "EXECUTE ON ROUTINE util.clean(text)"):
        assert privilege in (await writer.propose("DELETE FROM post WHERE id = 2")).irreversible
        message = await refusal(writer, update)
        assert privilege in message
        assert "trigger slugged on post" in message
        follow_advice(pg, message)
    await writer.round_trip(update)
    await writer.round_trip("DELETE FROM post WHERE id = 2")


async def test_only_code_that_runs_as_the_writer_counts(pg):
    writer = connect_first(pg, POSTS, "REVOKE ALL ON SCHEMA util FROM WRITER")
    update = "UPDATE post SET title = 'c' WHERE id = 1"
    call = "PERFORM util.clean('x')"

    def define(body, options=""):
        pg.sql(row_trigger("noted", "AFTER INSERT OR UPDATE OR DELETE", "post", f"{body}; RETURN NULL", options))

    for body, options in (
        (call, "SECURITY DEFINER"),
        (f"-- {call}\n PERFORM 'util.clean(1)'", ""),
        (f"IF (TG_OP = 'INSERT') THEN {call}; ELSIF TG_OP = 'DELETE' AND OLD.id > 0 THEN {call}; END IF", ""),
        (f"IF TG_OP IN ('UPDATE', 'DELETE') THEN RETURN NULL; END IF; {call}", ""),
    ):
        define(body, options)
        await writer.round_trip(update)
    assert "would fail" in (await writer.propose("DELETE FROM post WHERE id = 2")).irreversible

    for body in (f"IF NEW.id = 2 THEN {call}; END IF", f"BEGIN {call}; EXCEPTION WHEN OTHERS THEN NULL; END"):
        define(body)
        proposed = await writer.run(update)
        assert "may need" in proposed.preview.warning
        assert "might fail" in proposed.irreversible

    define(f"IF TG_OP = 'INSERT' THEN NULL; ELSE {call}; END IF")
    assert "util" in await refusal(writer, update)
    define("PERFORM clean('x')", "SET search_path = util")
    assert "util" in await refusal(writer, update)


async def test_tables_sequences_and_types_that_a_change_needs_are_tested(pg):
    writer = connect_first(
        pg,
        "CREATE TABLE post (id int PRIMARY KEY, title text); INSERT INTO post VALUES (1, 'a')",
        f"""CREATE TABLE history (id serial, post int); ALTER TABLE history ENABLE ROW LEVEL SECURITY;
        CREATE SEQUENCE number; ALTER TABLE post ADD number int DEFAULT nextval('number');
        {row_trigger("kept", "AFTER UPDATE", "post", "INSERT INTO history (post) VALUES (NEW.id); RETURN NULL")}""",
    )
    update = "UPDATE post SET title = 'b'"
    follow_advice(pg, await refusal(writer, update))
    assert "policy for INSERT on history" in await refusal(writer, update)
    pg.sql("ALTER TABLE history DISABLE ROW LEVEL SECURITY")
    follow_advice(pg, (await writer.propose(update)).preview.warning)
    await (await writer.run(update)).undo()

    await writer.round_trip("INSERT INTO post VALUES (2, 'b', 2)")
    follow_advice(pg, await refusal(writer, "INSERT INTO post (id) VALUES (2)"))
    await writer.round_trip("INSERT INTO post (id) VALUES (2)")

    pg.sql("CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions")
    pg.sql("ALTER TABLE post ADD mail extensions.citext")
    message = await refusal(writer, "UPDATE post SET mail = 'a'")
    assert "extensions" in message
    assert "left out" not in message
    follow_advice(pg, (await writer.propose("DELETE FROM post")).irreversible)
    await writer.round_trip("DELETE FROM post")

    role = writer.client.settings.writer
    pg.sql(f"REVOKE INSERT, UPDATE ON post FROM {role}; GRANT INSERT (id), UPDATE (number) ON post TO {role}")
    assert 'UPDATE ("title")' in await refusal(writer, update)
    assert 'INSERT ("title")' in (await writer.propose("DELETE FROM post")).irreversible


async def test_the_writers_policies_decide_the_write_and_the_undo(pg):
    writer = connect_first(
        pg,
        "CREATE TABLE price (id int PRIMARY KEY, active boolean); INSERT INTO price VALUES (1, true), (2, false)",
        "ALTER TABLE price ENABLE ROW LEVEL SECURITY; CREATE POLICY readable ON price FOR SELECT USING (true)",
    )
    role = writer.client.settings.writer
    for sql in (
        "UPDATE price SET active = false WHERE id = 1",
        "INSERT INTO price VALUES (3, true)",
        "DELETE FROM price WHERE id = 1",
    ):
        assert "row security" in await refusal(writer, sql)

    pg.sql(f"CREATE POLICY removable ON price FOR DELETE USING (current_user = '{role}')")
    assert "INSERT its rows" in (await writer.propose("DELETE FROM price WHERE id = 1")).irreversible
    pg.sql(f"CREATE POLICY addable ON price FOR INSERT TO {role} WITH CHECK (active)")
    deleted = await writer.round_trip("DELETE FROM price WHERE id = 1")
    assert deleted.preview.changes.notes == ()
    await writer.round_trip("INSERT INTO price VALUES (3, true)")
    assert "INSERT price 3" in await refusal(writer, "INSERT INTO price VALUES (3, NULL)")
    assert "INSERT price 2" in (await writer.propose("DELETE FROM price WHERE id = 2")).irreversible

    pg.sql("CREATE POLICY editable ON price FOR UPDATE USING (active) WITH CHECK (id < 10)")
    assert "UPDATE price 2" in await refusal(writer, "UPDATE price SET active = true WHERE id = 2")
    assert "UPDATE price 10" in await refusal(writer, "UPDATE price SET id = 10 WHERE id = 1")
    assert "UPDATE price 1" in await refusal(writer, "UPDATE price SET active = false WHERE id = 1")
    await writer.round_trip("UPDATE price SET id = 5 WHERE id = 1")
    pg.sql("INSERT INTO price VALUES (20, true)")
    assert "UPDATE price 20" in (await writer.propose("UPDATE price SET id = 6 WHERE id = 20")).irreversible
    pg.sql("CREATE POLICY few ON price AS RESTRICTIVE FOR UPDATE USING (EXISTS (SELECT FROM pg_am WHERE price.id > 1))")
    assert "UPDATE price 1" in await refusal(writer, "UPDATE price SET id = 5 WHERE id = 1")


async def test_the_page_names_filtered_tables_and_errors_name_failing_policies(pg):
    writer = connect_first(
        pg,
        """CREATE TABLE todo (id int PRIMARY KEY, who int, pub boolean);
        INSERT INTO todo VALUES (1, 7, true), (2, 7, false)""",
        """ALTER TABLE todo ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON todo USING (pub);
        CREATE FUNCTION me() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 7; END';
        REVOKE ALL ON FUNCTION me FROM PUBLIC""",
    )
    delete = "DELETE FROM todo WHERE who = 7"
    assert "Row security filters todo" in (await writer.round_trip(delete)).preview.changes.notes[0]
    for condition in ("who = current_setting('app.who')::int", "who = me()"):
        pg.sql(f"ALTER POLICY own ON todo USING ({condition})")
        error = await writer.refused(writer.propose((delete, 2)))
        assert error.code == "policy_failed"
        assert "policy own on todo" in error.message

    settings = writer.client.settings
    pg.sql(f"CREATE POLICY remit ON todo TO {settings.reader}, {settings.writer} USING (true)")
    assert (await writer.round_trip((delete, 2))).preview.changes.notes == ()


async def test_a_cascade_needs_only_to_be_visible_to_the_writer(pg):
    writer = connect_first(
        pg,
        """CREATE TABLE list (id int PRIMARY KEY); INSERT INTO list VALUES (1);
        CREATE TABLE item (id int PRIMARY KEY, list int REFERENCES list ON DELETE CASCADE);
        INSERT INTO item VALUES (1, 1)""",
        "ALTER TABLE item ENABLE ROW LEVEL SECURITY; CREATE POLICY readable ON item FOR SELECT TO READER USING (true)",
    )
    assert "Row security on item" in await refusal(writer, "DELETE FROM list")
    pg.sql("ALTER POLICY readable ON item TO PUBLIC")
    assert "INSERT its rows" in (await writer.run("DELETE FROM list")).irreversible
    assert pg.sql("SELECT count(*) FROM item") == [(0,)]


async def test_values_from_the_applications_session_are_tested(pg):
    writer = Writer(
        pg,
        """CREATE SCHEMA auth;
        CREATE FUNCTION auth.uid() RETURNS int STABLE LANGUAGE sql
          AS $$ SELECT current_setting('app.uid', true)::int $$;
        CREATE TABLE invite (id int PRIMARY KEY, sender int NOT NULL DEFAULT auth.uid(), note text);
        INSERT INTO invite VALUES (1, 7)""",
    )
    error = await writer.refused(writer.propose("INSERT INTO invite (id) VALUES (2)"))
    assert (error.code, "Give the column a value" in error.message) == ("constraint_violated", True)
    await writer.round_trip("INSERT INTO invite VALUES (2, 7)")

    pg.sql(row_trigger("signed", "BEFORE INSERT", "invite", "NEW.sender = auth.uid(); RETURN NEW"))
    pg.sql(row_trigger("logged", "AFTER UPDATE", "invite", "PERFORM current_setting('app.uid'); RETURN NULL"))
    assert "trigger signed" in (await writer.refused(writer.propose("INSERT INTO invite VALUES (2, 7)"))).message
    assert "invite.sender must not be null" in (await writer.propose("DELETE FROM invite")).irreversible
    assert "setting app.uid" in await refusal(writer, "UPDATE invite SET note = 'n'")

    writer = Writer(pg, policy_settings=("app.uid=9",))
    await writer.round_trip("UPDATE invite SET note = 'n'")
    await writer.round_trip("DELETE FROM invite")
