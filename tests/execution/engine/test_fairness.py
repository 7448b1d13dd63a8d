"""Commands do not wait for the backlog of another tenant, agent or kind of work, or for systems they do not use."""

from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from execution.admin.operations import Operations
from execution.catalog import CatalogEntry
from execution.core.events import FactType
from execution.core.states import ApprovalState, State
from execution.engine.scheduling.throttle import ThrottleRules
from tests.execution.store import building
from tests.execution.store.building import stored
from tests.system.integration.stand_ins import System, stage, system
from tests.system.integration.world import eventually

SLOTS, MANY = 64, 200
RULES = ThrottleRules(concurrent=4, waiting=8, silent=1_000)


@pytest.mark.behaviour("tenants.apart")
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


BACKLOG = 30
ROOMY = ThrottleRules(concurrent=5, waiting=4, silent=1_000)


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
def journal(request, tmp_path):
    return tmp_path if request.param == "sqlite" else request.getfixturevalue("postgres_url")


async def approved(at, cms, name, count):
    """Add commands that have had their approval, and announce none of them."""
    at.intake._wake = None
    commands = await at.offered(cms, name, count)
    for command_id in commands:
        saga = await stored(at.store, command_id)
        draft = building.draft_of(saga, at.worker.env.clock.now_ms())
        draft.put_approval(building.approval(saga, ApprovalState.CONSUMED))
        draft.note(command_id, FactType.APPROVAL_REQUESTED)
        draft.set(command_id, next_check_at_ms=None)
        await at.store.commit(draft.unit())
    return commands


async def make_due(at, command_id):
    draft = building.draft_of(await stored(at.store, command_id), at.worker.env.clock.now_ms())
    draft.set(command_id, next_check_at_ms=draft.now_ms)
    await at.store.commit(draft.unit())


async def until_asked(cms, count):
    async def has_been():
        return len(cms.asked) >= count

    await eventually(has_been, f"{count} requests have arrived")


@pytest.mark.parametrize("workers", [1, 2])
async def test_a_proposal_and_an_approved_change_pass_a_backlog_of_endless_previews(journal, workers):
    """No wake-up arrives, so the sweeps find everything. The approved change is of the backlog's own agent."""
    cms = system("cms")
    async with AsyncExitStack() as stack:
        stages = [
            await stack.enter_async_context(stage(journal, cms.checked(), slots=SLOTS, rules=ROOMY, number=number + 1))
            for number in range(workers)
        ]
        at = stages[0]
        (change,) = await approved(at, cms, "quick-change", 1)
        backlog = await at.offered(cms, "slow", BACKLOG)
        for each in stages:
            await each.worker.sweep()
            await stack.enter_async_context(each.working())
        previewing = workers * (ROOMY.concurrent - 1)
        await until_asked(cms, previewing)

        await make_due(at, change)
        await at.ended([change, *await at.offered(cms, "quick-proposal", 1, agent="agent:other")])
        assert sum(name.startswith("slow") for name in cms.asked) == previewing
        roots = [(await stored(at.store, command_id)).root for command_id in backlog]
        assert sum(root.state is State.QUEUED for root in roots) == BACKLOG - previewing

        cms.answers.set()
        await at.ended(backlog)
    assert len(cms.asked) == len(set(cms.asked)) == BACKLOG + 2


async def test_a_backlog_that_arrives_while_the_worker_runs_is_passed_too(tmp_path):
    cms = system("cms")
    async with stage(tmp_path, cms.checked(), slots=SLOTS, rules=ROOMY) as at, at.working():
        backlog = await at.offered(cms, "slow", BACKLOG)
        await until_asked(cms, ROOMY.concurrent - 1)
        await at.ended(await at.offered(cms, "quick", 1, agent="agent:other"))
        cms.answers.set()
        await at.ended(backlog)
    assert len(cms.asked) == len(set(cms.asked)) == BACKLOG + 1


async def test_a_backlog_runs_in_order_and_each_command_is_claimed_once(journal):
    cms = system("cms", answers=True)
    async with stage(journal, cms.intent(), slots=SLOTS, rules=replace(ROOMY, concurrent=1)) as at:
        at.intake._wake = None
        backlog = await at.offered(cms, "write", 12)
        await at.worker.sweep()
        async with at.working():
            await at.ended(backlog)
        assert cms.asked == [f"write-{number}" for number in range(12)]
        assert {(await stored(at.store, command_id)).root.lease_epoch for command_id in backlog} == {1}


async def test_a_preview_passes_a_backlog_of_approved_changes(tmp_path):
    cms = system("cms")
    async with stage(tmp_path, cms.checked(), slots=SLOTS, rules=ROOMY) as at:
        backlog = await approved(at, cms, "slow", 12)
        for command_id in backlog:
            await make_due(at, command_id)
        await at.worker.sweep()
        async with at.working():
            await until_asked(cms, ROOMY.concurrent - 1)
            await at.ended(await at.offered(cms, "quick", 1))
            assert cms.asked[ROOMY.concurrent - 1 :] == ["quick-0"]


async def test_a_queued_command_that_is_cancelled_ends_before_its_turn(tmp_path):
    cms = system("cms")
    async with stage(tmp_path, cms.checked(), slots=SLOTS, rules=ROOMY) as at:
        at.intake._wake = None
        *_, last = await at.offered(cms, "slow", 12)
        await at.worker.sweep()

        async def has_ended():
            return (await stored(at.store, last)).root.is_terminal

        async with at.working():
            await Operations(at.store, at.worker.env.clock).cancel(last, operator="operator:olivia", reason="no")
            await eventually(has_ended, "it is cancelled")
    assert "slow-11" not in cms.asked
