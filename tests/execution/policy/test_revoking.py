"""Ordinary revocation compensates waiting commands at once. A suspected compromise holds them."""

import asyncio

import pytest

from capabilities.revocation import RevocationKind, RevocationScope
from execution.admin.operations import RevocationResult
from execution.store.access import authority
from server.simulation.sandbox.faults import FaultKind
from tests.system.integration.passage import CANCEL, CREATE, NOTIFY, PUBLISH, RECORD, STAGE, TRASH
from tests.system.integration.world import PROPOSER, World, proposal

VALUES = {
    RevocationKind.TOKEN: f"{PROPOSER.issuer} {PROPOSER.token_id}",
    RevocationKind.DECISION: PROPOSER.decision_id,
    RevocationKind.AGENT: PROPOSER.principal,
    RevocationKind.CLIENT: PROPOSER.client_id,
    RevocationKind.KEY: PROPOSER.key_id,
    RevocationKind.TENANT: PROPOSER.tenant,
}
WITHDRAWN = [RevocationKind.TOKEN, RevocationKind.DECISION, RevocationKind.AGENT, RevocationKind.CLIENT]
COMPROMISED = [RevocationKind.KEY, RevocationKind.TENANT]


def scope(kind: RevocationKind, value: str | None = None) -> RevocationScope:
    return RevocationScope(tenant="acme", kind=kind, value=value or VALUES[kind])


async def revoke(world: World, kind: RevocationKind, value: str | None = None) -> RevocationResult:
    return await world.operations.revoke(scope(kind, value), operator="operator:olivia", reason="left the firm")


@pytest.mark.behaviour("revoke.stops")
@pytest.mark.parametrize("kind", WITHDRAWN)
async def test_revocation_compensates_a_command_awaiting_approval(world: World, kind: RevocationKind) -> None:
    command_id = await world.until_approval()
    met = await revoke(world, kind)
    assert (met.fresh, met.stopped, met.past_pivot, met.held) == (True, (command_id,), (), ())
    view = await world.settle(command_id)
    assert (view.state, view.ending) == ("COMPENSATED", "revoked")
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH]
    assert world.reality().live == []
    again = await revoke(world, kind)
    assert (again.fresh, again.stopped) == (False, ())


@pytest.mark.behaviour("revoke.compromise-holds")
@pytest.mark.parametrize("kind", COMPROMISED)
async def test_compromise_revocation_blocks_even_compensation(world: World, kind: RevocationKind) -> None:
    command_id = await world.until_approval()
    met = await revoke(world, kind)
    assert (met.stopped, met.past_pivot, met.held) == ((), (), (command_id,))
    await world.operations.cancel(command_id, operator="operator:olivia", reason="not ours")
    for _ in range(5):
        await world.turn(command_id)
        world.clock.move_on(10.0)
    assert world.passage.sent == [CREATE, STAGE]
    assert "HELD" in (await world.view(command_id)).blockers
    await world.lift(authority.revocation_key(scope(kind)))
    assert (await world.settle(command_id)).state == "COMPENSATED"
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH]


@pytest.mark.parametrize("release", ["reinstate", "reauthorize"])
@pytest.mark.parametrize("kind", COMPROMISED)
async def test_a_held_proposal_asks_for_its_approval_only_once_it_is_released(world, kind, release):
    command_id = await world.until_approval()
    await world.reauthorize(command_id)  # its signer did not know of the revocation
    await revoke(world, kind)
    for _ in range(3):
        assert (await world.view(command_id)).state == "HELD"
        world.clock.move_on(10.0)
        await world.turn(command_id)

    if release == "reinstate":
        await world.lift(authority.revocation_key(scope(kind)))
    else:
        await world.reauthorize(command_id)
    await world.turn(command_id)
    assert (await world.view(command_id)).state == "AWAITING_APPROVAL"
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert len(world.reality().live) == 1


async def test_revocation_after_the_pivot_is_reported_and_allows_finish_only_steps(world: World) -> None:
    """`test_authority.py` tries each kind of revocation at this fence."""
    kind = RevocationKind.TOKEN
    met: list[RevocationResult] = []

    async def withdraw() -> None:
        async with world.another() as other:
            met.append(await other.operations.revoke(scope(kind), operator="operator:olivia", reason="left"))

    world.passage.before_fence[RECORD] = withdraw
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert [(each.stopped, each.past_pivot) for each in met] == [((), (command_id,))]
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]
    assert (view.state, view.live) == ("NEEDS_REVIEW", True)
    assert [review.kind for review in view.reviews] == ["REVOKED_AFTER_PIVOT"]
    assert NOTIFY not in world.passage.sent


async def test_revoked_publication_with_unknown_outcome_is_reconciled_not_compensated(world: World) -> None:
    command_id = await world.until_approval()
    await world.approve(command_id)
    world.arm("POST /wp-json/wp/v2/posts/", FaultKind.DROP_AFTER)

    async def withdraw() -> None:
        async with world.another() as other:
            await other.operations.revoke(scope(RevocationKind.AGENT), operator="operator:olivia", reason="left")

    world.passage.after_send[PUBLISH] = withdraw
    view = await world.settle(command_id)
    assert (view.state, view.live, view.ending) == ("SUCCESS", True, "completed")
    assert world.passage.sent == [CREATE, STAGE, PUBLISH, RECORD]


@pytest.mark.behaviour("incident.45")
async def test_revoked_draft_with_unknown_outcome_is_reconciled_before_compensation(world: World) -> None:
    command_id = await world.accepted()
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_AFTER)

    async def withdraw() -> None:
        async with world.another() as other:
            await other.operations.revoke(scope(RevocationKind.AGENT), operator="operator:olivia", reason="left")

    world.passage.after_send[CREATE] = withdraw
    view = await world.settle(command_id)
    assert (view.state, view.ending) == ("COMPENSATED", "revoked")
    assert world.passage.sent == [CREATE, TRASH]


async def test_revocation_does_not_affect_other_agents_or_ended_commands(world: World) -> None:
    done = await world.published()
    waiting = await world.until_approval(proposal(article="article-0029", slug="another-one"))
    met = await revoke(world, RevocationKind.AGENT, "agent:somebody")
    assert (met.stopped, met.past_pivot) == ((), ())
    await world.approve(waiting)
    assert (await world.settle(waiting)).live
    met = await revoke(world, RevocationKind.AGENT)
    assert (met.stopped, met.past_pivot) == ((), ())
    assert (await world.view(done)).live


async def test_revocation_concurrent_with_approval_prevents_publication(world: World) -> None:
    """Whoever commits first: a revoked command is never published afterwards."""
    command_id = await world.until_approval()
    async with world.another() as other:
        await asyncio.gather(
            other.operations.revoke(scope(RevocationKind.DECISION), operator="operator:olivia", reason="left"),
            world.approve(command_id),
            return_exceptions=True,
        )
    view = await world.settle(command_id)
    assert (view.state, view.ending, view.live) == ("COMPENSATED", "revoked", False)
    assert world.reality().live == []
