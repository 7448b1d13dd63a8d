"""Each way of ending an agent's access, against each of its tools."""

import asyncio

import pytest

from server.gateway.errors import GatewayRefused
from server.gateway.tools import IncomingToolCall
from tests.server.operations.people.conftest import in_both, rename
from tests.support.connectors import ConnectorAgent
from tests.support.overrides import last_values
from tests.testbeds.bots import token_endpoint, token_form

OLIVIA = ("--operator", "olivia")
ADD = ("bot", "add", "sync", "--owner", "dan", "--system", "shop", "--system", "crm", "--until", "60d", *OLIVIA)
SHORTEN = ("bot", "renew", "sync", "--until", "7d", *OLIVIA)
REMOVE = ("bot", "remove", "sync", *OLIVIA)
ENDINGS = {
    "bot removed": ([REMOVE], "decision_closed"),
    "bot removed and added again": ([REMOVE, ADD], "decision_closed"),
    "bot removed after its access was replaced": ([SHORTEN, REMOVE], "decision_closed"),
    "owner removed": ([("people", "remove", "dan")], "revoked"),
    "access closed": ([("access", "close", "{dec}", *OLIVIA)], "decision_closed"),
    "replaced access closed": ([SHORTEN, ("access", "close", "{dec}", *OLIVIA)], "decision_closed"),
    "access revoked": ([("revoke", "decision", "{dec}", *OLIVIA)], "revoked"),
    "agent revoked": ([("revoke", "agent", "dan.bot.sync", *OLIVIA)], "revoked"),
    "client revoked": ([("revoke", "client", "client:sync", *OLIVIA)], "revoked"),
    "token revoked": ([("revoke", "token", "{jti}", *OLIVIA)], "revoked"),
}


class Bot(ConnectorAgent):
    """A bot that keeps using its first token."""

    @classmethod
    async def added(cls, team, *options):
        registration = (await team.run(*last_values(*ADD, *options))).document
        async with token_endpoint(team.at) as http:
            token = (await http.post("/token", data=token_form(registration))).json()["access_token"]
        tools = team.at.tools()

        def caller():
            return team.at.verifier().verify(token, team.at.clock.now_ms() // 1000)

        async def send(name, given):
            try:
                done = await tools.call(IncomingToolCall(name=name, arguments=given, caller=caller, envelope=given))
            except GatewayRefused as error:
                return {"code": error.refusal.code, "fix": error.refusal.fix}
            return done.result.model_dump(mode="json", exclude_none=True)

        bot = cls(team.desk, send, {text.name for text in tools.texts_for(caller)})
        bot.token, bot.claims, bot.notes = token, caller().claims, registration["notes"]
        return bot

    async def rename(self, team, name):
        status = await self.propose("shop_sql", rename(name))
        assert await team.approve("ann", status) is None
        return await self.settled(status)


def calls_about(status):
    """Return a valid call of every tool, and of each way to ask for a status."""
    known = {"command_id": status["command_id"]}
    calls = [
        ("query_command_status", known),
        ("query_command_status", {**known, "until": "done"}),
        ("query_command_status", {}),
        ("propose_undo", known),
        ("propose_plan", {"title": "Both", "calls": in_both("Cy")}),
        ("propose_shop_sql", {"arguments": rename("Al")}),  # a duplicate, which returns the first status
    ]
    for system in ("shop", "crm"):
        calls += [
            (f"propose_{system}_sql", {"arguments": rename("Bo")}),
            (f"propose_{system}_sql", {"arguments": rename("Bo"), "preview": True}),
            (f"query_{system}_sql", {"arguments": {"sql": "SELECT name FROM customer"}}),
            (f"query_{system}_schema", {"arguments": {}}),
        ]
    return calls


@pytest.mark.parametrize("ending", ENDINGS)
async def test_every_ending_refuses_every_tool_at_once(team, ending):
    bot = await Bot.added(team)
    status = await bot.rename(team, "Al")
    calls = calls_about(status)
    assert {name for name, _ in calls} == bot.tools

    commands, code = ENDINGS[ending]
    for words in commands:
        await team.run(*(word.format(dec=bot.claims.dec, jti=bot.claims.jti) for word in words))

    for name, arguments in calls:
        refusal = await bot.send(name, arguments)
        assert refusal.get("code") == code, (name, arguments)
        assert "bot renew" not in refusal["fix"]
    with pytest.raises(GatewayRefused) as over_http:
        await team.at.tools().gateway.authenticate(bot.token)
    assert over_http.value.refusal.code == code
    assert (team.names(), team.names("crm")) == (["Al", "b", "c"], ["a", "b", "c"])


async def test_a_spent_or_replaced_token_still_reads_its_statuses(team):
    bot = await Bot.added(team, "--uses", "1")
    status = await bot.rename(team, "Al")
    for words, code in (((), "token_exhausted"), (SHORTEN, "decision_closed")):
        if words:
            await team.run(*words)
        assert (await bot.send("propose_shop_sql", {"arguments": rename("Bo")}))["code"] == code
        assert (await bot.settled(status))["state"] == "SUCCESS"


async def test_a_wait_that_outlasts_the_bot_returns_no_status(team):
    bot = await Bot.added(team)
    status = await bot.propose("shop_sql", rename("Al"))
    question = {"command_id": status["command_id"], "until": "done", "wait_seconds": 20}
    waiting = asyncio.create_task(bot.send("query_command_status", question))
    await team.run(*REMOVE)
    assert (await waiting)["code"] == "decision_closed"


async def test_a_bot_that_is_added_again_is_said_to_inherit_its_commands(team):
    first = await Bot.added(team)
    request = {"arguments": rename("Al"), "request_id": "ticket-1", "wait_seconds": 20}
    status = await first.settled(await first.send("propose_shop_sql", request))
    assert await team.approve("ann", status) is None
    await first.settled(status)
    await team.run(*REMOVE)

    second = await Bot.added(team)
    assert first.notes == []
    assert "inherits its commands" in second.notes[0]
    assert (await second.send("propose_shop_sql", request))["command_id"] == status["command_id"]


@pytest.mark.parametrize("owner", ["dan", "ben"], ids=["a user", "an approver"])
async def test_a_bot_loses_a_system_with_its_owner(team, owner):
    bot = await Bot.added(team, "--owner", owner)
    waiting = await bot.propose("crm_sql", rename("Al"))
    await team.run("people", "set", owner, "--system", "shop")

    assert (await bot.send("propose_crm_sql", {"arguments": rename("Bo", 2)}))["code"] == "intent_not_granted"
    assert (await bot.send("query_crm_sql", {"arguments": {"sql": "SELECT * FROM customer"}}))[
        "code"
    ] == "read_not_granted"
    await team.approve("ann", waiting)
    assert (await bot.settled(waiting))["state"] == "FAILED"
    assert team.names("crm") == ["a", "b", "c"]
    assert (await bot.rename(team, "Cy"))["state"] == "SUCCESS"
    assert "not crm" in (await team.run("bot", "ls", as_json=False)).stdout


async def test_a_bot_cannot_be_given_a_system_that_its_owner_lacks(team):
    await team.run("people", "set", "dan", "--system", "shop")
    assert (await team.desk.asks(*ADD)).error == "usage"
    assert (await team.run("bot", "ls")).document["bots"] == []
