"""An agent finds the file that it was given, and joins it in queries and proposals."""

import csv
import io
import json
from unittest.mock import patch

import pytest

from adapters.database.stale_reads import written
from adapters.database.statement.routine_code import references
from adapters.database.statement.text import Fragment, tokenize
from tests.adapters.database.wrapping import wrapped
from tests.support.connectors import call, connected, message
from tests.support.database.files import as_prices, give, loading, price_list, price_update, workbook

PRODUCTS = "CREATE TABLE product (id integer PRIMARY KEY, sku varchar(20) UNIQUE, price numeric(10, 2), name text)"
TEXTS = [
    *("O'Brien'); DELETE FROM product; --", "back\\slash\\", '"quoted" `name`', "two\nlines -- /* $$ %s ?", "today"),
    *("<script>alert(1)</script>", "=1+1", "NULL", "007", "Köln 😀"),
]


async def shop(desk, db, count=3, collation=""):
    db.sql(PRODUCTS + collation)
    db.sql("INSERT INTO product VALUES " + ", ".join(f"({n}, '{n:06}', 1, 'Tea')" for n in range(1, count + 1)))
    await wrapped(desk, db)


def prices(db):
    return [float(price) for (price,) in db.sql("SELECT price FROM product ORDER BY id")]


async def test_1500_prices_are_loaded_and_undone_with_few_characters(any_db, desk):
    await shop(desk, any_db, 1_501, " COLLATE utf8mb4_unicode_ci" if any_db.is_mysql else "")
    async with connected(desk) as agent:
        assert "SHOW FILES" in json.dumps(agent.tools["propose_shop_sql"].input_schema)
        await give(desk, price_list(1_500))
        listed = await agent.read("shop_sql", sql="SHOW FILES")
        (file,) = listed["untrusted"]["files"]
        assert (file["lines"][0], file["lines"][-1]) == ("1: SKU,Unit Price", "1501: 001500,2.50")
        arguments = loading(price_update(any_db), 1_500, as_prices(file["ref"]))
        waiting = await agent.propose("shop_sql", arguments)
        assert waiting["state"] == "AWAITING_APPROVAL", message(waiting)
        page = await agent.page(waiting)
        assert "is the file prices.csv" in page
        assert "VALUES" not in page
        done = await agent.approve(waiting)
        assert prices(any_db) == [2.5] * 1_500 + [1]
        assert len(json.dumps([listed, arguments, waiting, done], separators=(",", ":"))) < 4_000
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert prices(any_db) == [1] * 1_501


async def test_every_cell_stays_text_in_a_query_and_a_write(any_db, desk):
    await shop(desk, any_db, 1)
    csv.writer(content := io.StringIO()).writerows([("id", "name"), *enumerate(TEXTS, 11)])
    async with connected(desk) as agent:
        files = [
            {"name": "f", "ref": await give(desk, content.getvalue()), "columns": {"id": "integer", "name": "text"}}
        ]
        found = await agent.read(
            "shop_sql", sql="WITH g AS (SELECT * FROM f) SELECT name FROM g ORDER BY id", files=files
        )
        assert found["untrusted"]["rows"] == [[each] for each in TEXTS]
        sql = "INSERT INTO product (id, name) SELECT id, name FROM f"
        waiting = await agent.propose("shop_sql", loading(sql, len(TEXTS), files))
        assert waiting["state"] == "AWAITING_APPROVAL", message(waiting)
        assert "Köln" in await agent.page(waiting)
        await agent.approve(waiting)
    assert [name for (name,) in any_db.sql("SELECT name FROM product WHERE id > 10 ORDER BY id")] == TEXTS


async def test_a_workbook_serves_several_statements_with_their_own_with_clauses(any_db, desk):
    any_db.sql("CREATE TABLE stock (id integer PRIMARY KEY, half numeric(10, 2), due date, ok boolean)")
    any_db.sql("INSERT INTO stock (id) VALUES (1), (2)")
    await wrapped(desk, any_db)
    content = workbook(["id", "n", "due", "ok"], [2, 2, None, None], [3, 19, "2026-02-01", True])
    columns = {"id": "integer", "n": "number", "due": "date", "ok": "boolean"}
    statements = [
        {"sql": "DELETE FROM stock WHERE id NOT IN (SELECT id FROM f)", "rows": 1},
        {
            "sql": "INSERT INTO stock WITH g AS (SELECT * FROM f) SELECT id, n / 2, due, ok FROM g WHERE id > 2",
            "rows": 1,
        },
    ]
    async with connected(desk) as agent:
        files = [{"name": "f", "ref": await give(desk, content, name="stock.xlsx"), "columns": columns}]
        listed = await agent.read("shop_sql", sql="show files 'stock'")
        assert listed["untrusted"]["files"][0]["sheets"]["Sheet"][0] == "1: id | n | due | ok"
        waiting = await agent.propose("shop_sql", {"title": "Sync", "statements": statements, "files": files})
        assert waiting["state"] == "AWAITING_APPROVAL", message(waiting)
        await agent.approve(waiting)
    kept, (_, half, due, ok) = any_db.sql("SELECT * FROM stock ORDER BY id")
    assert (kept[0], float(half), str(due), bool(ok)) == (2, 9.5, "2026-02-01", True)


