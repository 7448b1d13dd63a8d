"""The text that reveals an agent's mistake is on the first screen, on a desktop and on a phone."""

import json

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.review.food_bank import FOOD_BANK
from tests.adapters.database.wrapping import change
from tests.server.intents.declared.conftest import api as api
from tests.support.connectors import call, connected, connector_home
from tests.system.integration.plans.screens import phone

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("console-browser")]
SIZES = ((1280, 800), (390, 844))
TEXT_IN_VIEW = """
const bar = document.querySelector('.decide').getBoundingClientRect().top;
const walker = document.createTreeWalker(document.querySelector('.two > div'), NodeFilter.SHOW_TEXT);
const texts = [];
while (walker.nextNode()) {
  const range = document.createRange();
  range.selectNode(walker.currentNode);
  const box = range.getBoundingClientRect();
  const isShown = walker.currentNode.parentElement.checkVisibility() && box.height > 0;
  if (isShown && box.right <= innerWidth && box.bottom <= bar) texts.push(walker.currentNode.data);
}
return texts.join(' ');
"""
AMOUNT = {"type": "integer", "description": "Amount in <b>cents</b>"}
REFUND = {"type": "object", "properties": {"charge": {"type": "string"}, "amount": AMOUNT}}
PAYOUTS = """
name = "payouts"
summary = "Pay the week's payouts"
key = "run"
systems.bank.url = "URL"

[arguments]
run = "string"
lines = { type = "object[]", max_items = 200, fields = { payee = "string", amount = "number" } }

[[steps]]
name = "hold"
for_each = "lines"
when = "each.amount > `1000`"
request = "POST /holds"
json = { reference = "${key}", payee = "${each.payee}" }
lookup = { request = "GET /holds", items = "body.data", match = "item.reference == key" }
compensation = { request = "DELETE /holds/${key}", lookup = { gone = true } }

[[steps]]
name = "pay"
request = "POST /payments"
json = { reference = "${key}" }
lookup = { request = "GET /payments", items = "body.data", match = "item.reference == key" }
"""


async def assert_in_view(window, status, *texts):
    for size in SIZES:
        await window.resize(*size)
        await window.first_screen(status)
        seen = " ".join((await window.run(TEXT_IN_VIEW)).split())
        for text in texts:
            assert text in seen, size
    assert await window.accessibility_faults() == []


async def test_a_wrong_row_or_value_shows_in_a_call_a_plan_and_an_undo(lite, tmp_path):
    lite.sql(FOOD_BANK)
    desk = connector_home(tmp_path / "home")
    assert (await desk.asks("wrap", "shop", "--database", str(lite.path), "--yes")).code == 0
    async with connected(desk) as agent, phone(desk, tmp_path / "profile") as window:
        complete = "UPDATE deliveries SET state = 10, updated_at = datetime('now') WHERE id = 22"
        wrong_day = await agent.propose("shop_sql", change(complete))
        await assert_in_view(window, wrong_day, "of partners 2 (St Mary Shelter)", "issued_on 2027-01-22")
        assert "updated_at" in await window.text("details.minor summary")
        undo = await agent.propose_undo(await agent.approve(wrong_day))
        await assert_in_view(window, undo, "issued_on 2027-01-22")

        lines = "(8, 1, 90), (8, 4, 110), (8, 4, 110), (8, 2, 80)"
        insert = change(f"INSERT INTO line_items (delivery_id, item_id, quantity) VALUES {lines}", 4)
        await assert_in_view(window, await agent.propose("shop_sql", insert), "2 rows are equal", "Hillcrest (2)")
        assert await window.run("return document.querySelectorAll('.grid .state').length") == 2

        sizes = enumerate((55, 55, 44, 55, 550, 2), start=1)
        edits = [change(f"UPDATE items SET package_size = {size} WHERE id = {key}") for key, size in sizes]
        plan = await agent.plan(*(call("shop_sql", **each) for each in edits))
        await assert_in_view(window, plan, "package_size is 50 → 550 in items 5 (Diapers size 2)")
        assert await window.run("return document.querySelectorAll('.overview > ul > li').length") == 6


async def test_a_number_has_its_description_and_a_loop_its_outlier(api, tmp_path):
    (tmp_path / "payouts.toml").write_text(PAYOUTS.replace("URL", api.url))
    desk = connector_home(tmp_path / "home", payouts={"file": str(tmp_path / "payouts.toml")})
    operation = {"operationId": "refund", "requestBody": {"content": {"application/json": {"schema": REFUND}}}}
    (tmp_path / "api.json").write_text(json.dumps({"openapi": "3.1.0", "paths": {"/refunds": {"post": operation}}}))
    await desk.wrapped("pay", "--openapi", str(tmp_path / "api.json"), "--url", api.url)
    async with connected(desk) as agent, phone(desk, tmp_path / "profile") as window:
        refund = await agent.propose("pay_refund", {"body": {"charge": "ch_1", "amount": 49}})
        await assert_in_view(window, refund, "49 The tool says: Amount in <b>cents</b>")

        refunds = [{"charge": f"ch_{n}", "amount": each} for n, each in enumerate((4900, 5200, 49, 3100))]
        plan = await agent.plan(*(call("pay_refund", body=each) for each in refunds))
        await assert_in_view(window, plan, 'body.amount is 49 in call 3 (body.charge "ch_2")', "body.amount 13,249")
        assert 'body.charge: "ch_3", body.amount: 3100' in await window.text(".overview")

        lines = [{"payee": f"payee {n}", "amount": 12.5 + n % 3} for n in range(146)]
        lines[70:70] = [{"payee": "Ann", "amount": 13.0}] * 3 + [{"payee": "Bo", "amount": 99_999.0}]
        loop = await agent.settled(await agent.send("propose_payouts", {"run": "w1", "lines": lines}))
        await assert_in_view(
            window,
            loop,
            'amount is 99,999.0 in item 74 (payee "Bo")',
            "3 items of lines are equal",
            "Total of 150 items of lines",
            "The step hold runs only if: each.amount > `1000`",
        )
