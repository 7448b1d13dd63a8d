"""What was proposed with a revoked key may be forged, so no list offers it to an approver."""

from execution.core.states import Blocker
from execution.store.access.authority import find_grant
from tests.server.operations.people.conftest import rename
from tests.support.access.people import ended, revoke, saga_when
from tests.support.connectors import call
from tests.support.engine.proposals import flood
from tests.system.integration.world import PROPOSER, decided


async def test_a_proposal_is_listed_as_held_until_it_is_reauthorized(team):
    agent = await team.agent("ann.codex")
    single = await agent.propose("shop_sql", rename("x"))
    plan = await agent.plan(call("shop_sql", **rename("y", 2)), call("shop_sql", **rename("z", 3)))
    grant = await team.at.store.read(lambda conn: find_grant(conn, single["command_id"]))
    await revoke(team, "key", grant.kid)

    ben = await team.console("ben")
    assert [each["state"] for each in (await team.desk.asks("ls")).document["commands"]] == ["HELD", "HELD"]
    assert "Awaiting approval" not in (await ben.get("/")).text

    for proposed in (single, plan):
        await team.run("reauthorize", proposed["command_id"], "--operator", "olivia", "--reason", "genuine")
        await saga_when(team, proposed["command_id"], lambda saga: Blocker.HELD not in saga.root.blocked_by)
        assert "Awaiting approval" in (await ben.get("/")).text
        assert await team.approve("ben", proposed) is None
        await ended(team, proposed)
    assert team.names() == ["x", "y", "z"]


async def test_a_list_in_the_terminal_does_not_offer_a_held_proposal(world, office):
    decision = await decided(world, risk_class="low")
    await flood(world, 1, decision_id=decision.decision_id)

    async def exclusions():
        return [each["by_itself"] for each in (await office.asks("approve", "--many", "--show")).document["items"]]

    assert await exclusions() == [None]
    assert (await office.asks("revoke", "key", PROPOSER.key_id)).code == 0
    assert await exclusions() == ["needs_own_look"]
