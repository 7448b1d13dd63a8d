"""The caller's request ID decides what is a retry. Effects are counted in the database that the agent changes."""

import asyncio

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.exits import CommandFailed
from server.gateway.tools import IncomingToolCall
from tests.server.console.visitor import text
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.database.tickets import CLEAN_UP, CREDIT, REFUND, RESPACED, change
from tests.support.database.tickets import shop as shop
from tests.system.e2e.agent_home import home_with, session
from tests.testbeds.tools_mcp import Upstream, tool


def is_duplicate(answer, original):
    return (answer.get("command_id"), answer.get("deduplicated")) == (original["command_id"], True)


def is_conflict(answer, original):
    expected = ("idempotency_conflict", "request_id", original["command_id"])
    return (answer.get("code"), answer.get("field"), answer.get("command_id")) == expected


async def test_two_requests_with_the_same_values_each_run_once(shop):
    async with connected(shop) as agent, operating(shop) as operator:
        first = await agent.run("shop_sql", CREDIT, request_id="T-1")
        second = await agent.propose("shop_sql", CREDIT, request_id="T-2")
        third = await agent.propose("shop_sql", CREDIT, request_id="T-3")
        assert second["state"] == third["state"] == "AWAITING_APPROVAL"

        signed = (await shop.run("approve", second["command_id"], "--show"))["subject"]
        assert (signed["request_id"], signed["same_values_as"]) == ("T-2", first["command_id"])
        terminal = await shop.run("approve", second["command_id"], "--show", as_json=False)
        for screen in (text(await operator.proposal(second)), terminal):
            assert all(each in screen for each in ("T-1", "T-2", first["command_id"]))

        await agent.approve(second)
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id="T-1"), first)
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id="T-2"), second)
        assert is_duplicate(await agent.propose("shop_sql", CREDIT), third)
        insisting = await agent.propose("shop_sql", CREDIT, request_id="T-1", repeat_of=first["command_id"])
        assert is_duplicate(insisting, first)
        assert shop.credit() == 10
        assert (await agent.undo(second))["state"] == "SUCCESS"
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id="T-2"), second)
    assert shop.credit() == 5


async def test_other_values_are_refused_unless_the_request_has_ended_without_an_effect(shop):
    async with connected(shop) as agent, operating(shop) as operator:
        first = await agent.propose("shop_sql", CREDIT, request_id="T-1")
        assert is_conflict(await agent.propose("shop_sql", RESPACED, request_id="T-1"), first)
        await shop.run("reject", first["command_id"], "--reason", "no")
        await agent.ended(first)
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id="T-1"), first)

        correction = await agent.propose("shop_sql", RESPACED, request_id="T-1")
        assert first["command_id"] in text(await operator.proposal(correction))
        screen = await agent.page(correction)
        assert all(each in screen for each in (first["command_id"], "credit = credit + 5", "credit=credit+5"))
        await agent.approve(correction)
        assert is_conflict(await agent.propose("shop_sql", CREDIT, request_id="T-1"), correction)
        repeat = await shop.asks("repeat", first["command_id"], "--reason", "by mistake")
        assert repeat.code != 0
        assert correction["command_id"] in repeat.stdout
    assert shop.credit() == 5


async def test_only_the_id_decides_whether_a_call_runs_again_after_the_rows_have_changed(shop):
    async with connected(shop) as agent:
        refund = await agent.run("shop_sql", REFUND, request_id="T-1")
        shop.sql("UPDATE customer SET status = 'refunded'")
        replay = await agent.propose("shop_sql", REFUND, request_id="T-1")
        assert is_duplicate(replay, refund)
        assert not replay["live"]

        monday = await agent.run("shop_sql", CLEAN_UP, request_id="monday")
        shop.sql("INSERT INTO comment VALUES (2, 'spam')")
        assert is_duplicate(await agent.propose("shop_sql", CLEAN_UP), monday)
        await agent.run("shop_sql", CLEAN_UP, request_id="tuesday")
    assert shop.sql("SELECT * FROM comment") == []
    assert shop.sql("SELECT status FROM customer") == [("refunded",)]


async def test_a_request_that_failed_on_changed_rows_can_be_proposed_again(shop):
    async with connected(shop) as agent:
        first = await agent.propose("shop_sql", CREDIT, request_id="T-1")
        shop.sql("UPDATE customer SET credit = 100")
        assert (await agent.approve(first))["state"] == "FAILED"
        again = await agent.run("shop_sql", CREDIT, request_id="T-1")
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id="T-1"), again)
    assert shop.credit() == 105


