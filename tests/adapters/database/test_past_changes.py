"""An agent can say who changed a row, from what to what, and who approved it, within what it may read."""

import csv
import io
import json

import pytest
from mcp_types import CallToolResult

from server.endpoints.brief import brief_result
from server.jobs.journal import name_index
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.support.connectors import call, connected, connector_home

SHOP = """
CREATE TABLE supplier (id integer PRIMARY KEY, name varchar(40));
CREATE TABLE product (id integer PRIMARY KEY, sku varchar(20) UNIQUE, name varchar(40), cents integer, cost integer,
  supplier_id integer REFERENCES supplier (id));
CREATE TABLE customer (id integer PRIMARY KEY, email varchar(60), city varchar(40), profile text, password_hash text);
CREATE TABLE options (id integer PRIMARY KEY, option_name varchar(60) UNIQUE, option_value text);
INSERT INTO supplier VALUES (1, 'Quiet Kiln'), (2, 'Hidden Works');
INSERT INTO customer VALUES (1, 'ann@example.com', 'Oslo', '{"theme": "red", "api_key": "zq81Lm4Xc9Tt27Vb"}', 'HASH-1');
INSERT INTO options VALUES (1, 'smtp_password', 'old-Wx83kq0Pz'), (2, 'site_title', 'Mugs');
INSERT INTO product VALUES
"""
PRODUCTS = ", ".join(f"({number}, 'MUG-{number}', 'Mug no. {number}', 100, 7171, 1)" for number in range(1, 301))


async def shop_on(db, tmp_path, *options):
    db.sql(SHOP + PRODUCTS)
    desk = connector_home(tmp_path / "home")
    await wrapped(desk, db, *options)
    return desk


@pytest.fixture
async def shop(lite, tmp_path):
    return await shop_on(lite, tmp_path)


async def run(agent, sql, rows=1):
    status = await agent.approve(await agent.propose("shop_sql", change(sql, rows)))
    assert status["state"] == "SUCCESS", status
    return status["command_id"]


async def ask(agent, changes, **more):
    return await agent.send("query_command_status", {"changes": changes, **more})


def values(answer):
    return [(each["row"], each.get("before"), each.get("after")) for each in answer["untrusted"]["changes"]]


async def exported(desk, *name):
    done = await desk.asks("history", *name, "--csv", as_json=False)
    lines = csv.DictReader(io.StringIO(done.stdout.removeprefix("\ufeff")))
    return [
        (each["object"], each["field"], each["before"], each["after"]) for each in lines if each["event"] == "changed"
    ]


@on_all_databases
async def test_a_sku_leads_to_the_old_and_new_prices_and_their_approvers(db, tmp_path, monkeypatch):
    desk = await shop_on(db, tmp_path)
    async with connected(desk, "--allow-rules") as agent:
        one = await run(agent, "UPDATE product SET cents = 120 WHERE sku = 'MUG-157'")
        assert (await desk.asks("rule", "add", "prices", "--system", "shop.sql", "--count", "1")).code == 0
        by_rule = await agent.propose("shop_sql", change("UPDATE product SET cents = cents + 5", 300))
        gone = await run(agent, "DELETE FROM product WHERE id = 157")
        await agent.propose("shop_sql", change("UPDATE product SET cents = 1 WHERE id = 15"))
        assert (by_rule["approval"]["rule"], by_rule["approval"]["rule_signed_by"]) == ("prices", "olivia")
        assert "approved_by" not in by_rule["approval"]
        assert "changes" in agent.tools["query_command_status"].input_schema["properties"]

        for settled_ms in (name_index.SETTLED_MS, 0):
            monkeypatch.setattr(name_index, "SETTLED_MS", settled_ms)
            found = (await desk.asks("history", "mug-157")).document["changes"]
            assert [each["command_id"] for each in found] == [gone, by_rule["command_id"], one]
            for name in ("MUG-157", "product mug-157", "product 157", "Mug no. 157"):
                answer = await ask(agent, name)
                deleted, *edits = values(answer)
                assert (deleted[1]["sku"], deleted[2]) == ("MUG-157", None)
                assert edits == [
                    ("product 157", {"cents": 120}, {"cents": 125}),
                    ("product 157", {"cents": 100}, {"cents": 120}),
                ]
        _, ruled, signed = answer["commands"]
        assert (ruled["rule"], ruled["rule_signed_by"]) == ("prices", "olivia")
        assert (signed["command_id"], signed["approved_by"]) == (one, ["olivia"])
        assert "writer" in signed["proposed_by"]
        assert len(values(await ask(agent, "MUG-15"))) == 1  # what waits has changed nothing

        status = await ask(agent, True, command_id=one)
        assert (status["approval"]["approved_by"], values(status)) == (["olivia"], edits[1:])
        brief = brief_result(CallToolResult(content=[], structured_content=status)).structured_content
        assert (brief["approved_by"], values(brief)) == (["olivia"], edits[1:])
    assert "approved by" in (await desk.asks("status", one, as_json=False)).stdout
    assert "olivia" in (await desk.asks("status", by_rule["command_id"], as_json=False)).stdout
    name = "edited row product 157 (Mug no. 157), sku MUG-157"
    assert (await exported(desk, "MUG-157"))[:2] == [(name, "cents", "100", "120"), (name, "cents", "120", "125")]


