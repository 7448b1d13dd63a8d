"""Orders, nested sagas and provisioning stay consistent in the simulation, which notices when they are broken."""

import pytest

from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.added_steps import AddedStepWorld
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.orders import OrderWorld
from server.simulation.engine.intents.plans import PlanSchedule
from server.simulation.engine.intents.schedule import IntentSchedule
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.report import run_all_schedules, run_seeds
from server.simulation.worlds.databases.batches import BatchWorld
from server.simulation.worlds.databases.schedule import RestoreWorld, RetryWorld
from server.simulation.worlds.worlds import WORLDS
from tests.simulation.mutants import runs_a_rolled_back_plan_again
from tests.support.engine.mutants import (
    INTENT_MUTANTS,
    announces_a_withdrawn_article,
    approves_a_fixed_value_again,
    checks_the_turn_only_before_the_fence,
    continues_from_a_restored_journal,
    continues_without_asking,
    counts_a_recomputed_change_twice,
    deletes_notes_that_it_did_not_claim,
    excuses_no_own_write,
    fails_without_a_rollback,
    ignores_late_requests,
    ignores_writes_in_flight,
    leaves_a_withdrawn_article_s_step_in_the_inbox,
    lets_a_revoked_agent_undo,
    lets_a_step_s_own_approval_outlast_a_withdrawal,
    lets_one_approval_cover_every_edit,
    lets_one_approval_cover_every_edit_in_wordpress,
    repeats_a_step_after_a_restore,
    restocks_on_every_cancellation,
    skips_a_failed_call,
    takes_any_edit_for_its_own,
    trusts_an_unsigned_request_for_an_undo,
    trusts_the_row_of_a_call,
    trusts_the_row_of_a_step,
    undoes_over_a_later_change,
    undoes_over_an_edited_row,
)
from tests.support.engine.plan_rule_mutants import FIRST_PLAN_RULE_SEEDS
from tests.support.sampling import sampled

FIRST_SEEDS = {
    **FIRST_PLAN_RULE_SEEDS,
    trusts_an_unsigned_request_for_an_undo: 10,
    lets_a_revoked_agent_undo: 10,
    undoes_over_an_edited_row: 3,
    trusts_the_row_of_a_call: 50,
    trusts_the_row_of_a_step: 13,
    announces_a_withdrawn_article: 11,
    lets_one_approval_cover_every_edit: 28,
    lets_one_approval_cover_every_edit_in_wordpress: 42,
    lets_a_step_s_own_approval_outlast_a_withdrawal: 73,
    leaves_a_withdrawn_article_s_step_in_the_inbox: 105,
    repeats_a_step_after_a_restore: 89,
    skips_a_failed_call: 10,
    continues_from_a_restored_journal: 471,
    undoes_over_a_later_change: 75,
    checks_the_turn_only_before_the_fence: 183,
    fails_without_a_rollback: 2,
    ignores_writes_in_flight: 37,
    continues_without_asking: 6,
    ignores_late_requests: 5,
    restocks_on_every_cancellation: 56,
    approves_a_fixed_value_again: 4,
    takes_any_edit_for_its_own: 39,
    counts_a_recomputed_change_twice: 31,
    deletes_notes_that_it_did_not_claim: 6,
    excuses_no_own_write: 6,
}
"""Seeds that are known to show a mutant. If an engine change shifts the schedules, the search continues from there."""


@pytest.mark.parametrize("world", ["orders", "nested", "provisioning", "jobs"])
def test_every_simulated_intent_schedule_ends_in_a_consistent_state(world):
    report = run_all_schedules(sampled(5, full=8), world=world, intents=WORLDS)
    assert report.failed == []
    assert report.kills > 0
    assert {"SUCCESS", "COMPENSATED"} <= {ending.split()[0] for ending in report.endings}


@pytest.mark.behaviour("calls.in-order")
def test_simulated_calls_of_a_wrapped_server_keep_their_order():
    report = run_all_schedules(sampled(6, full=12), world="wrapped", intents=WORLDS)
    assert report.failed == []
    assert min(report.kills, report.checked[Invariant.IN_ORDER], report.checked[Invariant.SELECTION_HOLDS]) > 0
    assert {"SUCCESS", "FAILED"} <= {ending.split()[0] for ending in report.endings}


