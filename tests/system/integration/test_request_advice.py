"""An agent that sends its ticket's ID with every call follows the advice of each status, word for word."""

import re

import pytest
import tomlkit

from tests.server.console.visitor import text
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.database.tickets import CLEAN_UP, CREDIT, REFUND, change
from tests.support.database.tickets import shop as shop
from tests.testbeds.tools_mcp import Upstream, tool

TICKET = {"request_id": "T-1"}
OTHER_CREDIT = change("UPDATE customer SET credit = credit + 7 WHERE id = 100")


@pytest.fixture
def server(tmp_path):
    """A server without undo. Its calls fail if they have `error`."""
    mail = tool("mail", {name: {"type": "string"} for name in ("to", "subject", "body")})
    save = tool("save", {name: {"type": "string"} for name in ("text", "error")})
    return Upstream(tmp_path / "server", save, tool("drop"), mail)


@pytest.fixture
async def notes(tmp_path, server):
    desk = WrapDesk(tmp_path / "home")
    await desk.wrapped("notes", command=server.command)
    desk.edit("notes", "save", unknown="text == 'timeout'")
    desk.edit("notes", "drop", key="text")
    return desk


def sent(server):
    return ["/".join(sorted(each["arguments"].values())) for each in server.received()]


def advised_options(advice):
    """Return the arguments that a sentence spells out, such as `revision=2 and repeat_of="cmd_1"`."""
    found = re.findall(r'(\w+)=(?:"(\w+)"|(\d+))', advice)
    return {name: name_of_command or int(number) for name, name_of_command, number in found}


async def test_the_rest_of_a_partly_done_plan_is_proposed_under_the_same_id(notes, server):
    first, failing, last = call("notes_save", text="a"), call("notes_save", error="full"), call("notes_save", text="c")
    async with connected(notes) as agent:
        partial = await agent.run_plan(first, failing, last, **TICKET)
        assert (partial["state"], "only the calls that are still needed" in partial["fix"]) == ("PARTLY_DONE", True)

        refused = await agent.plan(failing, last, **TICKET)
        assert refused["code"] == "call_already_made"
        resending = await agent.plan(failing | advised_options(refused["fix"]), last, **TICKET)
        assert "ran in part" in await agent.page(resending)
        await notes.asks("reject", resending["command_id"], "--reason", "it is still full")
        await agent.ended(resending)
        status = await agent.send("query_command_status", TICKET)
        assert [each["command_id"] for each in status["commands"]] == [resending["command_id"], partial["command_id"]]

        rest = await agent.run_plan(call("notes_save", text="b"), last, **TICKET)
        assert rest["state"] == "SUCCESS"
        # A pipeline that starts over finds both parts, and the finished request takes no third.
        assert (await agent.plan(first, failing, last, **TICKET))["command_id"] == partial["command_id"]
        assert (await agent.plan(call("notes_save", text="b"), last, **TICKET))["command_id"] == rest["command_id"]
        assert (await agent.plan(call("notes_save", text="d"), **TICKET))["code"] == "idempotency_conflict"
    assert sent(server) == ["a", "full", "b", "c"]


async def test_a_call_that_returned_an_error_is_resent_or_corrected_and_only_a_person_approves_that(notes, server):
    rule = ("--intent", "notes.save", "--count", "10", "--repeats", "--request-ids")
    assert (await notes.asks("rule", "add", "saving", *rule)).code == 0
    async with connected(notes, "--allow-rules") as agent:
        failed = await agent.propose("notes_save", {"error": "full"}, **TICKET)
        assert "set repeat_of to its command_id" in failed["fix"]
        retry = await agent.propose("notes_save", {"error": "full"}, **TICKET)
        assert advised_options(retry["to_repeat"]) == {"repeat_of": failed["command_id"]}
        for _ in range(2):  # the second is a retry
            resent = await agent.propose("notes_save", {"error": "full"}, repeat_of=failed["command_id"], **TICKET)
        assert (await agent.approve(resent))["state"] == "TOOL_ERROR"

        corrected = await agent.propose("notes_save", {"text": "a"}, **TICKET)
        await agent.send("propose_undo", {"command_id": corrected["command_id"], "wait_seconds": 20, **TICKET})
        corrected = await agent.propose("notes_save", {"text": "b"}, **TICKET)
        assert resent["command_id"] in corrected["approval"]["why_manual"]
        assert (await agent.approve(corrected))["state"] == "SUCCESS"
    assert sent(server) == ["full", "full", "b"]


