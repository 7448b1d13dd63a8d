"""`remit.Loop` runs several steps for each item, judged by the writes that a cluster receives."""

import json

import pytest

import remit
from remit.testing import Harness, IntakeRefused
from tests.support.intents.cluster import NODES, Cluster, rolling_upgrade, step, upgrade_intent, writes_for
from tests.support.intents.undoing_harness import UndoingHarness


def reversible_loop():
    return remit.Loop([step("drain", undo=True), step("upgrade", undo=True)], for_each="nodes", max_items=5)


@pytest.mark.parametrize("fault", [None, "crash_before", "crash_after", "lose_request", "lose_response"])
@pytest.mark.parametrize("nodes", [NODES[:2], NODES])
async def test_each_node_is_finished_before_the_next(fault, nodes):
    cluster = Cluster()
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        for name in ("drain_1", "upgrade_2", "restore_1") if fault else ():
            getattr(harness, fault)(name)
        outcome = await harness.run(nodes=nodes)
        signed = json.loads((await harness.saga(outcome.command_id)).approvals[0].subject)["steps"]
    assert outcome.state == "SUCCESS"
    assert cluster.writes == writes_for(nodes)
    assert [(each["name"], each["item"]["index"]) for each in signed[2:4]] == [("restore_1", 0), ("drain_2", 1)]


async def test_a_step_reads_the_result_for_its_own_item():
    seen = []
    note = remit.Step("note", lambda ctx: seen.append(ctx.results["drain"].id), harmless=True)
    loop = remit.Loop([step("drain"), note], for_each="nodes", max_items=5)
    async with Harness(upgrade_intent(loop), client=Cluster()) as harness:
        await harness.run(nodes=["a", "b"])
    assert seen == ["drain a", "drain b"]


async def test_a_loop_with_compensations_is_rolled_back_in_reverse():
    cluster = Cluster(refused={"upgrade b"})
    async with Harness(upgrade_intent(reversible_loop()), client=cluster) as harness:
        assert (await harness.run(nodes=["a", "b"])).state == "COMPENSATED"
    assert cluster.writes == ["drain a", "upgrade a", "drain b", "undo_drain b", "undo_upgrade a", "undo_drain a"]


async def test_a_loop_with_compensations_can_be_undone():
    cluster = Cluster()
    async with UndoingHarness(upgrade_intent(reversible_loop()), client=cluster) as harness:
        outcome = await harness.run(nodes=["a", "b"])
        assert (await harness.approve(await harness.propose_undo(outcome.command_id))).state == "SUCCESS"
    assert cluster.writes[4:] == ["undo_upgrade b", "undo_drain b", "undo_upgrade a", "undo_drain a"]


async def test_a_check_ends_with_the_first_run_of_its_step():
    cluster = Cluster()
    idle = remit.Check("busy", lambda ctx: not ctx.client.writes, until="drain")
    async with Harness(upgrade_intent(reversible_loop(), checks=[idle]), client=cluster) as harness:
        assert (await harness.run(nodes=["a", "b"])).state == "SUCCESS"


async def test_a_condition_leaves_one_step_out_of_a_nested_loop():
    cluster = Cluster()
    steps = [step("drain"), step("upgrade", when=lambda args: False), step("restore")]
    nested = remit.Saga("rollout", [remit.Loop(steps, for_each="nodes", max_items=5)])
    async with Harness(upgrade_intent(nested), client=cluster) as harness:
        await harness.run(nodes=["a", "b"])
    assert cluster.writes == ["drain a", "restore a", "drain b", "restore b"]


@pytest.mark.parametrize("nodes", [[], [*NODES, "f"]])
async def test_an_empty_or_long_list_is_refused(nodes):
    async with Harness(rolling_upgrade(), client=Cluster()) as harness:
        with pytest.raises(IntakeRefused, match="invalid_arguments"):
            await harness.propose(nodes=nodes)


def is_short(args):
    return len(args.nodes) <= 2


@pytest.mark.parametrize(
    "left_out",
    [
        step("drain", undo=True, for_each="nodes", max_items=2, when=is_short),
        remit.Saga("short", [step("drain", undo=True, for_each="nodes", max_items=2)], when=is_short),
        remit.Loop([step("drain", undo=True, when=is_short)], for_each="nodes", max_items=2),
    ],
)
async def test_a_loop_that_is_left_out_does_not_limit_the_list(left_out):
    cluster = Cluster()
    async with Harness(upgrade_intent(left_out, step("replace")), client=cluster) as harness:
        assert (await harness.run(nodes=NODES)).state == "SUCCESS"
    assert cluster.writes == ["replace"]


@pytest.mark.parametrize(
    ("steps", "options", "problem"),
    [
        ([step("drain", undo=True), step("upgrade")], {}, "Give each step of the loop a compensation, or none"),
        ([step("drain"), step("upgrade"), step("restore")], {"max_items": 67}, "at most 66"),
        ([step("drain", for_each="nodes", max_items=2)], {}, "Remove its for_each"),
        ([remit.Saga("inner", [step("drain")])], {}, "cannot contain a saga"),
        ([], {}, "needs a list"),
        ([step("drain")], {"max_items": "5"}, "Set max_items"),
        ([step("drain")], {"for_each": None}, "list argument"),
        ([step("drain")], {"for_each": "hosts"}, "not an argument"),
    ],
)
def test_a_mistake_in_a_loop_is_named(steps, options, problem):
    with pytest.raises(remit.DefinitionError, match=problem):
        upgrade_intent(remit.Loop(steps, **{"for_each": "nodes", "max_items": 5, **options}))
