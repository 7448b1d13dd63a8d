"""After a restore, one round of rulings is enough, whatever stage a command had reached and whatever is down."""

from dataclasses import replace

import pytest

from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.mail import NOTIFY
from execution.core.decisions.outage import Pause
from execution.core.states import Verdict
from execution.engine.after_restore import mark_all_outcomes_unknown
from execution.engine.orchestrator import run_saga
from remit.testing import Harness
from tests.support.engine.backups import answer, backed_up, looked
from tests.support.intents.python import HOLD, PAY, Shop, intent
from tests.support.operators import Known, signed
from tests.system.integration.world import CountedIds, proposal, world_at


@pytest.mark.parametrize("stage", ["accepted", "waiting", "approved"])
async def test_one_round_of_rulings_lets_the_command_finish(tmp_path, stage):
    async with world_at(tmp_path, archive=True, monitoring=True, purge=("{url}",)) as world:
        offered = proposal(notify=["team"])
        command_id = await (world.accepted if stage == "accepted" else world.until_approval)(offered)
        if stage == "approved":
            await world.approve(command_id)
        async with world.another("r", backed_up(world)) as restored:
            await run_saga(restored.worker.env, command_id)
            reviews = (await restored.status.view(command_id)).reviews
            assert {review.step for review in reviews} >= {PUBLISH, NOTIFY}
            for review in reviews:
                await answer(world, restored, review.review_id, Verdict.ABSENT)
            view = await looked(world, restored, command_id)
            assert (view.reviews, restored.worker.env.pace.take_new_pauses()) == ((), {})
            if stage != "approved":
                _, asked = await restored.operations.pending(command_id)
                by = {"operator": "operator:olivia", "signature": signed(asked, "operator:olivia")}
                await restored.operations.approve(command_id, content_hash=asked.content_hash, approvers=Known(), **by)
                view = await looked(world, restored, command_id)
        assert (view.state, view.reviews) == ("SUCCESS", ())
        assert (len(world.reality().posts), len(world.reality().live), len(world.reality().messages)) == (1, 1, 1)


@pytest.mark.parametrize("system", ["monitoring", "wordpress/blog"])
async def test_a_paused_system_does_not_delay_the_review_of_a_message(tmp_path, system):
    async with world_at(tmp_path, monitoring=True) as world:
        command_id = await world.until_approval(proposal(notify=["team"]))
        async with world.another("r", backed_up(world)) as restored:
            restored.worker.env.pace.adopt_pauses(
                {system: Pause(until_ms=world.clock.now_ms() + 3_600_000, code="busy")}
            )
            await run_saga(restored.worker.env, command_id)
            steps = {review.step for review in (await restored.status.view(command_id)).reviews}
        assert steps == ({NOTIFY, PUBLISH} if system == "monitoring" else {NOTIFY})


async def test_a_lookup_that_needs_an_earlier_result_gets_its_review_in_the_same_round():
    def find_after_hold(ctx):
        return ctx.results["hold"].id and [row for row in ctx.client if row["key"] == ctx.key]

    shop = Shop()
    async with Harness(intent(HOLD, replace(PAY, lookup=find_after_hold)), client=shop) as h:
        command = await h.propose()
        await h.settle(command)
        await mark_all_outcomes_unknown(h.store, h.clock, CountedIds(), "restored")
        await h.settle(command, within_s=60)
        assert len((await h.saga(command)).reviews) == 2
        await h.rule(command, "absent")
        await h.rule(command, "absent")
        assert ((await h.approve(command)).state, shop.effects) == ("SUCCESS", ["hold", "pay"])


@pytest.mark.parametrize("lookup", [PAY.lookup, None])
@pytest.mark.parametrize(("action", "state", "effects"), [("approve", "SUCCESS", ["pay"]), ("cancel", "FAILED", [])])
async def test_an_unapproved_idempotent_write_can_still_be_stopped(lookup, action, state, effects):
    shop = Shop()
    async with Harness(intent(replace(PAY, lookup=lookup, idempotent=True)), client=shop) as h:
        command = await h.propose()
        await h.settle(command)
        await mark_all_outcomes_unknown(h.store, h.clock, CountedIds(), "restored")
        await h.settle(command, within_s=60)
        await h.rule(command, "absent")
        assert ((await getattr(h, action)(command)).state, shop.effects) == (state, effects)
