"""History says who changed a row, and reads leave a record. Both can be erased."""

import re

import pytest
from sqlalchemy import func, select

from execution.bus.memory import MemoryBus
from execution.intents.reads.runner import ReadRunner
from execution.store import schema
from server.intents.ports import worker_systems
from server.jobs.journal import name_index
from tests.adapters.database.writing import SHOP, numbers
from tests.server.console.visitor import text
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected

HOUR_MS, DAY_MS = 3_600_000, 86_400_000
PRODUCTS = f"CREATE TABLE product (id integer PRIMARY KEY, cents integer); {numbers(300)} "
PRODUCTS += "INSERT INTO product SELECT i, 100 FROM n;"


def change(sql, rows=1):
    return {"title": "Tidy up", "statements": [{"sql": sql, "rows": rows}]}


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql(SHOP + PRODUCTS)
    desk = WrapDesk(tmp_path / "home")
    assert (await desk.asks("wrap", "shop", "--database", str(lite.path), "--yes")).code == 0
    return desk


async def history(desk, name):
    done = await desk.asks("history", *name.split())
    assert done.code == 0, done.stdout
    return done.document["changes"]


def stored_bytes(desk):
    return b"".join(file.read_bytes() for file in desk.home.glob("remit.db*"))


async def index_entries(at):
    count = select(func.count()).select_from(schema.NAME_INDEX)
    return await at.store.read(lambda conn: conn.scalar(count))


async def test_a_row_leads_to_its_changes_until_they_are_erased(shop, monkeypatch):
    async with connected(shop) as agent, operating(shop) as operator:

        async def run(sql, rows=1):
            return (await agent.approve(await agent.propose("shop_sql", change(sql, rows))))["command_id"]

        note = await run("UPDATE customer SET note = '<b>555-0199' WHERE id = 1")
        undo = (await agent.undo({"command_id": note}))["command_id"]
        prices = await run("UPDATE product SET cents = 110", 300)
        plan = await agent.run_plan(call("shop_sql", **change("DELETE FROM ticket WHERE id = 7")))
        await agent.propose("shop_sql", change("UPDATE customer SET note = 'never' WHERE id = 2"))
        (deletion,) = await history(shop, "message 12")
        assert (deletion["plan_id"], deletion["objects"][0]["action"]) == (plan["command_id"], "deleted")
        assert deletion["approved_by"] == [f"operator:{next(iter(operator.at.config.settings.operator))}"]

        expected = {
            "customer 1": [undo, note],
            "CUSTOMER": [undo, note],
            "customer 2": [],
            "555-0199": [undo, note],
            "product 157": [prices],
            "product 301": [],
            "555-01": [],
            "ticket 7": [deletion["command_id"]],
            "message 1": [deletion["command_id"]],
        }
        by_fences = await index_entries(operator.at)
        for settled_ms in (name_index.SETTLED_MS, 0):
            monkeypatch.setattr(name_index, "SETTLED_MS", settled_ms)
            assert {name: [each["command_id"] for each in await history(shop, name)] for name in expected} == expected
            assert (await index_entries(operator.at) > by_fences) == (settled_ms == 0)

        undoing, undone = await history(shop, "customer 1")
        assert (undoing["undoes"], undone["undone_by"], undone["agent"]) == (note, undo, "agent:writer")
        assert undone["objects"][0]["lines"] == ["-note: null", '+note: "<b>555-0199"']
        assert [undone["person"]] == undone["approved_by"] == deletion["approved_by"]
        assert (await history(shop, "product 157"))[0]["objects"][0]["lines"] == ["-cents: 100", "+cents: 110"]
        assert f"undone by: {undo}" in (await shop.asks("history", "customer", "1", as_json=False)).stdout

        page = await operator.get("/history?q=customer+1")
        assert "&lt;b&gt;555-0199" in page.text
        assert re.search("agent writer .* approved by .* see the undo", text(page))
        assert "555-0199" not in (await operator.get("/history?q=customer+1&agent=other")).text
        assert "does not search" in text(await operator.get("/history?q=customer+2"))
        monkeypatch.setattr("server.console.history.CHANGES_MAX", 1)
        older = re.search(r"before=([\w.]+)", (await operator.get("/history?q=customer")).text)[1]
        page = await operator.get(f"/history?q=customer&before={older}")
        assert ("see the undo" in page.text, "undoes" in page.text, "before=" in page.text) == (True, False, False)

        page = await operator.get(f"/commands/{note}")
        assert "for an undo for 30 days, until" in text(page)
        entries = await index_entries(operator.at)
        confirmation = await operator.get((await operator.submit(page, "/acts", reason="asked")).json()["go"])
        assert (await operator.submit(confirmation, confirmation.url.path)).json() == {"go": f"/commands/{note}"}
        assert "Erase stored values" not in text(await operator.get(f"/commands/{note}"))
        assert await history(shop, "555-0199") == []
        assert await history(shop, "customer 1") == await history(shop, "ticket 7")  # by the ticket's label
        assert 0 < await index_entries(operator.at) < entries
    assert b"555-0199" not in stored_bytes(shop)


