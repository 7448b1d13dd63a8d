"""A declared intent in real Remit processes: proposed over MCP, approved with the CLI, and edited in between."""

import asyncio
import json

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.support.administration import approve, issue
from tests.support.desk import furnish
from tests.support.intents.http import REFUND
from tests.support.intents.http import shop as shop
from tests.system.e2e.world import Home, agent, answer


@pytest.mark.slow
async def test_a_refund_finishes_as_proposed_after_its_file_is_edited(shop, tmp_path):
    desk = await asyncio.to_thread(furnish, tmp_path, installation="test", url="", smtp_port=1)
    section = f'[intent.refund]\nfile = "refund.toml"\nurl = "{shop.url}"\napi_key_file = "secrets/shop"\n'
    desk.settings.write_text(desk.settings.read_text().partition("[site.blog]")[0] + section)
    (tmp_path / "refund.toml").write_text(REFUND.replace('name = "pay"', 'name = "pay"\nresult.amount = "item.amount"'))
    (tmp_path / "secrets/shop").touch(mode=0o600)
    (tmp_path / "secrets/shop").write_text("the-shop-secret\n")
    assert (await desk.asks("migrate")).code == 0
    await issue(desk, "--intent", "refund")
    async with agent(Home(tmp_path)) as client:
        refused = await client.call("propose_refund", order_id="a/b", amount=1)
        assert "args.order_id is part of a URL path" in str(refused)
        proposed = answer(await client.call("propose_refund", order_id="Ab.1", amount=19.99, wait_seconds=20))

    (tmp_path / "refund.toml").write_text(REFUND.replace("/refunds", "/credits").replace("bearer =", "# bearer ="))
    await approve(desk, proposed["command_id"])
    async with agent(Home(tmp_path)) as client:
        status = answer(await client.call("query_command_status", command_id=proposed["command_id"], wait_seconds=20))

    assert status["state"] == "SUCCESS"
    assert status["untrusted"]["results"]["pay"]["amount"] == 19.99
    assert status["answers"]["succeeded"] == ["REFUND_APPROVAL", "HOLD", "PAY", "NOTIFY"]
    assert [row["amount"] for row in shop.refunds] == [19.99]
    assert {request.headers["Authorization"] for request in shop.requests} == {"Bearer the-shop-secret"}
    assert "the-shop-secret" not in json.dumps(status)
    assert not any(b"the-shop-secret" in file.read_bytes() for file in tmp_path.glob("remit.db*"))


@pytest.mark.slow
async def test_agents_and_operators_learn_why_the_system_refused(api, tmp_path):
    declined = {"message": "Your card was declined.", "payment_intent": {"client_secret": "private-value"}}
    failures = {
        "Summary is required": (400, {"errorMessages": [], "errors": {"summary": "Summary is required"}}),
        "must end after it starts": (400, "silence must end after it starts (token private-value)"),
        "Too much": (200, {"data": {"refundCreate": {"refund": None, "userErrors": [{"message": "Too much"}]}}}),
        "card was declined": (402, {"error": declined}),
        "channel_not_found": (200, {"ok": False, "error": "channel_not_found"}),
    }
    desk = await asyncio.to_thread(furnish, tmp_path, installation="test", url="", smtp_port=1)
    section = '[intent.thing]\nfile = "thing.toml"\napi_key_file = "secrets/api"\n'
    desk.settings.write_text(desk.settings.read_text().partition("[site.blog]")[0] + section)
    (tmp_path / "thing.toml").write_text(f"""name = "thing"\nsummary = "Make it"\nkey = "ref"\narguments.ref = "integer"
        systems.api = {{ url = "{api.url}", bearer = "${{secrets.api_key}}", error_code = "body.error" }}
        steps = [{{ name = "make", request = "POST /things" }}]""")
    (tmp_path / "secrets/api").touch(mode=0o600)
    (tmp_path / "secrets/api").write_text("token private-value")
    assert (await desk.asks("migrate")).code == 0
    await issue(desk, "--intent", "thing")
    async with agent(Home(tmp_path)) as client:
        for ref, (cause, response) in enumerate(failures.items()):
            api.routes["POST /things"] = response
            command = answer(await client.call("propose_thing", ref=ref, wait_seconds=20))["command_id"]
            await approve(desk, command)
            status = answer(await client.call("query_command_status", command_id=command, wait_seconds=20))
            assert cause in json.dumps(status["untrusted"])
            assert cause in (await desk.asks("why", command)).stdout
    assert len(api.sent("POST /things")) == len(failures)
    assert not any(b"private-value" in file.read_bytes() for file in tmp_path.glob("remit.db*"))
