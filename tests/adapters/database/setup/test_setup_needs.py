"""Setup grants what types, defaults, policies and triggers need, and says what it cannot grant or hide."""

from tests.adapters.database.wrapping import change, doctors_warnings, rows_as, wrapped
from tests.adapters.database.writing import Writer
from tests.support.connectors import connected

TRIGGER_IN_UTIL = """
CREATE SCHEMA util; CREATE FUNCTION util.clean(text) RETURNS text LANGUAGE sql AS 'SELECT lower($1)';
CREATE TABLE post (id integer PRIMARY KEY, title text, slug text);
CREATE FUNCTION slug() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.slug := util.clean(NEW.title); RETURN NEW; END';
CREATE TRIGGER slug BEFORE INSERT OR UPDATE ON post FOR EACH ROW EXECUTE FUNCTION slug();
INSERT INTO post VALUES (1, 'A'), (2, 'B');
"""
# Nothing here is open to PUBLIC, and each object is reached in another way.
LOCKED_DOWN = """
ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
CREATE SCHEMA kinds; CREATE SCHEMA "Odd One"; CREATE SCHEMA deep; CREATE SCHEMA history; CREATE SCHEMA unused;
CREATE FUNCTION deep.is_short(text) RETURNS boolean IMMUTABLE LANGUAGE sql AS 'SELECT length($1) < 9';
CREATE DOMAIN kinds.code AS text CHECK (deep.is_short(VALUE)); CREATE TYPE kinds.mood AS ENUM ('good', 'bad');
CREATE SEQUENCE history.numbers; CREATE TABLE history.log (n bigint DEFAULT nextval('history.numbers'), note text);
CREATE TABLE history.line_archive (id integer); CREATE TABLE history.by_rule (id integer);
CREATE TABLE history.by_argument (id integer); CREATE TABLE history.untouched (id integer);
CREATE FUNCTION deep.write(text) RETURNS void LANGUAGE sql AS 'INSERT INTO history.log (note) VALUES ($1)';
CREATE FUNCTION "Odd One"."Note"(t text) RETURNS void LANGUAGE plpgsql SET search_path = deep AS
  'BEGIN PERFORM write(t); END';
CREATE FUNCTION deep.stamp() RETURNS text LANGUAGE sql AS 'SELECT ''stamp''';
CREATE FUNCTION deep.fold(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN lower($1); END';
CREATE FUNCTION unused.f() RETURNS integer LANGUAGE sql AS 'SELECT 1';
CREATE TABLE item (id integer PRIMARY KEY, code kinds.code, moods kinds.mood[], stamp text DEFAULT deep.stamp());
CREATE INDEX ON item (deep.fold(stamp));
CREATE TABLE history.line (id integer REFERENCES item ON DELETE CASCADE);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
  -- it's not unused.f() that writes history.untouched
  PERFORM "Odd One"."Note"(TG_OP); EXECUTE format('INSERT INTO %s VALUES (1)', TG_ARGV[0]); RETURN NULL; END$$;
CREATE TRIGGER note AFTER INSERT ON item FOR EACH ROW EXECUTE FUNCTION note('history.by_argument');
CREATE FUNCTION archive() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
  EXECUTE format('INSERT INTO %I.%I VALUES (1)', TG_TABLE_SCHEMA, TG_TABLE_NAME || '_archive'); RETURN NULL; END$$;
CREATE TRIGGER archive AFTER DELETE ON history.line FOR EACH ROW EXECUTE FUNCTION archive();
CREATE FUNCTION deep.checked(integer) RETURNS integer LANGUAGE sql AS 'SELECT $1';
CREATE RULE copy AS ON UPDATE TO item DO ALSO INSERT INTO history.by_rule VALUES (deep.checked(NEW.id));
INSERT INTO item VALUES (1); INSERT INTO history.line VALUES (1);
"""


async def test_a_trigger_that_calls_into_another_schema_runs_in_a_change_and_its_undo(pg):
    writer = Writer(pg, TRIGGER_IN_UTIL)
    await writer.round_trip("DELETE FROM post WHERE id = 2")
    await writer.run("UPDATE post SET title = 'C' WHERE id = 1")
    assert pg.sql("SELECT slug FROM post ORDER BY id") == [("c",), ("b",)]


