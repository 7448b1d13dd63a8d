"""Setup's choices for tables with row security."""

import io

from tests.adapters.database.beds import PASSWORD, verifier
from tests.adapters.database.wrapping import change, doctors_warnings, rows_as, section, target, unwrap, wrap, wrapped
from tests.support.connectors import connected

TENANTS = """
CREATE TABLE firm (id integer PRIMARY KEY, name text); INSERT INTO firm VALUES (1, 'One'), (2, 'Two');
CREATE TABLE todo (id integer PRIMARY KEY); INSERT INTO todo VALUES (1), (2);
ALTER TABLE firm ENABLE ROW LEVEL SECURITY; ALTER TABLE todo ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON firm USING (id = current_setting('app.firm')::int);
"""


def policies(pg):
    return [name for (name,) in pg.sql("SELECT tablename FROM pg_policies WHERE policyname LIKE 'remit%' ORDER BY 1")]


async def answer(desk, pg, monkeypatch, typed):
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    return await desk.asks("wrap", "shop", "--database", target(pg))


async def test_yes_alone_adds_no_policy_and_prints_one_for_each_table(pg, desk):
    pg.sql(TENANTS)
    notes = " ".join((await wrapped(desk, pg))["notes"])
    assert notes.count("CREATE POLICY") == 2
    assert "--setting app.firm=" in notes
    assert policies(pg) == []
    assert rows_as(desk, pg, "reader", "TABLE todo") == []
    warning = (await doctors_warnings(desk))["rows_hidden"]
    assert "public.todo" in warning
    assert "app.firm" in warning


async def test_the_one_question_opens_all_tables_until_remit_is_removed(pg, desk, monkeypatch):
    pg.sql(
        TENANTS
        + """
        CREATE TABLE log (note text); ALTER TABLE log ENABLE ROW LEVEL SECURITY;
        CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log VALUES (1); RETURN NEW; END';
        CREATE TRIGGER log AFTER INSERT ON todo FOR EACH ROW EXECUTE FUNCTION log()"""
    )
    for typed in ("", "n\n"):
        assert (await answer(desk, pg, monkeypatch, typed)).document["error"]["code"] == "not_confirmed"
    assert (await answer(desk, pg, monkeypatch, "all\n")).code == 0
    pg.sql("CREATE TABLE later (id integer); ALTER TABLE later ENABLE ROW LEVEL SECURITY")
    await wrapped(desk, pg, "--no-all-rows", "--leave-out", "log")
    assert policies(pg) == []
    await wrapped(desk, pg, "--all-rows")
    assert policies(pg) == ["firm", "later", "log", "todo"]
    assert await doctors_warnings(desk) == {}
    async with connected(desk) as agent:
        assert "'Two'" in str(await agent.read("shop_sql", sql="SELECT name FROM firm"))
        for sql in ("INSERT INTO todo VALUES (3)", "UPDATE firm SET name = 'Second' WHERE id = 2"):
            assert (await agent.approve(await agent.propose("shop_sql", change(sql))))["state"] == "SUCCESS"
    assert pg.sql("SELECT count(*) FROM log") == [(1,)]
    await unwrap(desk, pg)
    assert pg.sql("SELECT policyname FROM pg_policies") == [("own",)]


async def test_a_fixed_tenant_applies_to_reads_and_changes_through_a_pooler(pg, desk, monkeypatch):
    pg.sql(TENANTS)
    assert (await wrap(desk, pg, "--setting", "role=postgres")).document["error"]["code"] == "usage"
    assert (await answer(desk, pg, monkeypatch, "app.firm=2\n")).code == 0
    with pg.pooled() as url:
        await wrapped(desk, pg, "--setting", "app.note=it's a \\", url=url)
        async with connected(desk) as agent:
            read = await agent.read("shop_sql", sql="SELECT name || current_setting('app.note') FROM firm")
            assert repr([["Twoit's a \\"]]) in str(read)
            await agent.approve(await agent.propose("shop_sql", change("UPDATE firm SET name = 'Mine'")))
    assert pg.sql("SELECT name FROM firm ORDER BY id") == [("One",), ("Mine",)]
    assert policies(pg) == []
    await wrapped(desk, pg, "--setting", "app.note=")
    assert section(desk)["policy_settings"] == ["app.firm=2"]


async def test_policies_get_their_functions_but_no_left_out_table(pg, desk):
    pg.sql(
        TENANTS
        + """
        CREATE SCHEMA private;
        CREATE FUNCTION private.me() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
        REVOKE EXECUTE ON FUNCTION private.me FROM PUBLIC; CREATE POLICY mine ON todo USING (id = private.me());
        CREATE TABLE member (id integer); ALTER POLICY own ON firm USING (id IN (SELECT id FROM member))"""
    )
    notes = (await wrapped(desk, pg, "--leave-out", "member"))["notes"]
    assert rows_as(desk, pg, "reader", "TABLE todo") == [(1,)]
    assert rows_as(desk, pg, "reader", "TABLE firm") == "denied"
    assert any("public.firm" in note and "policies read public.member" in note for note in notes)
    await wrapped(desk, pg, "--all-rows")
    assert len(rows_as(desk, pg, "reader", "TABLE firm")) == 2


async def test_what_all_rows_cannot_open_is_named_and_existing_logins_lose_the_policies(pg, desk, monkeypatch):
    logins = [f"{pg.name}_r", f"{pg.name}_w"]
    pg.sql(TENANTS + "".join(f"CREATE ROLE {each} LOGIN PASSWORD '{verifier(PASSWORD)}';" for each in logins))
    pg.sql(f"GRANT SELECT ON firm, todo TO {logins[0]}; CREATE POLICY few ON firm AS RESTRICTIVE USING (id < 2)")
    pg.sql("ALTER TABLE todo OWNER TO remit", as_superuser=True)
    monkeypatch.setenv("PW", PASSWORD)
    existing = ("--reader", f"{logins[0]}=PW", "--writer", f"{logins[1]}=PW")
    notes = (await wrapped(desk, pg, "--all-rows", *existing))["notes"]
    assert any("still limits public.todo" in note for note in notes)
    assert any("Restrictive policies still limit public.firm" in note for note in notes)
    assert "public.todo" in (await doctors_warnings(desk))["rows_hidden"]
    assert policies(pg) == ["firm"]
    await unwrap(desk, pg)
    assert policies(pg) == []
