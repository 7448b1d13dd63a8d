"""An approver gets a new preview of an outdated proposal, after its agent has gone."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from execution.intents.reads import recheck
from execution.store.reads.rechecks import CHANGED, find_recheck
from tests.server.console.visitor import forms, text
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.database.tickets import CLEAN_UP, CREDIT
from tests.support.database.tickets import shop as shop


async def page_with(operator, status, words):
    async with asyncio.timeout(90):
        while words not in text(page := await operator.proposal(status)):
            pass
    return page


def offers(page, status):
    prefix = f"/approvals/{status['command_id']}"
    return {form.action.removeprefix(prefix) or "approve" for form in forms(page) if form.action.startswith(prefix)}


@pytest.mark.parametrize("is_plan", [False, True], ids=["call", "plan"])
async def test_an_outdated_page_offers_a_new_preview_instead_of_approval(shop, is_plan):
    async with connected(shop) as agent, operating(shop) as operator:
        if is_plan:
            status = await agent.plan(call("shop_sql", **CREDIT), request_id="T-1")
        else:
            status = await agent.propose("shop_sql", CREDIT, request_id="T-1")
        path = f"/approvals/{status['command_id']}"
        evening = await operator.proposal(status)
        assert "/preview" not in offers(evening, status)

        shop.sql("UPDATE customer SET credit = 7000")
        morning = await page_with(operator, status, "out of date, because")
        assert offers(morning, status) == {"/preview"}
        await operator.submit(morning, f"{path}/preview")
        assert "approve" in offers(await page_with(operator, status, "7005"), status)
        await operator.submit(morning, f"{path}/preview")
        await operator.submit(evening, path)
        saga = await operator.at.status.saga(status["command_id"])
        assert [each.state for each in saga.approvals] == ["VOID", "PENDING"]

        await operator.approves(status)
        done = await agent.ended(status)
        assert (done["state"], done["request_id"]) == ("SUCCESS", "T-1")
        assert shop.credit() == 7005
        await agent.undo(done)
    assert shop.credit() == 7000


async def test_the_terminal_previews_again_while_the_agent_has_access(shop):
    async with connected(shop) as agent, operating(shop) as operator:
        credit = await agent.propose("shop_sql", CREDIT)
        clean_up = await agent.propose("shop_sql", CLEAN_UP)
        shop.sql("UPDATE customer SET credit = 7000")
        await page_with(operator, credit, "out of date, because")
        shown = await shop.run("approve", credit["command_id"], "--show", as_json=False)
        assert ("--preview-again" in shown, "--hash" in shown) == (True, False)
        await shop.run("approve", credit["command_id"], "--preview-again")
        await page_with(operator, credit, "7005")

        shop.sql("INSERT INTO comment VALUES (2, 'spam')")  # the call declares one row
        await shop.asks("approve", clean_up["command_id"], "--preview-again")
        assert (await agent.ended(clean_up))["state"] == "FAILED"

        shop.sql("UPDATE customer SET credit = 8000")
        await shop.run("access", "close", credit["decision_id"])
        assert offers(await page_with(operator, credit, "out of date, because"), credit) == set()
        refused = await shop.asks("approve", credit["command_id"], "--preview-again")
        assert refused.document["error"]["code"] == "not_previewed"
    assert (shop.credit(), len(shop.sql("SELECT * FROM comment"))) == (8000, 2)


async def test_a_discarded_preview_is_not_compared(shop, monkeypatch):
    """The result would mark the next preview as outdated."""
    monkeypatch.setattr(recheck, "_has_changed", AsyncMock(return_value=True))
    async with connected(shop) as agent:
        status = await agent.propose("shop_sql", CREDIT)
    command_id = status["command_id"]
    async with operating(shop) as operator:
        at = operator.at
        await operator.proposal(status)
        request = await at.store.read(lambda conn: find_recheck(conn, command_id, at.clock.now_ms()))
        worker = Mock(store=at.store, catalog=at.catalog)
        assert await recheck.run_recheck(worker, request) == {"result": CHANGED}

        _, approval = await at.operations().pending(command_id)
        await at.operations().discard_preview(
            command_id, approval_id=approval.approval_id, operator="operator:olivia", beside=lambda conn: None
        )
        assert (await recheck.run_recheck(worker, request))["result"] != CHANGED