async def test_a_type_in_another_schema_compares_and_is_restored_as_for_the_owner(pg, desk):
    pg.sql(
        f"""CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions;
        ALTER ROLE {pg.owner} SET search_path = public, extensions;
        CREATE TABLE person (id integer PRIMARY KEY, email extensions.citext); INSERT INTO person VALUES (1, 'Ann@x')"""
    )
    await wrapped(desk, pg)
    async with connected(desk) as agent:
        deleted = await agent.approve(
            await agent.propose("shop_sql", change("DELETE FROM person WHERE email = 'ANN@X'"))
        )
        assert pg.sql("TABLE person") == []
        assert (await agent.undo(deleted))["state"] == "SUCCESS"
    assert pg.sql("TABLE person") == [(1, "Ann@x")]


async def test_the_writer_gets_what_it_reaches_and_the_reader_nothing_that_writes(pg, desk):
    pg.sql(LOCKED_DOWN)
    await wrapped(desk, pg, "--leave-out", "history")
    for sql in (
        "INSERT INTO item (id, code, moods) VALUES (2, 'x'::kinds.code, '{good}'::kinds.mood[])",
        "UPDATE item SET code = 'y'",
        "DELETE FROM item",
    ):
        assert rows_as(desk, pg, "writer", sql) == [], sql
    tables = ("log", "by_argument", "by_rule", "line_archive")
    assert [len(pg.sql(f"TABLE history.{name}")) for name in tables] == [2, 2, 2, 1]
    assert rows_as(desk, pg, "reader", "SELECT 'x'::kinds.code") == [("x",)]
    for sql in ("TABLE history.log", "SELECT deep.write('x')", "SELECT deep.stamp()", "SELECT unused.f()"):
        assert rows_as(desk, pg, "reader", sql) == "denied", sql
    for sql in ("TABLE history.untouched", "SELECT unused.f()"):
        assert rows_as(desk, pg, "writer", sql) == "denied", sql
    assert await doctors_warnings(desk) == {}


async def test_setup_and_doctor_name_what_the_owner_cannot_grant(pg, desk):
    pg.sql(TRIGGER_IN_UTIL + "CREATE TABLE page (LIKE post); CREATE TABLE plain (id integer)")
    pg.sql("CREATE TRIGGER slug BEFORE UPDATE ON page FOR EACH ROW EXECUTE FUNCTION slug()")
    pg.sql(f"ALTER SCHEMA util OWNER TO remit; GRANT USAGE ON SCHEMA util TO {pg.owner}", as_superuser=True)
    (note,) = [each for each in (await wrapped(desk, pg))["notes"] if "util" in each]
    assert "changing public.page, public.post can fail" in note
    assert "public.slug SECURITY DEFINER" in note
    assert await doctors_warnings(desk) == {"privileges_missing": note}
    pg.sql(note.partition("run: ")[2], as_superuser=True)
    assert rows_as(desk, pg, "writer", "UPDATE post SET title = 'C'") == []
    assert await doctors_warnings(desk) == {}
    pg.sql("REVOKE SELECT ON pg_publication FROM PUBLIC", as_superuser=True)
    assert list(await doctors_warnings(desk)) == ["check_incomplete"]


async def test_setup_and_doctor_name_credentials_in_definitions_and_open_tables_of_extensions(pg, desk):
    pg.sql(
        """
        CREATE TABLE post (id integer PRIMARY KEY); CREATE SCHEMA net; CREATE TABLE net.response (body text);
        GRANT USAGE ON SCHEMA net TO PUBLIC; GRANT SELECT ON net.response TO PUBLIC;
        CREATE FUNCTION request() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER plain AFTER INSERT ON post FOR EACH ROW EXECUTE FUNCTION request('https://example.com', 'token');
        CREATE TRIGGER hook AFTER INSERT ON post FOR EACH ROW
          EXECUTE FUNCTION request('https://example.com', '{"Authorization": "Bearer made-up-key"}');
        CREATE FUNCTION header() RETURNS text LANGUAGE sql AS $$SELECT 'Bearer made-up-key'$$;
        CREATE FUNCTION built(key text) RETURNS text LANGUAGE sql AS $$SELECT 'Bearer ' || key$$"""
    )
    pg.sql("ALTER EXTENSION plpgsql ADD TABLE net.response; CREATE EXTENSION dblink", as_superuser=True)
    notes = " ".join((await wrapped(desk, pg))["notes"])
    for said in (notes, (await doctors_warnings(desk))["reachable_by_reads"]):
        assert all(name in said for name in ("trigger hook on post", "function header", "net.response", "dblink"))
        assert not any(name in said for name in ("made-up-key", "plain", "built"))
