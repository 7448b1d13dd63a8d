"""A value that only the write can tell stays unknown, however a later statement reads it."""

import json
from dataclasses import replace

import pytest

from adapters.database.preview.forecast import forecast
from adapters.database.rows.changes import Overlay
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer

MEMBERS = """
CREATE TABLE member (id integer PRIMARY KEY, role text, updated_at timestamp);
CREATE TABLE audit (id integer PRIMARY KEY, state text);
INSERT INTO member VALUES (1, 'guest', NULL), (2, 'guest', '2020-01-01 00:00:00');
"""
PROMOTE = "UPDATE member SET role = 'admin', updated_at = CURRENT_TIMESTAMP WHERE id = 1"
UNKNOWN = "<known only at the write"
WHOLE_ROW_READS = [
    "SELECT 1, row_to_json(m)::text FROM member m WHERE id = 1",
    "SELECT 1, to_jsonb(member) FROM public.member WHERE id = 1",
    "SELECT 1, to_jsonb(m.*) FROM member AS m WHERE id = 1",
    'SELECT 1, "M"::text FROM audit a RIGHT JOIN member "M" ON false WHERE "M".id = 1',
    "SELECT 1, ROW(m.*)::text FROM (SELECT 1) one, member m WHERE id = 1",
    "SELECT 1, m.to_json FROM member m WHERE id = 1",
    "SELECT 1, json_agg(m) FROM member m",
    "SELECT 1, to_json(x) FROM (SELECT * FROM member WHERE id = 1) x",
    "SELECT 1, j FROM (SELECT to_json(m) AS j FROM member m WHERE id = 1) x",
    "SELECT 1, c FROM member m (a, b, c) WHERE a = 1",
    "SELECT 1, e.value FROM member m, jsonb_each_text(to_jsonb(m)) e WHERE id = 1 AND e.key = 'updated_at'",
    "SELECT 1, u FROM member m, unnest(ARRAY[m.updated_at]) u WHERE id = 1",
    "VALUES (1, (SELECT to_json(m) FROM member m WHERE id = 1))",
]
OTHER_STATEMENTS = [
    "WITH x AS (SELECT * FROM member) INSERT INTO audit SELECT 1, to_json(y) FROM x y WHERE id = 1",
    "WITH x (a, b, c) AS (SELECT * FROM member) INSERT INTO audit SELECT 1, c FROM x WHERE a = 1",
    "UPDATE member SET role = to_json(member) WHERE id = 1",
    "UPDATE member o SET role = to_json(m) FROM member m WHERE m.id = 1 AND o.id = 2",
    "INSERT INTO member VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET role = to_json(excluded)",
]


async def run_and_undo(writer, *statements):
    """Return the last statement's new values as the page shows them."""
    return json.dumps((await writer.round_trip(*statements)).changes[-1].after)


@pytest.mark.services
async def test_a_whole_row_with_an_unknown_value_is_unknown_and_the_call_works(pg):
    writer = Writer(pg, MEMBERS)
    for sql in [*(f"INSERT INTO audit {query}" for query in WHOLE_ROW_READS), *OTHER_STATEMENTS]:
        assert UNKNOWN in await run_and_undo(writer, PROMOTE, sql), sql
    await writer.run(PROMOTE, f"INSERT INTO audit {WHOLE_ROW_READS[0]}")
    assert pg.sql("SELECT state = row_to_json(m)::text FROM audit JOIN member m USING (id)") == [(True,)]


@pytest.mark.services
async def test_the_known_values_of_such_a_row_are_still_shown(pg):
    writer = Writer(pg, MEMBERS)
    for query in (
        "SELECT 1, m.role FROM member m WHERE m.id = 1",
        "SELECT 1, member.role AS member FROM audit a RIGHT JOIN member ON false WHERE member.id = 1",
        "SELECT 1, x.role FROM (SELECT m.* FROM member m) x WHERE id = 1",
        "SELECT 1, to_json(x) FROM (SELECT id, role FROM member) x WHERE id = 1",
        "VALUES (1, (SELECT role FROM member WHERE id = 1))",
    ):
        shown = await run_and_undo(writer, PROMOTE, f"INSERT INTO audit {query}")
        assert ("admin" in shown, UNKNOWN in shown) == (True, False), query
    constant = "UPDATE member SET role = 'admin' WHERE id = 1"
    assert UNKNOWN not in await run_and_undo(writer, constant, f"INSERT INTO audit {WHOLE_ROW_READS[0]}")


@on_all_databases
async def test_an_unknown_value_that_picks_the_rows_of_a_query_makes_its_result_unknown(db):
    writer = Writer(db, MEMBERS)
    for query in (
        "SELECT 1, count(*) FROM member WHERE updated_at > '2019-01-01'",
        "SELECT 1, role FROM member WHERE updated_at > '2019-01-01' ORDER BY id LIMIT 1",
    ):
        assert UNKNOWN in await run_and_undo(writer, PROMOTE, f"INSERT INTO audit {query}"), query


@pytest.mark.services
async def test_a_column_that_a_trigger_has_computed_is_unknown_to_later_statements(pg):
    writer = Writer(
        pg,
        MEMBERS
        + """ALTER TABLE member ADD badge text; UPDATE member SET badge = 'GUEST';
        CREATE FUNCTION badge() RETURNS trigger LANGUAGE plpgsql
          AS 'BEGIN NEW.badge = upper(NEW.role); RETURN NEW; END';
        CREATE TRIGGER badge BEFORE UPDATE ON member FOR EACH ROW EXECUTE FUNCTION badge()""",
    )
    for value in ("badge", "to_json(m)"):
        audit = f"INSERT INTO audit SELECT 1, {value} FROM member m WHERE id = 1"
        assert UNKNOWN in await run_and_undo(writer, "UPDATE member SET role = 'admin' WHERE id = 1", audit)


@on_all_databases
async def test_a_column_that_a_trigger_has_updated_in_another_table_is_unknown_too(db):
    body = "BEGIN UPDATE member SET role = 'audited' WHERE id = 2;"
    if db.is_sqlite or db.is_mysql:
        trigger = f"CREATE TRIGGER mark AFTER DELETE ON audit FOR EACH ROW {body} END"
    else:
        trigger = f"""CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS $$ {body} RETURN NULL; END $$;
        CREATE TRIGGER mark AFTER DELETE ON audit FOR EACH ROW EXECUTE FUNCTION mark()"""
    writer = Writer(db, f"{MEMBERS} INSERT INTO audit VALUES (1, NULL); {trigger}")
    done = await writer.run("DELETE FROM audit", "INSERT INTO audit SELECT 2, role FROM member WHERE id = 2")
    assert done.changes[-1].after["state"].startswith(UNKNOWN)
    assert db.sql("SELECT * FROM audit") == [(2, "audited")]


@pytest.mark.services
async def test_an_approval_of_the_value_that_an_earlier_release_predicted_still_holds(pg):
    writer = Writer(pg, MEMBERS)
    proposed = await writer.propose(
        PROMOTE, "INSERT INTO audit SELECT 1, to_json(m) ->> 'role' FROM member m WHERE id = 1"
    )
    former = await forecast(writer.client, proposed.call.args.statements, Overlay(follows_indirect_reads=False))
    assert proposed.preview.former_state == former.state != proposed.preview.state
    await proposed.operation.apply(replace(proposed.approve(), approved=former.state))
    assert pg.sql("SELECT state FROM audit") == [("admin",)]