@pytest.mark.behaviour("plan.signed-calls")
def test_simulated_plans_run_once_and_are_rolled_back_and_undone():
    report = run_all_schedules(sampled(9, full=18), world="plans", intents=WORLDS)
    assert report.failed == []
    assert min(report.kills, report.checked[Invariant.UNDO_KEEPS_CHANGES]) > 0
    assert {"SUCCESS", "FAILED"} <= {ending.split()[0] for ending in report.endings}


def test_simulated_plans_under_rules_need_a_rule_for_each_call_and_undo_nothing():
    report = run_all_schedules(sampled(8, full=300), world="plans-under-rules", intents=WORLDS)
    assert report.failed == []
    laws = (Invariant.RULES_COVER_CALLS, Invariant.RULES_UNDO_NOTHING)
    assert min(report.kills, *(report.checked[law] for law in laws)) > 0
    assert {"SUCCESS completed", "SUCCESS completed_with_gaps"} <= set(report.endings)


def test_simulated_steps_after_an_article_send_only_what_was_signed():
    report = run_all_schedules(sampled(7, full=350), world="added-steps", intents=WORLDS)
    assert report.failed == []
    laws = (Invariant.PLAN_IS_SIGNED, Invariant.STOPS_HOLD, Invariant.NOTHING_LOST)
    assert min(report.kills, *(report.checked[law] for law in laws)) > 0


def test_simulated_steps_follow_what_people_do_on_the_site():
    report = run_all_schedules(sampled(4, full=100), world="direct-edits", intents=WORLDS)
    assert report.failed == []
    laws = (Invariant.PLAN_IS_SIGNED, Invariant.STOPS_HOLD, Invariant.NOTHING_LOST)
    assert min(report.checked[law] for law in laws) > 0


def test_a_harmless_step_whose_response_was_lost_ends_after_a_withdrawal():
    assert AddedStepWorld.schedule(SimulationDatabase(), 284).run().violations == ()


@pytest.mark.parametrize("seed", [32, 39])
def test_a_lost_step_with_a_lookup_is_cancelled_after_a_withdrawal(seed):
    assert AddedStepWorld.schedule(SimulationDatabase(), seed).run().violations == ()


@pytest.mark.behaviour("outcomes.heard")
def test_a_simulated_webhook_hears_every_outcome():
    report = run_all_schedules(sampled(4, full=100), world="outcomes", intents=WORLDS)
    assert report.failed == []
    assert min(report.kills, report.checked[Invariant.OUTCOMES_HEARD]) > 0


def test_a_plan_that_was_rolled_back_after_the_backup_runs_again_only_after_a_ruling(monkeypatch):
    bench = SimulationDatabase()
    for seed in (1118, *range(315, 5_000)):
        schedule = PlanSchedule(bench, FileWorld, seed)
        if schedule._event != "restore" or not schedule._world._refused:
            schedule._loop.dispose()
            continue
        assert schedule.run().violations == ()
        calls = [write.text for write in schedule._world.writes if not write.is_undo]
        if len(set(calls)) < len(calls):
            break
    runs_a_rolled_back_plan_again(monkeypatch)
    assert [each.law for each in PlanSchedule(bench, FileWorld, seed).run().violations] == [Invariant.PLAN_IN_ORDER]


@pytest.mark.parametrize(
    ("world", "law"), [(RestoreWorld, Invariant.PLAN_IS_TRUE), (RetryWorld, Invariant.ONE_COMMAND)]
)
def test_the_database_connector_tells_the_truth_and_repeats_nothing(world, law):
    report = run_all_schedules(sampled(25, full=60), world=world.name, intents=WORLDS)
    assert report.failed == []
    laws = (law, Invariant.SUCCESS_IS_TRUE, Invariant.UNDO_KEEPS_CHANGES, Invariant.NO_LOST_UPDATE)
    assert min(report.kills, *(report.checked[each] for each in laws)) > 0
    assert {"SUCCESS", "FAILED"} <= {ending.split()[0] for ending in report.endings}


