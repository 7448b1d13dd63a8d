"""A page promises an undo only as far as row security will allow it."""

import asyncio

import pytest

from tests.adapters.database.batches.running import in_batches, items, propose
from tests.adapters.database.writing import Writer, arguments, dump
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.database.writes import TOOL, home_for

pytestmark = pytest.mark.services
ORGS = """
CREATE TABLE org (id integer PRIMARY KEY, name text);
CREATE TABLE member (id integer PRIMARY KEY, org integer REFERENCES org ON DELETE CASCADE, note text);
INSERT INTO org SELECT generate_series(1, 40); INSERT INTO member SELECT id, id FROM org;
CREATE FUNCTION has_member(integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql
  AS 'SELECT EXISTS (SELECT FROM public.member WHERE org = $1)';
"""
ENDS = "id NOT BETWEEN 41 AND 160"


def secured(pg, schema, table, policy):
    writer = Writer(pg, schema)
    pg.sql(f"""ALTER TABLE {table} ENABLE ROW LEVEL SECURITY; CREATE POLICY everyone ON {table} USING (true);
    CREATE POLICY limited ON {table} AS RESTRICTIVE {policy}""")
    return writer


@pytest.mark.parametrize("condition", ["id IN (SELECT org FROM member)", "has_member(id)"])
async def test_no_undo_is_promised_if_a_policy_needs_rows_that_come_back_later(pg, condition):
    writer = secured(pg, ORGS, "org", f"USING ({condition})")
    assert "member" in (await writer.propose("DELETE FROM org WHERE id = 1")).irreversible
    assert "member" in (await propose(writer, "DELETE FROM org", 40)).irreversible
    await writer.round_trip("UPDATE member SET note = 'a' WHERE id = 1", "UPDATE org SET name = 'a' WHERE id = 1")


async def test_an_earlier_statement_can_take_away_what_a_policy_needs(pg):
    writer = secured(pg, ORGS, "org", "FOR INSERT WITH CHECK (id IN (SELECT org FROM member) OR id = 2)")
    proposed = await writer.propose("DELETE FROM member WHERE id = 1", "DELETE FROM org WHERE id = 1")
    assert "member" in proposed.irreversible
    await writer.round_trip("DELETE FROM org WHERE id = 2")


async def test_a_cleared_reference_is_restored_after_its_parent(pg):
    schema = ORGS.replace("CASCADE", "SET NULL")
    writer = secured(pg, schema, "member", "USING (org IS NULL OR org IN (SELECT id FROM org))")
    await writer.round_trip("DELETE FROM org WHERE id = 1")
    assert pg.sql("SELECT org FROM member WHERE id = 1") == [(1,)]


async def test_a_policy_may_need_parents_which_come_back_first(pg):
    writer = secured(pg, ORGS, "member", "USING (org IN (SELECT id FROM org))")
    before = dump(pg)
    await writer.round_trip("DELETE FROM org WHERE id = 1")
    change = await (await propose(writer, "DELETE FROM org", 40)).apply()
    assert "undo" not in change.preview.warning
    await change.undo()
    assert dump(pg) == before


@pytest.mark.parametrize(
    ("sql", "policy", "restored"),
    [
        ("DELETE FROM item", f"FOR INSERT WITH CHECK ({ENDS})", "count(*)"),
        ("UPDATE item SET n = 1", f"FOR UPDATE USING (true) WITH CHECK (n = 1 OR {ENDS})", "200 - sum(n)"),
        ("UPDATE item SET n = 1", f"FOR UPDATE USING (n = 0 OR {ENDS}) WITH CHECK (true)", "200 - sum(n)"),
        ("INSERT INTO item SELECT -id, 0, 0 FROM item", f"FOR DELETE USING (-{ENDS})", "400 - count(*)"),
    ],
)
async def test_both_pages_count_the_rows_that_a_policy_keeps_from_an_undo(pg, sql, policy, restored):
    change = await (await propose(secured(pg, items(200), "item", policy), sql, 200)).apply()
    assert "cannot restore 120 rows" in change.preview.warning
    undo = await change.undo()
    assert "80 of the 200 rows can be restored" in undo.text
    assert (undo.result.data["left"], pg.sql(f"SELECT {restored} FROM item")) == (120, [(80,)])
    pg.sql("DROP POLICY limited ON item")
    await change.undo()
    assert pg.sql("SELECT count(*), sum(n) FROM item") == [(200, 0)]


async def test_the_agent_is_promised_no_more_of_an_undo_than_the_page_is(pg, tmp_path):
    secured(pg, items(200) + ORGS, "item", f"FOR INSERT WITH CHECK ({ENDS})")
    pg.sql("""ALTER TABLE member ENABLE ROW LEVEL SECURITY; CREATE POLICY everyone ON member USING (true);
    CREATE POLICY limited ON member AS RESTRICTIVE FOR INSERT WITH CHECK (has_member(org))""")
    desk = await asyncio.to_thread(home_for, pg, tmp_path)
    async with connected(desk) as agent, operating(desk) as operator:
        counted = await agent.propose(TOOL, in_batches("DELETE FROM item", 200))
        assert "an undo cannot restore 120 rows of item" in counted["say_to_user"]
        doubtful = await agent.propose(TOOL, arguments("DELETE FROM member WHERE id = 1"))
        plan = await agent.plan(call(TOOL, **arguments("DELETE FROM member WHERE id = 2")))
        for status in (counted, doubtful, plan):
            assert "An undo may not restore everything" in status["say_to_user"]
            assert "can be undone" not in status["say_to_user"]
            assert "undo may be incomplete" in text(await operator.proposal(status))