async def test_a_query_with_a_file_counts_as_a_read(any_db, desk):
    await shop(desk, any_db)
    async with connected(desk) as agent:
        files = as_prices(await give(desk, price_list(3)))
        joined = "FROM f JOIN product p ON p.sku = f.sku"
        for items in ("count(*), sum(p.price)", "p.sku, f.unit_price - p.price", "p.id, p.price, f.unit_price"):
            assert (await agent.read("shop_sql", sql=f"SELECT {items} {joined}", files=files))["untrusted"]["rows"]
        arguments = loading(price_update(any_db), 3, files)
        assert (await agent.run("shop_sql", arguments))["state"] == "SUCCESS"
        await agent.read("shop_sql", sql=f"SELECT p.id, p.price {joined}", files=files)
        any_db.sql("UPDATE product SET price = 7 WHERE id = 2")
        newer = as_prices(await give(desk, price_list(3, "3.10")))
        stale = await agent.propose("shop_sql", arguments | {"files": newer})
    assert stale["state"] == "FAILED"
    assert prices(any_db) == [2.5, 7, 2.5]


@pytest.mark.parametrize("items", ["count(*), sum(p.price)", "p.sku, f.unit_price - p.price", "max(p.price)"])
async def test_a_derived_value_of_a_query_with_a_file_stops_no_write(lite, desk, items):
    await shop(desk, lite)
    async with connected(desk) as agent:
        files = as_prices(await give(desk, price_list(3)))
        await agent.read("shop_sql", sql=f"SELECT {items} FROM f JOIN product p ON p.sku = f.sku", files=files)
        waiting = await agent.propose("shop_sql", loading(price_update(lite), 3, files))
    assert waiting["state"] == "AWAITING_APPROVAL", waiting


async def test_a_plan_and_a_dry_run_take_files(lite, desk):
    await shop(desk, lite)
    async with connected(desk) as agent:
        arguments = loading(
            price_update(lite), 2, as_prices(await give(desk, "SKU;Unit Price\n000001;1,5\n000002;4"), decimal=",")
        )
        tried = await agent.send("propose_shop_sql", {"arguments": arguments, "preview": True})
        assert "is the file prices.csv" in json.dumps(tried)
        other = {"title": "Rename", "statements": [{"sql": "UPDATE product SET name = 'Mate' WHERE id = 3", "rows": 1}]}
        waiting = await agent.plan(call("shop_sql", **other), call("shop_sql", **arguments))
        assert "decimal" in await agent.page(waiting)
        done = await agent.ended(await agent.approve(waiting))
        assert prices(lite) == [1.5, 4, 1]
        await desk.asks("artifact", "erase", done["command_id"], "--yes")
        assert (await agent.read("shop_sql", sql="SHOW FILES"))["untrusted"]["files"] == []


async def test_the_page_of_rows_that_are_unknown_has_only_the_agents_text(lite, desk):
    lite.sql("CREATE TABLE note (id integer PRIMARY KEY, sku text)")
    await shop(desk, lite)
    statements = [
        {"sql": "INSERT INTO note (sku) VALUES ('a')", "rows": 1},
        {"sql": "DELETE FROM product WHERE id IN (SELECT id FROM note) AND sku IN (SELECT sku FROM f)", "rows": 1},
    ]
    async with connected(desk) as agent:
        files = as_prices(await give(desk, price_list(3)))
        page = await agent.page(
            await agent.propose("shop_sql", {"title": "T", "statements": statements, "files": files})
        )
    assert "cannot be shown" in page
    assert "000003" not in page


async def test_a_file_cannot_hide_a_table_run_in_batches_or_be_a_path(lite, desk):
    await shop(desk, lite)
    async with connected(desk) as agent:
        (file,) = as_prices(await give(desk, price_list(3)))
        hiding = await agent.read("shop_sql", sql="SELECT * FROM product", files=[file | {"name": "product"}])
        assert "another `name`" in json.dumps(hiding)
        arguments = loading(price_update(lite), 3, [file])
        assert (await agent.propose("shop_sql", arguments | {"in_batches": True}))["code"] == "invalid_argument"
        path = arguments | {"files": [file | {"ref": str(desk.settings)}]}
        assert (await agent.propose("shop_sql", path))["code"] == "invalid_argument"


async def test_the_work_on_a_files_texts_is_in_proportion_to_its_rows(lite, desk):
    rows = 300
    await shop(desk, lite, rows)
    content = "id,name\n" + "".join(f"{number},Tea no. {number}\n" for number in range(1, rows + 1))
    sql = "UPDATE product SET name = f.name FROM f WHERE f.id = product.id"
    async with connected(desk) as agent:
        files = [{"name": "f", "ref": await give(desk, content), "columns": {"id": "integer", "name": "text"}}]
        await agent.read("shop_sql", sql="SELECT id, name FROM product WHERE id < 5")
        with patch.object(written, "Name", wraps=written.Name) as names:
            waiting = await agent.propose("shop_sql", loading(sql, rows, files))
    assert waiting["state"] == "AWAITING_APPROVAL", message(waiting)
    assert rows <= names.call_count < 20 * rows


def test_the_search_for_what_a_statement_uses_passes_over_its_values():
    values = ", ".join(f"({number}, 'end')" for number in range(1_000))
    text = tokenize(f"WITH f AS (VALUES {values}) SELECT lower(name) FROM product, f", "postgresql")
    with patch.object(Fragment, "at", autospec=True, side_effect=Fragment.at) as looks:
        found = references(text)
    assert {("call", "", "lower"), ("select", "", "product")} <= found.keys()
    assert looks.call_count < 1_000