@on_all_databases
async def test_masked_and_left_out_columns_and_secrets_stay_hidden(db, tmp_path):
    desk = await shop_on(db, tmp_path, "--mask", "customer.email")
    profile = '{"theme": "blue", "api_key": "nw55Rr1Yy8Uu30Kd"}'
    async with connected(desk) as agent:
        commands = [
            await run(agent, "UPDATE customer SET email = 'lee@example.com', city = 'Bergen' WHERE id = 1"),
            await run(agent, f"UPDATE customer SET profile = '{profile}', password_hash = 'HASH-TWO' WHERE id = 1"),
            await run(agent, "UPDATE options SET option_value = 'new-Hj47ds9Qa' WHERE id = 1"),
            await run(agent, "UPDATE product SET cost = 8282, cents = 101, supplier_id = 2 WHERE id = 1"),
            await run(agent, "UPDATE product SET cost = 9393, cents = 102", 300),
            await run(agent, "DELETE FROM customer WHERE id = 1"),
        ]
        assert values(await ask(agent, "*", command_id=commands[3]))[0][2]["cost"] == 8282
        assert len((await desk.asks("history", "ann@example.com")).document["changes"]) == 1
        assert await ask(agent, "ann@example.com") == await ask(agent, "bob@example.com")

    await wrapped(desk, db, "--leave-out", "product.cost", "--leave-out", "product.name", "--leave-out", "supplier")
    async with connected(desk) as agent:
        answers = [await ask(agent, "*", command_id=each) for each in commands]
        answers += [await ask(agent, name) for name in ("customer", "options", "product 1")]
        assert await ask(agent, "Mug no. 1") == await ask(agent, "Mug no. 999")
    text = json.dumps([each["untrusted"] for each in answers])
    hidden = "example.com HASH- zq81Lm nw55Rr Wx83kq Hj47ds cost Kiln Works no."
    assert [word for word in hidden.split() if word in text] == []
    assert values(answers[0])[0][1:] == ({"city": "Oslo"}, {"city": "Bergen"})
    assert values(answers[1])[0][2]["profile.theme"] == "blue"
    assert values(answers[3]) == [("product 1", {"cents": 100, "supplier_id": 1}, {"cents": 101, "supplier_id": 2})]


async def test_rows_that_were_only_counted_are_admitted_whatever_the_guess(lite, tmp_path, monkeypatch):
    monkeypatch.setattr("execution.core.calls.all_changes.PACKED_BYTES_MAX", 0)
    desk = await shop_on(lite, tmp_path, "--mask", "product.name")
    async with connected(desk) as agent:
        await run(agent, "UPDATE product SET cents = 110", 300)
        right, wrong = [await ask(agent, f"product Mug no. {number}") for number in (1, 999)]
    assert right == wrong
    assert values(right) == [("product: 251 more rows", None, None)]


async def test_a_left_out_key_or_table_and_a_renamed_column_give_nothing(lite, tmp_path):
    lite.sql("CREATE TABLE member (login text PRIMARY KEY, id integer, points integer, memo text)")
    lite.sql("INSERT INTO member VALUES ('private-login', 5, 1, 'first-memo')")
    desk = await shop_on(lite, tmp_path)
    async with connected(desk) as agent:
        member = await run(agent, "UPDATE member SET points = 2, memo = 'second-memo'")
        supplier = await run(agent, "UPDATE supplier SET name = 'Loud Kiln' WHERE id = 1")
    lite.sql("DROP TABLE member; CREATE TABLE member (id text PRIMARY KEY, login text, points integer, diary text)")
    await wrapped(desk, lite, "--leave-out", "member.login", "--leave-out", "member.diary", "--leave-out", "supplier")
    async with connected(desk) as agent:
        answer = await ask(agent, "*", command_id=member)
        assert values(answer) == [("member (key not shown)", {"points": 1}, {"points": 2})]
        assert values(await ask(agent, "member private-login")) == []
        assert values(await ask(agent, "*", command_id=supplier)) == []


