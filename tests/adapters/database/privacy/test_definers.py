"""After a first setup, agents can call only the SECURITY DEFINER functions that the operator included."""

import pytest

from server.configuration.loader import load_config
from server.setup.database_privacy import find_open_databases
from tests.adapters.database.wrapping import change, section, wrap, wrapped
from tests.support.connectors import connected
from tests.support.database.reads import client_of, query, refusal

pytestmark = pytest.mark.services
SHOP = """
CREATE TABLE users (id integer PRIMARY KEY, name text, tenant integer, password_hash text);
INSERT INTO users VALUES (1, 'Ann', 7, 'hidden-value');
CREATE FUNCTION peek(integer) RETURNS text IMMUTABLE SECURITY DEFINER LANGUAGE sql
  AS 'SELECT password_hash FROM users WHERE id = $1';
CREATE FUNCTION indirect() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN peek(1); END';
CREATE FUNCTION loud(text) RETURNS text LANGUAGE sql AS 'SELECT upper($1)';
CREATE VIEW shown AS SELECT indirect() AS v;
CREATE FUNCTION tenant() RETURNS integer SECURITY DEFINER LANGUAGE sql AS 'SELECT 7';
ALTER TABLE users ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON users USING (tenant = tenant());
"""


async def test_a_function_is_refused_until_it_is_included(pg, desk):
    pg.sql(SHOP)
    assert any("public.peek()" in note for note in (await wrapped(desk, pg))["notes"])
    client = client_of(desk, pg)
    for sql in (
        "SELECT peek(1)",
        'SELECT * FROM public."peek" /* */ (1)',
        "SELECT (id).peek FROM users",
        r'SELECT U&"\0070eek"(1)',
        "SELECT indirect()",
        "TABLE shown",
        "EXPLAIN VERBOSE SELECT peek(1)",
        "SELECT query_to_xml('SELECT peek(1)', true, true, '')",
        "SELECT query_to_xml('SELECT pe' || 'ek(1)', true, true, '')",
    ):
        assert "SECURITY DEFINER" in (await refusal(client, sql)).message, sql
    ordinary = "SELECT loud(name), u.tenant, 'peek(1)' FROM users u"
    assert (await query(client, ordinary))["rows"] == [["ANN", "7", "peek(1)"]]
    async with connected(desk) as agent:
        copying = {"arguments": change("UPDATE users SET name = peek(1)"), "preview": True}
        assert "SECURITY DEFINER" in str(await agent.send("propose_shop_sql", copying))

    assert "public.peek()" in (await wrap(desk, pg, "--include", "peak()")).document["error"]["fix"]
    await wrapped(desk, pg, "--include", "peek()")
    await wrapped(desk, pg)
    assert (await query(client_of(desk, pg), "TABLE shown"))["rows"] == [["hidden-value"]]
    assert (await refusal(client_of(desk, pg), "SELECT tenant()")).code == "left_out"
    await wrapped(desk, pg, "--leave-out", "public.peek()")
    assert "include" not in section(desk)


async def test_an_earlier_home_keeps_its_functions_and_gets_one_step(pg, desk):
    pg.sql(SHOP)
    await wrapped(desk, pg)
    desk.settings.write_text(desk.settings.read_text().replace("limit_functions = true\n", ""))
    assert (await query(client_of(desk, pg), "SELECT tenant()"))["rows"] == [["7"]]
    (item,) = find_open_databases(load_config(desk.home))
    assert "limit_functions = true" in item.step
