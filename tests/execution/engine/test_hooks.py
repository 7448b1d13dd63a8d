"""The engine runs plans and added steps through hooks, and sends nothing for a command that no hook claims."""

from dataclasses import replace

import pytest

from execution.engine.hooks import NoApprovalSource
from tests.support.access.waiting_writes import added_step, call_of_a_plan
from tests.support.access.waiting_writes import stepped_home as stepped_home


def remove_approval_source(write, root):
    worker = write.home.worker
    hooks = worker.env.hooks
    others = [source for source in hooks.approval_sources if not source.claims(root)]
    assert len(others) == len(hooks.approval_sources) - 1
    worker.env = replace(worker.env, hooks=replace(hooks, approval_sources=others))


@pytest.mark.parametrize("is_approved", [False, True], ids=["at the request", "at the fence"])
@pytest.mark.parametrize("kind", [call_of_a_plan, added_step])
async def test_a_command_that_no_source_claims_sends_nothing(stepped_home, kind, is_approved):
    write = await kind(stepped_home)
    if is_approved:
        await write.run_until_approved()
    remove_approval_source(write, (await stepped_home.leased(write.command_id)).saga.root)

    with pytest.raises(NoApprovalSource):
        await write.run()

    saga = await stepped_home.at.status.saga(write.command_id)
    assert (len(saga.approvals), saga.attempts, stepped_home.effects()) == (int(is_approved), (), [])