@pytest.mark.services
async def test_a_row_that_row_security_hides_now_gives_nothing(pg, tmp_path):
    desk = await shop_on(pg, tmp_path)
    async with connected(desk) as agent:
        both = await run(agent, "UPDATE product SET cents = 7 WHERE id < 3", 2)
        pg.sql("ALTER TABLE product ENABLE ROW LEVEL SECURITY; CREATE POLICY some_rows ON product USING (id > 1)")
        assert values(await ask(agent, "*", command_id=both)) == [("product 2", {"cents": 100}, {"cents": 7})]


async def test_values_need_a_token_that_may_read_and_see_the_command_and_end_with_its_erasure(shop):
    async with connected(shop) as agent:
        price = await run(agent, "UPDATE product SET cents = 4545 WHERE id = 1")
        waiting = await agent.propose("shop_sql", change("UPDATE product SET cents = 1 WHERE id = 2"))
        assert "untrusted" not in await ask(agent, "*", command_id=waiting["command_id"])
        assert (await ask(agent, "*"))["field"] == "changes"
        assert (await ask(agent, "product", cursor=f"{waiting['command_id']}.1"))["field"] == "cursor"
    async with connected(shop, "--no-reads") as agent:
        for answer in (await ask(agent, "MUG-1"), await ask(agent, "*", command_id=price)):
            assert answer["code"] == "read_not_granted"
        assert (await agent.settled({"command_id": price}))["approval"]["approved_by"] == ["olivia"]
    async with connected(shop, "--agent", "other") as agent:
        answer = await ask(agent, "MUG-1")
        assert (values(answer), answer["commands"]) == ([], [])
        assert "other agents" in answer["note"]
        assert (await ask(agent, "*", command_id=price))["code"] == "command_not_found"
    async with connected(shop) as agent:
        assert len(values(await ask(agent, "MUG-1"))) == 1
        assert (await shop.asks("artifact", "erase", price, "--reason", "asked", "--yes")).code == 0
        assert values(await ask(agent, "MUG-1")) == []
        status = await ask(agent, "*", command_id=price)
        assert "changes" not in status.get("untrusted", {})
        assert "erased" in status["note"]


async def test_pages_are_small_and_have_each_row_of_a_plan_and_its_undo_once(shop):
    async with connected(shop) as agent:
        plan = await agent.run_plan(
            call("shop_sql", **change("UPDATE product SET cents = 110", 300)),
            call("shop_sql", **change("UPDATE supplier SET name = 'Loud Kiln' WHERE id = 1")),
        )

        async def all_pages(name, **more):
            pages = [await ask(agent, name, **more)]
            while "cursor" in pages[-1]:
                pages.append(await ask(agent, name, cursor=pages[-1]["cursor"], **more))
            assert max(len(json.dumps(page)) for page in pages) < 16_000
            assert {tuple(line["approved_by"]) for page in pages for line in page["commands"]} == {("olivia",)}
            return [row for page in pages for row in values(page)]

        raised = [(f"product {number}", {"cents": 100}, {"cents": 110}) for number in range(1, 301)]
        renamed, *rest = await all_pages("*", command_id=plan["command_id"])
        assert (renamed[0], rest) == ("supplier 1", raised)
        assert (await agent.undo(plan))["state"] == "SUCCESS"
        assert await all_pages("product") == [(row, new, old) for row, old, new in raised] + raised


async def test_values_that_only_the_write_knew_are_the_stored_ones(shop, lite):
    async with connected(shop) as agent:
        await run(agent, "UPDATE product SET cents = 1000 + abs(random() % 1000) WHERE id IN (1, 2)", 2)
        await run(agent, "INSERT INTO product (sku, cents) VALUES ('CUP-1', 5), ('CUP-2', 6)", 2)
        ((cents,),) = lite.sql("SELECT cents FROM product WHERE id = 2")
        assert values(await ask(agent, "MUG-2")) == [("product 2", {"cents": 100}, {"cents": int(cents)})]
        assert values(await ask(agent, "CUP-2"))[0][2]["id"] == 302
    assert [line[1:] for line in await exported(shop, "MUG-2")] == [("cents", "100", str(cents))]


async def test_an_old_value_from_history_is_no_stale_read(shop, lite):
    async with connected(shop) as agent:
        await run(agent, "UPDATE product SET cents = 4545 WHERE id = 1")
        await ask(agent, "MUG-1")
        lite.sql("UPDATE product SET cents = 5656 WHERE id = 1")
        await run(agent, "UPDATE product SET cents = 6767 WHERE id = 1")
    assert lite.sql("SELECT cents FROM product WHERE id = 1") == [(6767,)]
