"""What a release has based on an agent's read, a rule or a review still holds after the upgrade."""

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.intents.http import shop as shop
from tests.support.releases import RELEASED, ReleasedHome, add_documented_refund, rule_present, status_once
from tests.support.wrapping.tracker import ISSUE, PAIR
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import Home, answer
from tests.testbeds.tools_mcp import Upstream, tool
from tests.testbeds.tracker_mcp import Tracker
from tests.upgrades.conftest import releases_since
from tests.upgrades.connector_history import wrapped_home

pytestmark = [
    pytest.mark.xdist_group(__name__),
    pytest.mark.parametrize("release", releases_since("2fd7ef6e"), indirect=True),
]
PRODUCTS = "CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 10), (2, 10);"
PAYOUT = """
from pathlib import Path

from pydantic import BaseModel

import remit


class Payout(BaseModel):
    order_id: str


def record(ctx):
    with Path(LEDGER).open("a") as ledger:
        print(ctx.step, file=ledger)


def pay(ctx):
    record(ctx)
    raise ConnectionError("the response was lost")


steps = [remit.Step("pay", pay), remit.Step("tell", record, effect=remit.Effect.IRREVERSIBLE)]
intent = remit.Intent("payout", summary="Pay for an order.", arguments=Payout, key="order_id", steps=steps)
"""


def serving(old, *options):
    return reachable(old, *options, command=RELEASED, PYTHONPATH=str(old.source))


async def test_writes_that_name_their_reads_finish_or_are_refused(release, lite, tmp_path):
    lite.sql(PRODUCTS)
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    token = old.token.read_text().strip()
    with serving(old) as server:
        async with http_agent(server.mcp, token) as agent:
            read = answer(await agent.call("query_shop_sql", arguments={"sql": "SELECT id, stock FROM product"}))

            async def restock(agent, number, **options):
                change = arguments(f"UPDATE product SET stock = 11 WHERE id = {number}")
                sent = await agent.call("propose_shop_sql", arguments=change, based_on=[read["command_id"]], **options)
                return answer(sent)

            waiting = await agent.settled((await restock(agent, 1))["command_id"])
            assert waiting["state"] == "AWAITING_APPROVAL"
    with serving(old, "--no-worker") as server:
        async with http_agent(server.mcp, token) as agent:
            queued = await restock(agent, 2, wait_seconds=0)
    lite.sql("UPDATE product SET stock = 3 WHERE id = 2")

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
        assert (await agent.ended(queued))["error_code"] == "changed_since_read"
    assert lite.sql("SELECT stock FROM product ORDER BY id") == [(11,), (3,)]
    assert (await desk.asks("verify")).code == 0


async def test_rules_for_calls_without_an_undo_and_for_sql_still_approve_them(release, lite, tmp_path, shop):
    lite.sql(PRODUCTS)
    names = ("delete_issue", "add_comment", "browser_click")
    tracker = Upstream(tmp_path / "tracker", *(tool(name, {"number": {"type": "integer"}}) for name in names))
    old = wrapped_home(release, tmp_path, "bugs", "--", *tracker.command)
    assert old.remit("wrap", "stock", "--yes", "--database", str(lite.path)).code == 0
    add_documented_refund(old, shop.url)
    shop.routes |= {f"GET /orders/o-{number}": (200, {"paid": True, "total": 20}) for number in (1, 2)}
    old.issue("--intent", "bugs,stock,refund", "--allow-rules", "--uses", "30", "--open", "30")
    for name, *terms in (
        ("tidy", "bugs"),
        ("restock", "stock.sql"),
        ("small", "refund", "--amount", "amount", "--each", "5"),
    ):
        assert old.remit("rule", "add", name, "--count", "9", "--system", *terms).code == 0

    def calls(number):
        """Yield the rule, the tool and its arguments."""
        yield from (("tidy", f"bugs_{name}", {"arguments": {"number": number}}) for name in names)
        yield "restock", "stock_sql", {"arguments": arguments(f"UPDATE product SET stock = 11 WHERE id = {number}")}
        yield "small", "refund", {"order_id": f"o-{number}", "amount": 2}

    async def propose_each(agent, number):
        sent = [
            (rule, await agent.call(f"propose_{name}", **given, wait_seconds=0)) for rule, name, given in calls(number)
        ]
        return [(rule, answer(result)["command_id"]) for rule, result in sent]

    token = old.token.read_text().strip()
    with serving(old, "--no-worker") as server:
        async with http_agent(server.mcp, token) as agent:
            queued = await propose_each(agent, 1)

    new = Home(old.path)
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            for rule, command_id in (*queued, *await propose_each(agent, 2)):
                done = await agent.settled(command_id)
                assert (done["state"], done["approval"].get("rule")) == ("SUCCESS", rule), done
    assert (len(tracker.received()), lite.sql("SELECT stock FROM product")) == (6, [(11,), (11,)])


async def test_calls_whose_previews_now_store_a_kind_of_risk_keep_their_hashes(release, tmp_path):
    tracker = Tracker(tmp_path / "tracker")
    tracker.folder.mkdir()
    tracker.store({"issues": dict.fromkeys("12", ISSUE)})
    old = wrapped_home(release, tmp_path, "bugs", "--", *tracker.command)
    desk = WrapDesk(old.path)
    desk.edit("bugs", "update_issue", pair=PAIR | {"action": "update"})
    hashes = {}
    with serving(old) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for number, failing_reads in ((1, 9), (2, 0)):
                tracker.set(failing_reads=failing_reads, read_result="Only a text")
                change = {"issue_number": number, "body": "New"}
                command_id = answer(await agent.call("propose_bugs_update_issue", arguments=change))["command_id"]
                assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
                hashes[command_id] = old.remit("approve", command_id, "--show").document["content_hash"]

    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        for command_id, content_hash in hashes.items():
            signed = ("--hash", content_hash, "--operator-key", str(old.path / "operators/olivia.pem"))
            assert (await desk.asks("approve", command_id, *signed)).code == 0
            assert (await agent.ended({"command_id": command_id}, or_state="AWAITING_APPROVAL"))["state"] == "SUCCESS"
    assert [tracker.issue(number)["body"] for number in (1, 2)] == ["New", "New"]


@pytest.mark.parametrize("is_ruled_by_the_release", [False, True])
async def test_a_python_intent_in_review_goes_on_after_the_ruling(release, tmp_path, is_ruled_by_the_release):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    ledger = tmp_path / "ledger"
    (old.path / "payout.py").write_text(PAYOUT.replace("LEDGER", repr(str(ledger))))
    with (old.path / "remit.toml").open("a") as settings:
        settings.write('\n[intent.payout]\nfile = "payout.py"\n')
    old.issue("--system", "payout")
    token = old.token.read_text().strip()
    with serving(old) as server:
        async with http_agent(server.mcp, token) as agent:
            command_id = answer(await agent.call("propose_payout", order_id="o-1"))["command_id"]
            assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
            assert old.approve(command_id).code == 0
            await status_once(agent, command_id, lambda status: "remit review" in status["say_to_user"])
    if is_ruled_by_the_release:
        rule_present(old)
    assert ledger.read_text().split() == ["pay"]

    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    if not is_ruled_by_the_release:
        rule_present(new)
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            assert (await status_once(agent, command_id, lambda status: status["done"]))["state"] == "SUCCESS"
    assert ledger.read_text().split() == ["pay", "tell"]
    assert new.remit("verify").code == 0