async def test_a_plan_runs_once_for_each_request(shop):
    calls = (call("shop_sql", **CREDIT), call("shop_sql", **change("INSERT INTO comment (body) VALUES ('sorry')")))
    async with connected(shop) as agent:
        first = await agent.run_plan(*calls, request_id="T-1")
        assert is_conflict(await agent.plan(calls[0], request_id="T-1"), first)
        assert is_duplicate(await agent.plan(*calls), first)
        assert (await agent.propose("shop_sql", CREDIT))["deduplicated"]
        assert (await agent.plan(calls[0]))["code"] == "call_already_made"
        second = await agent.plan(*calls, request_id="T-2")
        assert "T-1" in await agent.page(second)
        assert (await agent.approve(second))["request_id"] == "T-2"
        assert is_duplicate(await agent.plan(*calls, request_id="T-1"), first)
        changes = (await shop.run("history", "T-2"))["changes"]
        assert [(each["plan_id"], each["request_id"]) for each in changes] == [(second["command_id"], "T-2")] * 2
        assert shop.credit() == 10

        undoing = {"command_id": second["command_id"], "request_id": "T-2"}
        undo = await agent.approve(await agent.settled(await agent.send("propose_undo", undoing)))
        assert is_conflict(await agent.send("propose_undo", undoing | {"command_id": first["command_id"]}), undo)
    assert shop.credit() == 5


async def test_only_a_rule_that_was_signed_for_request_ids_approves_the_same_values_again(shop):
    rule = ("--intent", "shop.sql", "--count", "10")
    await shop.run("rule", "add", "older", *rule, "--repeats")
    async with connected(shop, "--allow-rules") as agent:
        assert (await agent.propose("shop_sql", CREDIT))["state"] == "SUCCESS"
        waiting = await agent.propose("shop_sql", CREDIT, request_id="T-1")
        assert "--request-ids" in waiting["approval"]["why_manual"]
        await shop.run("rule", "add", "newer", *rule, "--request-ids")
        assert (await agent.propose("shop_sql", CREDIT, request_id="T-2"))["state"] == "SUCCESS"

        await shop.run("rule", "revoke", "newer")
        cancelled = await agent.propose("shop_sql", CREDIT, request_id="T-3")
        await shop.run("cancel", cancelled["command_id"], "--reason", "no")
        await shop.run("rule", "add", "newest", *rule, "--request-ids")
        for invented in ("T-4", "T-5"):
            assert (await agent.propose("shop_sql", CREDIT, request_id=invented))["state"] == "AWAITING_APPROVAL"
    assert shop.credit() == 10


async def test_the_id_finds_its_command_and_still_stops_a_retry_after_erasure(shop):
    ticket = "<b>Zoë</b>/4711"
    async with connected(shop) as agent, operating(shop) as operator:
        done = await agent.run("shop_sql", CREDIT, request_id=ticket, reason="Late parcel")
        command_id = done["command_id"]
        found = await agent.send("query_command_status", {"request_id": ticket})
        for status in (found, await shop.run("status", ticket), (await shop.run("approvals"))["approvals"][0]):
            assert (status["command_id"], status["request_id"], status["reason"]) == (command_id, ticket, "Late parcel")
        for words in (ticket, "late parcel"):
            (listed,) = (await agent.send("query_command_status", {"search": words}))["commands"]
            (written,) = (await shop.run("history", words))["changes"]
            assert listed["request_id"] == written["request_id"] == ticket
        assert ticket in await shop.run("history", "--csv", as_json=False)
        for page in (await operator.command(done), await operator.get("/history?q=late+parcel")):
            assert ticket in text(page)
            assert "<b>Zo" not in page.text
        assert (await agent.send("query_command_status", {"request_id": "T-0"}))["code"] == "command_not_found"

        await shop.run("artifact", "erase", command_id, "--reason", "asked", "--yes")
        assert "</b>/4711" not in repr(await operator.at.status.saga(command_id))
        assert (await shop.run("history", ticket))["changes"] == []
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id=ticket), done)
        assert is_conflict(await agent.propose("shop_sql", RESPACED, request_id=ticket), done)
    assert not any(b"</b>/4711" in file.read_bytes() for file in shop.home.glob("remit.db*"))


async def test_two_gateways_that_get_one_id_at_once_make_one_command(shop):
    async with connected(shop):
        config = load_config(shop.home, token_file=shop.home / "tokens/writer")

    async def propose(at, arguments, request_id):
        given = {"arguments": arguments, "request_id": request_id, "wait_seconds": 0}
        incoming = IncomingToolCall(name="propose_shop_sql", arguments=given, caller=at.token_file(), envelope=given)
        return (await at.tools().call(incoming)).result

    async with open_installation(config) as one, open_installation(config) as other:
        for number in range(8):
            wordings = (CREDIT, RESPACED if number % 2 else CREDIT)
            answers = await asyncio.gather(*map(propose, (one, other), wordings, [f"T-{number}"] * 2))
            assert answers[0].command_id == answers[1].command_id
        assert len(await one.status.recent(one.tenant, None, 20)) == 8