@pytest.mark.parametrize("name", ["notes_save", "notes_drop"], ids=["no key", "declared key"])
async def test_a_request_in_review_waits_for_the_ruling_and_is_then_corrected(notes, server, name):
    async with connected(notes) as agent:
        unknown = await agent.run(name, {"text": "a", "error": "timeout"}, **TICKET)
        refused = await agent.propose(name, {"text": "a"}, **TICKET)
        assert (unknown["state"], "wait until it has ended" in refused["fix"]) == ("NEEDS_REVIEW", True)
        (review,) = (await notes.asks("review", "ls")).document["reviews"]
        assert (await notes.asks("review", "rule", review["review_id"], "abandon", "--reason", "unclear")).code == 0
        await agent.ended(unknown)
        correction = await agent.propose(name, {"text": "a"}, **TICKET)
        if name == "notes_drop":
            correction = await agent.propose(name, {"text": "a"}, revision=correction["next_version"], **TICKET)
        assert unknown["command_id"] in await agent.page(correction)
        assert (await agent.approve(correction))["state"] == "SUCCESS"
    assert sent(server) == ["a/timeout", "a"]


async def test_a_request_without_an_effect_is_proposed_again_as_its_status_says(shop):
    written = shop.settings.read_text()
    hurried = tomlkit.parse(written)
    hurried.setdefault("engine", {})["approval_ttl_s"] = 0.2
    shop.settings.write_text(tomlkit.dumps(hurried))
    async with connected(shop) as agent:
        expired = await agent.ended(await agent.propose("shop_sql", CREDIT, **TICKET))
        assert "it can be proposed again" in expired["say_to_user"]
    shop.settings.write_text(written)

    async with connected(shop) as agent:
        waiting = await agent.propose("shop_sql", CREDIT, **TICKET)
        refused = await agent.propose("shop_sql", OTHER_CREDIT, **TICKET)
        assert "withdraw it by undoing it" in refused["fix"]
        await agent.send("propose_undo", {"command_id": refused["command_id"], "wait_seconds": 20, **TICKET})
        await agent.ended(waiting)

        failed = await agent.propose("shop_sql", change("UPDATE customer SET credit = 1 WHERE id = 0"), **TICKET)
        assert "Correct the call" in failed["fix"]
        sent_back = await agent.propose("shop_sql", REFUND, **TICKET)
        await shop.run("request-changes", sent_back["command_id"], "--comment", "Credit 7")
        assert "with the changed arguments" in (await agent.ended(sent_back))["fix"]

        rejected = await agent.propose("shop_sql", OTHER_CREDIT, **TICKET)
        assert "sent back" in await shop.run("approve", rejected["command_id"], "--show", as_json=False)
        await shop.run("reject", rejected["command_id"], "--reason", "not today")
        await agent.ended(rejected)
        advice = (await agent.propose("shop_sql", OTHER_CREDIT, **TICKET))["to_repeat"]
        outdated = await agent.propose("shop_sql", OTHER_CREDIT, **advised_options(advice), **TICKET)
        screen = await shop.run("approve", outdated["command_id"], "--show", as_json=False)
        assert re.search(r"Changes since the version that \S+ rejected", screen)

        shop.sql("UPDATE customer SET credit = 100")
        assert "propose it again" in (await agent.approve(outdated))["fix"]
        assert (await agent.run("shop_sql", OTHER_CREDIT, **TICKET))["state"] == "SUCCESS"
    assert shop.credit() == 107


async def test_a_plan_that_failed_without_an_effect_is_tried_again(shop):
    calls = (call("shop_sql", **CLEAN_UP), call("shop_sql", **CREDIT))
    async with connected(shop) as agent:
        waiting = await agent.plan(*calls, **TICKET)
        shop.sql("UPDATE customer SET credit = 100")
        failed = await agent.approve(waiting)
        assert "`repeat_of` to this command_id" in failed["fix"]
        assert (await agent.run_plan(*calls, repeat_of=failed["command_id"], **TICKET))["state"] == "SUCCESS"
    assert shop.credit() == 105


