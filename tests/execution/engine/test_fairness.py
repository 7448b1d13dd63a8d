"""Commands do not wait for another tenant's backlog or for systems they do not use."""

from collections.abc import Callable
from pathlib import Path

import pytest

from execution.catalog import CatalogEntry
from execution.engine.throttle import ThrottleRules
from tests.integration.stand_ins import System, stage, system
from tests.integration.world import eventually

SLOTS, MANY = 64, 200
RULES = ThrottleRules(concurrent=4, waiting=8, silent=1_000)


async def test_one_command_of_a_tenant_does_not_wait_for_the_backlog_of_another(tmp_path: Path) -> None:
    cms = system("cms", answers=True)
    async with stage(tmp_path, cms.intent(), slots=4, rules=RULES) as at:
        await at.offered(cms, "large", MANY, tenant="large")
        small = await at.offered(cms, "small", 1, tenant="small")
        async with at.working():
            await at.ended(small)
        assert cms.asked.index("small-0") <= 5


async def test_tenant_does_not_wait_behind_another_backlog_on_a_saturated_system(tmp_path: Path) -> None:
    cms = system("cms")
    async with stage(tmp_path, cms.intent(), slots=SLOTS, rules=RULES) as at:
        await at.offered(cms, "large", MANY, tenant="large")
        async with at.working():
            small = await at.offered(cms, "small", 1, tenant="small")
            cms.answers.set()
            await at.ended(small)
        assert cms.asked.index("small-0") <= RULES.concurrent + RULES.waiting


@pytest.mark.parametrize("hanging", [System.intent, System.looked_for, System.checked])
async def test_hanging_system_does_not_block_commands_for_other_systems(
    tmp_path: Path, hanging: Callable[[System], CatalogEntry]
) -> None:
    slow, fast = system("slow"), system("fast", answers=True)
    async with stage(tmp_path, hanging(slow), fast.intent(), slots=SLOTS, rules=RULES) as at:
        await at.offered(slow, "slow", 2 * SLOTS)
        others = await at.offered(fast, "fast", 20)
        async with at.working():
            await at.ended(others)
            await eventually(slow.is_asked, "it hangs")
        assert 0 < len(slow.asked) <= RULES.concurrent


@pytest.mark.behaviour("threat.29")
@pytest.mark.behaviour("pace.bulkhead")
async def test_hanging_system_gets_limited_requests_and_commands_finish_on_recovery(tmp_path: Path) -> None:
    slow = system("slow")
    async with stage(tmp_path, slow.intent(), slots=SLOTS, rules=RULES) as at:
        commands = await at.offered(slow, "slow", 2 * SLOTS)
        async with at.working():
            await eventually(slow.is_asked, "it hangs")
            assert len(slow.asked) <= RULES.concurrent
            slow.answers.set()
            await at.ended(commands)
        assert len(set(slow.asked)) == 2 * SLOTS == len(slow.asked)