@pytest.mark.behaviour("request.once")
def test_each_request_has_one_effect_however_it_is_retried():
    report = run_all_schedules(sampled(6, full=60), world="database-requests", intents=WORLDS)
    assert report.failed == []
    assert min(report.kills, report.checked[Invariant.ONE_PER_REQUEST]) > 0
    assert {"SUCCESS", "FAILED"} <= {ending.split()[0] for ending in report.endings}


@pytest.mark.behaviour("rows.take-turns")
def test_tickets_for_one_row_take_turns_and_lose_nothing():
    report = run_all_schedules(sampled(4, full=100), world="database-turns", intents=WORLDS)
    assert report.failed == []
    laws = (Invariant.TAKES_TURNS, Invariant.RULE_KEEPS_CHANGES, Invariant.NO_LOST_UPDATE, Invariant.BUDGETS_HOLD)
    assert min(report.kills, *(report.checked[each] for each in laws)) > 0


@pytest.mark.behaviour("reads.hold")
def test_workers_that_read_and_then_write_lose_no_update():
    report = run_all_schedules(sampled(4, full=100), world="database-reads", intents=WORLDS)
    assert report.failed == []
    assert report.checked[Invariant.READS_HOLD] > 0
    assert {"SUCCESS", "FAILED"} <= {ending.split()[0] for ending in report.endings}


@pytest.mark.behaviour("readme.bad-night")
def test_the_undo_of_a_revoked_agents_work_loses_no_edit_and_repeats_nothing():
    report = run_all_schedules(sampled(3, full=100), world="agent-undo", intents=WORLDS)
    assert report.failed == []
    laws = (Invariant.UNDO_KEEPS_CHANGES, Invariant.NO_DUPLICATE, Invariant.STOPS_HOLD)
    assert min(report.kills, *(report.checked[each] for each in laws)) > 0


def test_a_change_in_batches_is_counted_exactly_however_it_is_stopped():
    report = run_all_schedules(sampled(25, full=50), world=BatchWorld.name, intents=WORLDS)
    assert report.failed == []
    laws = (Invariant.NO_DUPLICATE, Invariant.STOPS_HOLD, Invariant.UNWOUND_IS_TRUE, Invariant.UNDO_KEEPS_CHANGES)
    assert min(report.kills, *(report.checked[each] for each in laws)) > 0
    assert {"SUCCESS completed", "SUCCESS completed_with_gaps"} <= set(report.endings)


@pytest.mark.parametrize(
    "seed",
    [pytest.param(50, id="a late response after a cancel"), pytest.param(67, id="held before its first claim")],
)
def test_a_cancel_stops_a_change_in_batches(seed):
    assert BatchWorld.schedule(SimulationDatabase(), seed).run().violations == ()


def test_a_kubernetes_write_is_completed_without_being_repeated():
    report = run_all_schedules(sampled(10, full=40), world="kubernetes-handovers", intents=WORLDS)
    assert report.failed == []
    assert min(report.kills, report.checked[Invariant.STOPS_HOLD], report.checked[Invariant.STATUS_IS_TRUE]) > 0


def test_the_database_simulation_is_deterministic_for_a_seed():
    first, second = (RestoreWorld.schedule(SimulationDatabase(), 7).run() for _ in range(2))
    assert first == second


def test_intent_simulation_is_deterministic_for_a_seed():
    assert (
        IntentSchedule(SimulationDatabase(), OrderWorld, 1).run()
        == IntentSchedule(SimulationDatabase(), OrderWorld, 1).run()
    )


@pytest.mark.parametrize(("mutate", "world", "law"), INTENT_MUTANTS, ids=[m[0].__name__ for m in INTENT_MUTANTS])
def test_simulation_detects_each_intent_mutant(mutate, world, law, monkeypatch, record_property):
    mutate(monkeypatch)
    first = FIRST_SEEDS.get(mutate, 0)
    reports = (run_seeds(seed, 2, world) for seed in range(first, first + 400, 2))
    seed = next((failed.seed for report in reports for failed in report.failed if failed.violation.law is law), None)
    assert seed is not None
    if seed > first + 5:
        record_property("speed_advice", f"Raise the first seed of the mutant {mutate.__name__} to {seed}.")
