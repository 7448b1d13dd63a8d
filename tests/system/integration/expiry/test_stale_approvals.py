"""An approval that expires while Remit is off returns to the inbox, and an expired proposal can be made again."""

import pytest

from tests.support.connectors import call, connected, message
from tests.support.sampling import sampled
from tests.system.integration.expiry.conftest import GROW_SHELF, RAISE_PRICE


def is_asked_again(saga):
    return [each.state for each in saga.approvals] == ["VOID", "PENDING"]


def lacks_authorization(saga):
    return "AWAITING_AUTHORIZATION" in saga.root.blocked_by


async def propose(agent, kind):
    if kind == "plan":
        return await agent.plan(call("shop_sql", **RAISE_PRICE), call("shop_sql", **GROW_SHELF))
    return await agent.propose("shop_sql", RAISE_PRICE)


async def approved_while_off(laptop, kind="call"):
    async with laptop.running() as agent:
        status = await propose(agent, kind)
    await laptop.desk.approve(status)
    return status


@pytest.mark.parametrize(("kind", "days"), [("call", 8), ("plan", 8), *sampled([], full=[("call", 3.5)])])
async def test_a_stale_approval_gets_a_new_preview_and_takes_one_approval(laptop, kind, days):
    status = await approved_while_off(laptop, kind)
    laptop.pass_days(days)
    laptop.sql("UPDATE item SET price = 7700 WHERE id = 1")
    await laptop.desk.asks("audit")
    async with laptop.running() as agent:
        assert not (await laptop.until(status, is_asked_again)).root.human_review_required
        page = await laptop.remit("approve", status["command_id"], "--show")
        assert "7701" in page
        assert "approved before" in page
        assert "reauthorize" not in page
        other = {"title": "Other", "statements": [{"sql": "DELETE FROM item WHERE id = 2", "rows": 1}]}
        assert (await agent.run("shop_sql", other))["state"] == "SUCCESS"
        assert laptop.values() == (7700, 10)

        assert (await agent.approve(status))["state"] == "SUCCESS"
        assert laptop.values() == (7701, 11 if kind == "plan" else 10)
        assert (await agent.undo(status))["state"] == "SUCCESS"
    assert laptop.values() == (7700, 10)
    await laptop.remit("verify")


@pytest.mark.parametrize("kind", ["call", "plan"])
async def test_a_stale_change_that_is_no_longer_possible_fails_with_its_cause(laptop, kind):
    status = await approved_while_off(laptop, kind)
    laptop.pass_days(5)
    laptop.sql("ALTER TABLE item RENAME price TO cost")
    async with laptop.running() as agent:
        await laptop.ended(status)
        failed = await agent.settled(status)
    assert failed["state"] == "FAILED"
    assert "price" in message(failed)


@pytest.mark.parametrize(
    "ending", [("access", "close"), ("revoke", "token"), *sampled([], full=[("revoke", "decision")])]
)
async def test_a_new_approval_does_not_outlast_the_agents_access(laptop, ending):
    status = await approved_while_off(laptop)
    laptop.pass_days(5)
    async with laptop.running():
        root = (await laptop.until(status, is_asked_again)).root
    await laptop.desk.approve(status)
    await laptop.remit(*ending, root.capability_id if "token" in ending else root.decision_id)
    async with laptop.running():
        await laptop.until(status, lambda saga: saga.root.is_terminal or lacks_authorization(saga))
    assert laptop.values() == (100, 10)


async def test_after_the_access_has_expired_the_write_waits_for_its_renewal(laptop):
    status = await approved_while_off(laptop)
    laptop.pass_days(31)
    async with laptop.running():
        await laptop.until(status, is_asked_again)
        assert "renew that access" in await laptop.remit("approve", status["command_id"], "--show")
        await laptop.desk.approve(status)
        await laptop.until(status, lacks_authorization)
    assert laptop.values() == (100, 10)
    assert f"remit reauthorize {status['command_id']}" in await laptop.remit("ls")
    await laptop.renew_access()
    async with laptop.running():
        await laptop.ended(status)
    assert laptop.values() == (101, 10)


async def test_a_deliberately_short_grant_is_not_renewed_and_blocks_nothing(laptop):
    async with connected(laptop.desk, "--effects", "1h") as agent:
        status = await propose(agent, "call")
    await laptop.desk.approve(status)
    (laptop.desk.home / "tokens/writer").unlink()  # `remit up` does not replace a token that was issued by hand
    laptop.pass_days(1)
    async with laptop.running() as agent:
        await laptop.until(status, lacks_authorization)
        assert (await agent.run("shop_sql", GROW_SHELF))["state"] == "SUCCESS"
    assert laptop.values() == (100, 11)


@pytest.mark.parametrize("kind", ["call", "plan"])
async def test_an_expired_proposal_can_be_made_again_until_it_is_rejected(laptop, kind):
    async with laptop.running() as agent:
        status = await propose(agent, kind)
    for _ in range(2):
        laptop.pass_days(4)
        async with laptop.running() as agent:
            expired = (await laptop.ended(status)).root
            status = await propose(agent, kind)
            assert (expired.ending, status["state"]) == ("approval_expired", "AWAITING_APPROVAL")
            assert (await propose(agent, kind))["command_id"] == status["command_id"]
    await laptop.remit("reject", status["command_id"], "--because", "other", "--reason", "No.")
    laptop.pass_days(4)
    async with laptop.running() as agent:
        await laptop.ended(status)
        assert (await propose(agent, kind))["command_id"] == status["command_id"]
    assert laptop.values() == (100, 10)


async def test_an_expired_repeat_is_made_again_only_by_the_call_that_asked_for_it(laptop):
    async with laptop.running() as agent:
        first = await agent.run("shop_sql", RAISE_PRICE)
        repeat = await agent.propose("shop_sql", RAISE_PRICE, repeat_of=first["command_id"])
    laptop.pass_days(4)
    async with laptop.running() as agent:
        await laptop.ended(repeat)
        assert (await propose(agent, "call"))["deduplicated"]
        again = await agent.run("shop_sql", RAISE_PRICE, repeat_of=first["command_id"])
        retry = await agent.propose("shop_sql", RAISE_PRICE, repeat_of=first["command_id"])
    assert retry["command_id"] == again["command_id"]
    assert laptop.values() == (102, 10)