async def test_a_call_without_an_id_can_repeat_one_that_has_an_id(shop):
    async with connected(shop) as agent:
        done = await agent.run("shop_sql", CREDIT, request_id="T-1")
        for _ in range(2):
            done = await agent.run("shop_sql", CREDIT, repeat_of=done["command_id"])
            assert "request_id" not in done
            assert is_duplicate(await agent.propose("shop_sql", CREDIT), done)
    assert shop.credit() == 15


async def test_an_id_outlasts_archiving_and_the_move_to_postgresql(shop, postgres_url):
    async with connected(shop) as agent:
        done = await agent.run("shop_sql", CREDIT, request_id="T-1")
        await agent.propose("shop_sql", REFUND)  # the newest events are never archived
    assert (await shop.run("archive", "--older-than", "0s"))["commands"] == 1
    await shop.run("move-to-postgresql", postgres_url)
    async with connected(shop) as agent:
        assert is_duplicate(await agent.propose("shop_sql", CREDIT, request_id="T-1"), done)
        assert is_conflict(await agent.propose("shop_sql", RESPACED, request_id="T-1"), done)
        await shop.run("archive", "restore", done["command_id"])
        assert (await agent.send("query_command_status", {"request_id": "T-1"}))["request_id"] == "T-1"


async def test_wrapped_tools_keep_their_declared_key_and_wait_for_an_unknown_outcome(tmp_path):
    desk = WrapDesk(tmp_path / "home")
    server = Upstream(tmp_path / "server", tool("save"), tool("drop"), tool("click"))
    await desk.wrapped("notes", command=server.command)
    desk.edit("notes", "save", unknown="text == 'timeout'")
    desk.edit("notes", "drop", key="text")
    desk.edit("notes", "click", run_each_time=True)
    async with connected(desk) as agent:
        await agent.propose("notes_drop", {"text": "a"}, request_id="T-1")
        dropped = await agent.run("notes_drop", {"text": "a"}, request_id="T-1", revision=2)
        other = await agent.propose("notes_drop", {"text": "a"}, request_id="T-2", revision=2)
        assert is_duplicate(other, dropped)
        assert "request_id" in other["warnings"][-1]
        assert is_conflict(await agent.propose("notes_drop", {"text": "b"}, request_id="T-1"), dropped)

        clicked = await agent.run("notes_click", {}, request_id="T-1")
        assert is_duplicate(await agent.propose("notes_click", {}, request_id="T-1"), clicked)
        assert len((await agent.send("query_command_status", {"request_id": "T-1"}))["commands"]) == 2

        assert (await agent.run("notes_save", {"error": "timeout"}, request_id="T-3"))["state"] == "NEEDS_REVIEW"
        alone = await agent.propose("notes_save", {"error": "timeout"}, request_id="T-4")
        in_plan = await agent.plan(call("notes_save", error="timeout"), request_id="T-5")
        for retry in (alone, in_plan):
            with pytest.raises(CommandFailed) as refused:
                await desk.approve(retry)
            assert refused.value.code == "not_repeatable_yet"
    assert [each["name"] for each in server.received()] == ["drop", "click", "save"]


async def test_the_id_in_meta_wins_and_belongs_to_one_agent(api, tmp_path):
    declaration = """summary = "Set a flag"
key = "request_id"
arguments = { request_id = "string" }
[[steps]]
name = "set"
request = "POST /flag"
"""
    async with session(home_with(tmp_path, api.url, flag=declaration)) as agent:

        async def propose(argument, meta):
            given = {"request_id": argument, "wait_seconds": 0}
            envelope = {"_meta": meta, "arguments": given}
            caller = agent.at.token_file()
            incoming = IncomingToolCall(name="propose_flag", arguments=given, caller=caller, envelope=envelope)
            return (await agent.tools.call(incoming)).result.model_dump(exclude_none=True)

        assert "request_id" not in await propose("own-key", {})
        first = await propose("a", {"remit/request_id": 4711})
        assert first["request_id"] == "4711"
        assert is_conflict(await propose("b", {"request_id": " 4711"}), first)
        for invalid in ("x" * 201, ["T-1"], True, "\ud800"):
            refusal = await propose("c", {"remit/request_id": invalid})
            assert (refusal["code"], refusal["field"]) == ("invalid_argument", "request_id")

        await agent.become("other")
        assert (await agent.call("query_command_status", request_id="4711"))["code"] == "command_not_found"
        assert (await propose("b", {"request_id": "4711"}))["deduplicated"] is False
