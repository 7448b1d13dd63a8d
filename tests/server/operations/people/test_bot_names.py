"""The name that `remit bot ls` shows works wherever an agent is named."""

import pytest

from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename
from tests.support.access.people import ended, export, revoke

AS_ADMINISTRATOR = ("--operator", "olivia")


async def add_bot(team, owner="dan"):
    await team.run("bot", "add", "night", "--owner", owner, "--system", "shop", *AS_ADMINISTRATOR)


async def status_of_bot(team):
    (bot,) = (await team.run("bot", "ls")).document["bots"]
    return bot["status"]


async def test_lists_and_rules_know_the_shown_name_and_an_earlier_rule_gains_no_agent(team):
    await team.add_rule("ben", "earlier", "--agent", "night")
    await add_bot(team)
    bot = await team.agent("dan.bot.night")
    waiting = await bot.propose("shop_sql", rename("x"))
    assert waiting["state"] == "AWAITING_APPROVAL"
    await bot.read("shop_sql", sql="SELECT 1")

    for command in (("ls",), ("approve", "--many", "--show")):
        assert waiting["command_id"] in (await team.desk.asks(*command, "--agent", "night")).stdout, command
    assert "dan.bot.night" in (await team.run("reads", "--agent", "night")).stdout

    await team.add_rule("ben", "later", "--agent", "night")
    await ended(team, await bot.propose("shop_sql", rename("y", row=2)))
    assert team.names() == ["a", "y", "c"]
    rows, _ = await export(team, "--person", "night")
    assert "dan.bot.night" in {row["agent"] for row in rows}
    console = await team.console("olivia")
    for path in ("/history?", "/history?q=customer+2&", "/commands?"):
        assert "Rename to y" in text(await console.get(f"{path}agent=night")), path


@pytest.mark.parametrize("kind", ["agent", "client"])
async def test_a_bot_is_revoked_and_reinstated_by_its_shown_name(team, kind):
    await add_bot(team)
    await revoke(team, kind, "night")
    assert await status_of_bot(team) == "was revoked"
    await team.run("reinstate", kind, "night", *AS_ADMINISTRATOR)
    assert await status_of_bot(team) == "is active"


@pytest.mark.parametrize("kind", ["agent", "client"])
async def test_a_name_that_an_agent_and_a_bot_share_revokes_both(team, kind):
    await add_bot(team)
    namesake = await team.agent("night")
    (bot,) = (await revoke(team, kind, "night"))["also_revoked"]
    assert (await namesake.propose("shop_sql", rename("x")))["code"] == "revoked"
    assert await status_of_bot(team) == "was revoked"
    await team.run("reinstate", kind, bot, *AS_ADMINISTRATOR)
    assert await status_of_bot(team) == "is active"
    assert (await namesake.propose("shop_sql", rename("x")))["code"] == "revoked"


async def test_the_full_name_revokes_only_the_agent(team):
    await add_bot(team)
    namesake = await team.agent("night")
    await revoke(team, "agent", "agent:night")
    assert (await namesake.propose("shop_sql", rename("x")))["code"] == "revoked"
    assert await status_of_bot(team) == "is active"


async def test_a_name_that_two_bots_have_had_is_refused(team):
    await add_bot(team)
    await team.run("bot", "remove", "night", *AS_ADMINISTRATOR)
    await add_bot(team, owner="ann")
    refused = await team.desk.asks("revoke", "agent", "night", *AS_ADMINISTRATOR)
    assert refused.error == "usage"
    assert "ann.bot.night, dan.bot.night" in refused.stdout
    assert await status_of_bot(team) == "is active"
