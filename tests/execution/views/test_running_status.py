"""A write is running while its worker holds the command, and has an unknown outcome once that worker is gone."""

from dataclasses import replace

import pytest

from execution.core.states import AttemptSettlement, Phase, State
from execution.views.status import build_status
from tests.execution.engine.sagas import attempt, saga
from tests.support.access.waiting_writes import call_of_a_plan
from tests.support.access.waiting_writes import stepped_home as stepped_home
from tests.system.integration.passage import PUBLISH
from tests.system.integration.world import proposal, world_at

LEASE_END_MS = 30_000
SENT = attempt("cmd_3")


def leased(state, *attempts):
    sending = saga(State.SUCCESS, State.SUCCESS, state, phase=Phase.POST_PIVOT)
    root = replace(sending.root, lease_owner="worker", lease_epoch=1, lease_until_ms=LEASE_END_MS)
    return replace(sending, root=root, attempts=attempts)


@pytest.mark.parametrize("write", [SENT, attempt("cmd_3", AttemptSettlement.LANDED)])
def test_a_write_is_running_until_its_lease_ends(write):
    sending = leased(State.RUNNING, write)
    alive = build_status(sending, now_ms=LEASE_END_MS - 1)
    assert ("is running" in alive.say_to_user, "not known" in alive.say_to_user) == (True, False)
    assert (alive.live, alive.answers.executed, alive.next_action) == (False, "unknown", "wait")
    assert "not known" in build_status(sending, now_ms=LEASE_END_MS).say_to_user


@pytest.mark.parametrize(
    "doubtful",
    [
        leased(State.RECONCILING, SENT),
        leased(State.RUNNING, replace(SENT, lease_epoch=0)),
        leased(State.RUNNING, replace(SENT, code="connection_lost"), replace(SENT, attempt_id="att_2", number=2)),
    ],
)
def test_a_live_worker_does_not_hide_a_lost_response(doubtful):
    assert "not known" in build_status(doubtful, now_ms=0).say_to_user


async def test_no_commit_of_a_healthy_publication_leaves_it_unknown(tmp_path, monkeypatch):
    said = []
    async with world_at(tmp_path) as world:
        command_id = await world.until_approval(proposal(notify=["team"]))
        await world.approve(command_id)
        commit = world.first.worker.env.store.commit

        async def note_status():
            said.append((await world.first.status.view(command_id)).say_to_user)

        async def commit_and_note(*arguments, **options):
            committed = await commit(*arguments, **options)
            await note_status()
            return committed

        monkeypatch.setattr(world.first.worker.env.store, "commit", commit_and_note)
        world.passage.after_send[PUBLISH] = note_status
        assert (await world.settle(command_id)).live
    assert [each for each in said if "not known" in each] == []
    assert [each for each in said if "is running" in each]


class Killed(BaseException):
    """Ends a worker without letting it record anything."""


async def test_a_publication_is_unknown_once_the_lease_of_its_dead_worker_has_ended(tmp_path):
    async def die():
        raise Killed

    async with world_at(tmp_path) as world:
        command_id = await world.until_approval(proposal())
        await world.approve(command_id)
        world.passage.after_send[PUBLISH] = die
        with pytest.raises(Killed):
            await world.settle(command_id)
        world.clock.move_on(world.settings.lease_s)
        assert "not known" in (await world.first.status.view(command_id)).say_to_user


async def test_a_plan_is_running_only_while_a_worker_holds_its_call_and_neither_is_blocked(stepped_home):
    """A waiting agent's poll builds no status while this is true, so it must end when the status can."""
    call = await call_of_a_plan(stepped_home)

    async def is_running_with(command_id, assignments):
        stepped_home.alter(f"UPDATE commands SET {assignments} WHERE command_id = ?", command_id)
        return await stepped_home.at.status.is_running(call.signed_id)

    assert not await is_running_with(call.command_id, "state = 'RUNNING'")
    assert await is_running_with(call.command_id, "lease_owner = 'worker', lease_until_ms = 1")
    for command_id in (call.command_id, call.signed_id):
        assert not await is_running_with(command_id, "human_review_required = 1")
        assert await is_running_with(command_id, "human_review_required = 0")
