"""A declared intent in real Remit processes: proposed over MCP, approved with the CLI, and edited in between."""

import asyncio
import json

import pytest

from tests.desk import furnish
from tests.e2e.test_custom_intents import approve, issue
from tests.e2e.world import Home, agent, answer
from tests.integration.declared.conftest import api as api
from tests.integration.declared.test_http_steps import REFUND
from tests.integration.declared.test_http_steps import shop as shop


@pytest.mark.slow
async def test_a_refund_finishes_as_proposed_after_its_file_is_edited(shop, tmp_path):
    desk = await asyncio.to_thread(furnish, tmp_path, installation="test", url="", smtp_port=1)
    section = f'[intent.refund]\nfile = "refund.toml"\nurl = "{shop.url}"\napi_key_file = "secrets/shop"\n'
    desk.settings.write_text(desk.settings.read_text().partition("[site.blog]")[0] + section)
    (tmp_path / "refund.toml").write_text(REFUND)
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
    assert [row["amount"] for row in shop.refunds] == [19.99]
    assert {request.headers["Authorization"] for request in shop.requests} == {"Bearer the-shop-secret"}
    assert "the-shop-secret" not in json.dumps(status)
    assert not any(b"the-shop-secret" in file.read_bytes() for file in tmp_path.glob("remit.db*"))
