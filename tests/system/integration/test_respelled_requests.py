"""Another spelling of a statement gets no second effect past a rule. Effects are counted in the agent's database."""

import asyncio

from sqlalchemy import update

from execution.admission import unread_calls
from execution.store import schema
from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.database.tickets import CLEAN_UP, CREDIT, RESPACED, change
from tests.support.database.tickets import shop as shop

SQL = CREDIT["statements"][0]["sql"]
RULE = ("--intent", "shop.sql", "--count", "50")


def waits_because_of(status, words):
    return status["state"] == "AWAITING_APPROVAL" and words in status["approval"]["why_manual"]


async def test_a_respelled_statement_waits_for_a_person_and_another_amount_does_not(shop):
    await shop.run("rule", "add", "credits", *RULE, "--repeats")
    spellings = [change(each) for each in (f"{SQL} ", f"{SQL};", SQL.lower(), f"{SQL} -- again")]
    async with connected(shop, "--allow-rules") as agent:
        first = await agent.propose("shop_sql", CREDIT, request_id="T-1")
        without_id = await agent.propose("shop_sql", RESPACED)
        assert waits_because_of(without_id, "same effect")
        page = await agent.page(without_id)
        assert all(each in page for each in ("T-1", first["command_id"], "spelling"))
        for number, arguments in enumerate(spellings):
            retry = await agent.propose("shop_sql", arguments, request_id=f"R-{number}")
            assert waits_because_of(retry, "--request-ids"), retry["approval"]["why_manual"]
            assert retry["request_id"] == f"R-{number}"
        in_batches = await agent.propose("shop_sql", {**RESPACED, "in_batches": True}, request_id="B-1")
        assert "same_values_as" in (await shop.run("approve", in_batches["command_id"], "--show"))["subject"]
        assert shop.credit() == 5

        await agent.approve(without_id)
        other = await agent.propose("shop_sql", change(SQL.replace("5", "7")), request_id="T-2")
        assert other["state"] == "SUCCESS"
    assert shop.credit() == 17


async def test_a_rule_for_request_ids_treats_a_respelling_like_the_same_text(shop):
    await shop.run("rule", "add", "nightly", *RULE, "--request-ids")
    async with connected(shop, "--allow-rules") as agent:
        await agent.propose("shop_sql", CREDIT)
        assert (await agent.propose("shop_sql", RESPACED, request_id="T-1"))["state"] == "SUCCESS"
        await shop.run("rule", "revoke", "nightly")
        stopped = await agent.propose("shop_sql", CREDIT, request_id="T-2")
        await shop.run("cancel", stopped["command_id"], "--reason", "no")
        await shop.run("rule", "add", "again", *RULE, "--request-ids")
        assert waits_because_of(await agent.propose("shop_sql", change(f"{SQL};"), request_id="T-3"), "stopped")
    assert shop.credit() == 10


async def test_the_calls_of_a_plan_are_compared_before_and_after_they_run(shop):
    await shop.run("rule", "add", "credits", *RULE)
    async with connected(shop, "--allow-rules") as agent:
        plan = await agent.plan(call("shop_sql", **CREDIT), call("shop_sql", **CLEAN_UP), request_id="T-1")
        early = await agent.propose("shop_sql", RESPACED, request_id="T-2")
        assert waits_because_of(early, "--request-ids")
        assert plan["command_id"] in await agent.page(early)
        await agent.send("propose_undo", {"command_id": early["command_id"], "wait_seconds": 20})

        await agent.approve(plan)
        second_plan = await agent.plan(call("shop_sql", **change(SQL.lower())), request_id="T-3")
        assert "Call 1: It runs again" in await agent.page(second_plan)
        await agent.send("propose_undo", {"command_id": second_plan["command_id"], "wait_seconds": 20})
        assert waits_because_of(await agent.propose("shop_sql", change(f"{SQL};"), request_id="T-4"), "--request-ids")
    assert shop.credit() == 5


async def test_two_spellings_that_arrive_at_once_see_each_other(shop):
    async with connected(shop):
        config = load_config(shop.home, token_file=shop.home / "tokens/writer")

    async def propose(at, sql):
        given = {"arguments": change(sql), "request_id": f"{sql}.", "wait_seconds": 0}
        incoming = IncomingToolCall(name="propose_shop_sql", arguments=given, caller=at.token_file(), envelope=given)
        return (await at.tools().call(incoming)).result.command_id

    async with open_installation(config) as one, open_installation(config) as other:
        for amount in range(11, 15):
            sql = SQL.replace("5", str(amount))
            command_ids = await asyncio.gather(propose(one, sql), propose(other, f"{sql} "))
            roots = [(await one.status.saga(each)).root for each in command_ids]
            assert sorted("same_values_as" in root.params for root in roots) == [False, True]


async def test_calls_from_before_the_upgrade_are_read_before_a_new_one_is_accepted(shop, monkeypatch):
    monkeypatch.setattr(unread_calls, "_BATCH_COMMANDS", 1)
    await shop.run("rule", "add", "credits", *RULE)
    async with connected(shop, "--allow-rules") as agent, operating(shop) as operator:
        first = await agent.propose("shop_sql", CREDIT)
        erased = await agent.propose("shop_sql", CLEAN_UP, request_id="T-1")
        await shop.run("artifact", "erase", erased["command_id"], "--reason", "asked", "--yes")
        as_migrated = update(schema.NORMAL_FORMS).values(normal_key="unread SHOP.SQL")
        await operator.at.store.transact(lambda conn: conn.execute(as_migrated).rowcount)

        retry = await agent.propose("shop_sql", RESPACED, request_id="T-2")
        assert waits_because_of(retry, "--request-ids")
        assert first["command_id"] in await agent.page(retry)
    assert shop.credit() == 5


async def test_a_ticket_that_comes_as_a_call_and_as_a_plan_is_named_and_has_a_state(shop):
    await shop.run("rule", "add", "credits", *RULE)
    reworded = change("UPDATE customer SET credit = 5 + credit WHERE id = 100")
    async with connected(shop, "--allow-rules") as agent, operating(shop) as operator:
        done = await agent.propose("shop_sql", CREDIT, request_id="T-1")
        plan = await agent.plan(call("shop_sql", **reworded), request_id="T-1")
        for page in (text(await operator.proposal(plan)), await agent.page(plan)):
            assert "same request ID has run" in page
            assert done["command_id"] in page
        status = await agent.send("query_command_status", {"request_id": "T-1"})
        assert (status["command_id"], status["state"]) == (plan["command_id"], "AWAITING_APPROVAL")
        assert [each["state"] for each in status["commands"]] == ["AWAITING_APPROVAL", "SUCCESS"]

        first = await agent.run_plan(call("shop_sql", **change(SQL.replace("5", "7"))), request_id="T-2")
        alone = await agent.propose("shop_sql", change(SQL.replace("5", "3 + 4")), request_id="T-2")
        assert waits_because_of(alone, "same request ID")
        assert first["command_id"] in await agent.page(alone)
    assert shop.credit() == 12