async def test_the_calls_of_a_plan_whose_undo_was_refused_are_undone_one_by_one(shop):
    calls = [call("shop_sql", **each) for each in (CLEAN_UP, change("INSERT INTO comment VALUES (2, 'sorry')"), CREDIT)]
    async with connected(shop) as agent:

        async def undo(command_id):
            return await agent.settled(await agent.send("propose_undo", {"command_id": command_id, **TICKET}))

        plan = await agent.run_plan(*calls, **TICKET)
        shop.sql("UPDATE customer SET credit = 100")
        refused = await undo(plan["command_id"])
        for command_id in re.findall(r"cmd_\w+", refused["fix"].partition("one by one")[2]):
            assert (await agent.approve(await undo(command_id)))["state"] == "SUCCESS"
    assert shop.sql("SELECT * FROM comment") == [(1, "spam")]


async def test_the_page_says_that_a_rejection_suspends_the_rule_and_a_cancellation_does_not(shop):
    async with connected(shop, "--allow-rules") as agent, operating(shop) as operator:
        waiting = await agent.propose("shop_sql", CLEAN_UP, **TICKET)
        assert "suspends" not in text(await operator.proposal(waiting))
        await shop.run("rule", "add", "credits", "--intent", "shop.sql", "--count", "10")
        plan = await agent.plan(call("shop_sql", **REFUND), request_id="T-2")
        pages = [text(await operator.proposal(each)) for each in (waiting, plan)]
        for page in (*pages, await agent.page(waiting)):
            assert "suspends approval rules for all calls of shop.sql by writer" in page

        await shop.run("cancel", waiting["command_id"], "--reason", "not this one")
        assert (await agent.propose("shop_sql", CREDIT, request_id="T-3"))["state"] == "SUCCESS"
        await shop.run("reject", plan["command_id"], "--reason", "no")
        assert (await agent.propose("shop_sql", OTHER_CREDIT, request_id="T-4"))["state"] == "AWAITING_APPROVAL"
    assert shop.credit() == 5


async def test_the_rules_page_shows_a_suspension_until_a_person_approves_a_call(shop):
    async with connected(shop, "--allow-rules") as agent, operating(shop) as operator:
        waiting = await agent.propose("shop_sql", CLEAN_UP, **TICKET)
        await shop.run("rule", "add", "credits", "--intent", "shop.sql", "--count", "10")
        assert "suspended" not in text(await operator.get("/rules"))
        await shop.run("reject", waiting["command_id"], "--reason", "no")
        assert "suspended for calls of shop.sql by writer" in text(await operator.get("/rules"))
        await agent.approve(await agent.propose("shop_sql", CREDIT, request_id="T-3"))
        assert "suspended" not in text(await operator.get("/rules"))


async def test_the_same_mail_to_another_customer_is_not_taken_for_a_revision(notes):
    mail = {"to": "Ann Lee <ann@example.org>", "subject": "Your credit", "body": "We have credited your account."}
    async with connected(notes) as agent:
        first = await agent.propose("notes_mail", mail, **TICKET)
        other = await agent.propose("notes_mail", mail | {"to": "Bo Li <bo@example.org>"}, request_id="T-2")
        assert "warnings" not in other
        assert (await notes.asks("approve", other["command_id"], "--show")).document["notes"] == []
        reworded = await agent.propose("notes_mail", mail | {"body": "Your account has been credited."})
        assert re.findall(r"cmd_\w+", reworded["warnings"][0]) == [first["command_id"]]


async def test_a_refusal_lists_the_request_id_and_the_reason_among_the_valid_names(shop):
    misplaced = {
        "propose_shop_sql": CREDIT,
        "propose_plan": {"title": "Tidy up", "calls": [call("shop_sql", **CREDIT)], "ticket": "T-1"},
        "propose_undo": {"command_id": "cmd_1", "ticket": "T-1"},
    }
    async with connected(shop) as agent:
        for name, arguments in misplaced.items():
            assert (await agent.send(name, arguments))["fix"].endswith("request_id, reason.")
        read = await agent.send("query_shop_sql", {"arguments": {"sql": "SELECT 1"}, "ticket": "T-1"})
        assert read["fix"].endswith("names: arguments.")
