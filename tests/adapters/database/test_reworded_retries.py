"""No rule approves a retry without a request ID that would have its effect a second time."""

import asyncio

import pytest

from execution.engine.approval import cumulative_effects
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.support.connectors import call, connected

DONE = "SUCCESS"
WAITS = "AWAITING_APPROVAL"
TABLES = """
CREATE TABLE customer (id integer PRIMARY KEY, credit integer, note varchar(90));
INSERT INTO customer VALUES (1, 100, 'a'), (2, 100, 'a');
CREATE TABLE refund (id {key}, customer integer, cents integer, created_at timestamp DEFAULT CURRENT_TIMESTAMP);
"""


def update(assignment, customer=1):
    return f"UPDATE customer SET {assignment} WHERE id = {customer}"


async def allow(desk, db):
    key = "integer PRIMARY KEY" if db.is_sqlite else "serial PRIMARY KEY"
    db.sql(TABLES.format(key=key))
    await wrapped(desk, db)
    assert (await desk.asks("rule", "add", "all", "--system", "shop.sql", "--count", "50", "--plans")).code == 0


async def state(agent, sql, **options):
    return (await agent.propose("shop_sql", change(sql, 1), **options))["state"]


def credits(db):
    return [credit for (credit,) in db.sql("SELECT credit FROM customer ORDER BY id")]


@pytest.mark.slow
@on_all_databases
async def test_a_rule_approves_each_effect_once(desk, db):
    await allow(desk, db)
    appended = "concat(note, '!')" if db.is_mysql else "note || '!'"
    expected = {
        update("credit = credit + 5"): DONE,
        update("credit = credit + 5") + ";": WAITS,
        update("credit = 5 + credit"): WAITS,
        update("note = 'b', credit = credit + 2 + 3"): WAITS,
        update("credit = credit + 5", customer=2): DONE,
        update("credit = credit + 6"): DONE,
        update("credit = credit * 2"): DONE,
        update("credit = 2 * credit"): WAITS,
        update("credit = 227"): DONE,
        update(f"note = {appended}"): DONE,
        update(f"note = ({appended})"): WAITS,
        "INSERT INTO refund (customer, cents) VALUES (1, 500)": DONE,
        "INSERT INTO refund (cents, customer, created_at) VALUES (5 * 100, 1, CURRENT_TIMESTAMP)": WAITS,
        "INSERT INTO refund (customer, cents) VALUES (1, 600)": DONE,
    }
    async with connected(desk, "--allow-rules", "--open", "20", "--uses", "50") as agent:
        assert {sql: await state(agent, sql) for sql in expected} == expected
    assert credits(db) == [227, 105]
    assert db.sql("SELECT cents FROM refund ORDER BY id") == [(500,), (600,)]


async def test_a_request_id_another_agent_an_undo_and_a_day_make_it_no_retry(desk, lite, monkeypatch):
    await allow(desk, lite)
    async with connected(desk, "--allow-rules") as agent:
        undone = await agent.propose("shop_sql", change(update("credit = credit + 5"), 1))
        await agent.undo(undone)
        assert await state(agent, update("credit = 5 + credit")) == DONE
        named = await agent.propose("shop_sql", change(update("credit = credit + 2 + 3"), 1), request_id="T-1")
        assert named["state"] == DONE
        retry = await agent.propose("shop_sql", change(update("credit = credit + 1 + 4"), 1))
        assert named["command_id"] in retry["approval"]["why_manual"]
        plan = await agent.plan(*(call("shop_sql", **change(update("credit = credit - -5", n), 1)) for n in (2, 1)))
        assert plan["state"] == WAITS
    async with connected(desk, "--allow-rules", "--agent", "colleague") as agent:
        assert await state(agent, update("credit = credit + 3 + 2")) == DONE
        monkeypatch.setattr(cumulative_effects, "PERIOD_MS", 0)
        assert await state(agent, update("credit = credit + 4 + 1")) == DONE
    assert credits(lite) == [120, 100]


async def test_an_upsert_that_has_inserted_its_row_does_not_add_to_it_too(desk, lite):
    await allow(desk, lite)
    upsert = "INSERT INTO customer (id, credit) VALUES (3, 5) ON CONFLICT (id) DO UPDATE SET credit = credit + 5"
    async with connected(desk, "--allow-rules") as agent:
        assert [await state(agent, sql) for sql in (upsert, f"{upsert};")] == [DONE, WAITS]


async def test_retries_that_arrive_together_have_one_effect(desk, lite):
    await allow(desk, lite)
    async with connected(desk, "--allow-rules") as agent:
        spellings = [f"INSERT INTO refund (customer, cents) VALUES (1, {n} + {500 - n})" for n in range(3)]
        states = await asyncio.gather(*(state(agent, sql) for sql in spellings))
    assert sorted(states) == [WAITS, WAITS, DONE]
    assert lite.sql("SELECT cents FROM refund") == [(500,)]
