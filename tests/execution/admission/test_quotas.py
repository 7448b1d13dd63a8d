"""Tenant quotas limit the disk use and operator workload of all agents combined."""

from dataclasses import replace

import pytest

from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.settings import TenantQuotas
from execution.store.access.usage import DAY_MS
from tests.support.engine.tampering import written
from tests.system.integration.world import PROPOSER, Process, World, proposal

PLENTY = TenantQuotas(open_commands=100, proposals_per_day=100, content_bytes_per_day=10_000_000)


def article(number: int, size: int = 10) -> Proposal:
    return proposal(article=f"article-{number}", slug=f"article-{number}", content="x" * size)


def agent(number: int) -> Proposer:
    """Each with a token and a decision of its own: whatever limits one of them is far away."""
    own = replace(PROPOSER, principal=f"agent:a{number}", token_id=f"tok_{number}", decision_id=f"dec_{number}")
    return replace(own, max_uses=1, max_open_commands=1)


async def refused(world: World, gateway: Process, offered: Proposal, proposer: Proposer) -> IntakeRefused:
    """What acceptance says, and its preview before it; nothing is written for it."""
    before = written(world)
    told = []
    for ask in (gateway.intake.dry_run, gateway.intake.propose):
        with pytest.raises(IntakeRefused) as error:
            await ask(offered, proposer)
        told.append(error.value)
    assert written(world) == before
    assert (told[0].code, told[0].limit) == (told[1].code, told[1].limit)
    assert told[1].retryable
    return told[1]


@pytest.mark.behaviour("threat.51")
@pytest.mark.behaviour("quota.open")
async def test_open_command_quota_applies_across_all_agents_of_a_tenant(world: World) -> None:
    async with world.another(quotas=replace(PLENTY, open_commands=3)) as gateway:
        first, *_ = [await gateway.intake.propose(article(n), agent(n)) for n in range(3)]
        found = await refused(world, gateway, article(3), agent(3))
        assert (found.code, found.limit) == ("quota_open_commands", 3)
        again = await gateway.intake.propose(article(0), agent(0))
        assert (again.command_id, again.deduplicated) == (first.command_id, True)
        await world.operations.cancel(first.command_id, operator="operator:olivia", reason="a flood")
        assert (await world.settle(first.command_id)).done
        await gateway.intake.propose(article(3), agent(3))
        assert (await refused(world, gateway, article(4), agent(4))).code == "quota_open_commands"
        person = replace(agent(4), operator="operator:olivia")
        assert not (await gateway.intake.propose(article(4), person)).deduplicated, "people are not held up by it"
        await world.settle(first.command_id)


@pytest.mark.behaviour("threat.51")
@pytest.mark.behaviour("quota.day")
@pytest.mark.parametrize(
    ("quotas", "code"),
    [
        (replace(PLENTY, proposals_per_day=2), "quota_proposals"),
        (replace(PLENTY, content_bytes_per_day=70_000), "quota_content"),
    ],
)
async def test_daily_quota_refuses_excess_proposals_and_resets_the_next_day(
    world: World, quotas: TenantQuotas, code: str
) -> None:
    world.clock.move_on((DAY_MS - world.clock.now_ms() % DAY_MS) / 1000 + 60)  # not just before midnight
    async with world.another(quotas=quotas) as gateway:
        for number in range(2):
            await gateway.intake.propose(article(number, 15_000), agent(number))
        found = await refused(world, gateway, article(2, 15_000), agent(2))
        assert found.code == code
        assert found.retry_after_s is not None
        assert 0 < found.retry_after_s <= DAY_MS / 1000
        world.clock.move_on(found.retry_after_s)
        assert not (await gateway.intake.propose(article(2, 15_000), agent(2))).deduplicated