async def test_a_waiting_command_is_indexed_once_it_has_run_and_unlisted_rows_are_admitted(shop, monkeypatch):
    monkeypatch.setattr(name_index, "SETTLED_MS", 0)
    monkeypatch.setattr("execution.core.calls.all_changes.PACKED_BYTES_MAX", 0)
    async with connected(shop) as agent:
        waiting = await agent.propose("shop_sql", change("UPDATE product SET cents = 110", 300))
        assert await history(shop, "product") == []
        await agent.approve(waiting)
        (listed,) = await history(shop, "product 1")
        (counted,) = await history(shop, "product 2")
    assert (len(listed["objects"]), listed["note"]) == (1, "")
    assert (counted["objects"], "may have changed" in counted["note"]) == ([], True)


async def test_reads_keep_their_arguments_and_row_count_but_not_their_result(shop, monkeypatch):
    async with connected(shop) as agent:
        await agent.read("shop_sql", sql="SELECT email FROM customer WHERE name <> 'Zoë'")
        await agent.read("shop_sql", sql="SELECT id\nFROM ticket WHERE subject = 'private-word'")

    async def reads(*words):
        found = (await shop.asks("reads", *words)).document["reads"]
        return [(each["arguments"] and each["arguments"]["sql"][:9], each["rows"]) for each in found]

    async with operating(shop) as operator:
        at, outside = operator.at, worker_systems(operator.at)
        days = at.config.settings.retention.read_arguments_days
        env, now_ms = at.worker(outside.ports, MemoryBus()).env, type(at.clock).now_ms

        async def purge_after(skipped_ms, kept_days):
            monkeypatch.setattr(type(at.clock), "now_ms", lambda self: now_ms(self) + skipped_ms)
            while await ReadRunner(env, outside.ports, kept_days=kept_days).purge():
                pass
            return str(await at.store.read(lambda conn: conn.execute(select(schema.READS)).all()))

        both = [("SELECT id", 0), ("SELECT em", 2)]
        assert (days, await reads()) == (30, both)
        page = text(await operator.get("/acts?q=ZOË"))
        assert ("2 rows" in page, "ticket" in page) == (True, False)
        assert "ann@example.com" in await purge_after(0, days)
        assert "ann@example.com" not in await purge_after(2 * HOUR_MS, days)
        await purge_after(29 * DAY_MS, days)
        assert (await reads(), await reads("--search", "id from TICKET")) == (both, both[:1])

        assert (await shop.asks("reads", "--erase", "--yes")).code != 0
        assert (await shop.asks("reads", "--search", "private-word", "--erase", "--yes")).code == 0
        assert await reads() == [(None, None), both[1]]
        assert b"private-word" not in stored_bytes(shop)
        assert "customer" not in await purge_after(29 * DAY_MS, 7)
        assert await purge_after(31 * DAY_MS, days) == "[]"
        await outside.aclose()
