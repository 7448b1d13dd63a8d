"""Seeded schedules of the real engine: every law holds, every run repeats, every broken law is noticed."""

import gc
import os
import sqlite3
import subprocess
import sys
from dataclasses import replace

import pytest

from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.fault_profiles import scenario_for_seed
from server.simulation.engine.journal_io import CommitSide
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.report import (
    ALL,
    report_lines,
    run_all_schedules,
    run_seeds,
    schedules_per_world,
    shrink_failure,
)
from server.simulation.engine.run import ScheduleResult, run_scenario
from server.simulation.engine.scenario import CrashPoint, WorldKind, fault_free_scenario
from server.simulation.engine.shrinker import describe_remaining_faults
from tests.simulation.mutants import MUTANTS
from tests.support.engine.mutants import INTENT_MUTANTS
from tests.support.sampling import sampled

SCHEDULES = sampled(25, full=50)
ANSWERS_MIN = 10
"""Status answers of a schedule on average, each of which is compared in all eleven questions."""
QUICK = (
    "sends_before_the_commit",
    "takes_a_timeout_for_a_failure",
    "takes_an_error_after_the_body_for_a_refusal",
    "takes_an_unreadable_answer_for_success",
    "queues_what_is_unknown",
    "waits_for_no_quiescence",
    "forgets_the_way_to_the_server",
    "remembers_the_last_attempt_only",
    "commits_under_any_epoch",
    "claims_under_the_same_epoch",
    "believes_the_wall_clock",
    "believes_a_journal_that_went_back",
    "keys_without_the_site",
    "keys_by_whoever_proposes",
    "locks_each_step_against_its_own_saga",
    "numbers_repetitions_by_count",
    "unverified",
    "three_tries",
    "unlinked",
    "uncounted",
    "newest",
    "greedy",
    "hasty",
    "insistent",
    "regretful",
    "fragile",
    "untimely",
    "tiresome",
    "sweeping",
    "contagious",
    "lonely",
    "unsuspecting",
    "secretive",
    "possessive",
    "credulous",
    "unmarked",
    "lavish",
    "halfway",
    "eager",
    "dismissive",
    "miscounting",
)
"""The mutants that are noticed at once; `python -m tests.faults.soak mutants` hunts all of them."""
TRACES = (
    "from server.simulation.engine.run import SimulationDatabase, run_scenario\n"
    "from server.simulation.engine.fault_profiles import scenario_for_seed\n"
    "bench = SimulationDatabase()\n"
    "print([run_scenario(scenario_for_seed(seed), bench).trace for seed in range(40, 44)])\n"
)
# Seeds that once showed a fault of the engine, with what it was.
FOUND = {
    40: "a saga that failed while it was frozen was called held for ever",
    57: "a compensation that a freeze holds was said to wait for nobody",
    60: "a pivot that was adopted left its saga before the pivot",
    85: "a step in review was given up although its effect was on record",
    312: "a stale read was taken for the proof that a compensation was done",
    370: "a ruling that came while a saga ended was never carried out",
    888: "a compensation that was ruled absent was never tried again",
    998: "an unwinding whose last open question was about something else ended nowhere",
    1757: "a stale read before a later version went live knew nothing of its draft, and a person was asked",
    4931: "what a person had published was taken for the write that was still on its way",
    7054: "a lost message was sent again on the word of a person who had looked too early",
    10599: "the last count read what stood before the undoing, and asked a person about it",
    10729: "a ruling that came while a saga ended was never carried out",
    11542: "what had landed a moment ago was mended once more, because a stale read lacked it",
    16305: "a stale read knew nothing of a young draft, which was called thrown away",
    50238: "a second ruling that came while the first was carried out waited for the saga's deadline",
    8224785: "an edit in the very moment of a publication was not seen to come after it",
    8331805: "what a person had published was taken for a write whose end nobody knew",
    8234354: "what had been published and was edited since was given up, and called not published",
    8142291: "a clock that was set back made the newest question for a yes look older than the one before",
    8150413: "a schedule was called quiet while its worker stood still",
    8007662: "a clock that was set back between an attempt and its fence let what had lapsed through",
    52865: "where one system's bounds are unknown, the last count did not wait until another's reads show",
}
FOUND_ELSEWHERE = {
    (WorldKind.FOCUS, 16): "a stale read before a publication knew nothing of a young draft, and a person was asked",
    (WorldKind.LYING, 162): "a schedule was called quiet a moment before a doubt was looked at",
    (WorldKind.FOCUS, 41): "the last count read what stood before a later step wrote, and called it vanished",
    (WorldKind.STALLED, 42): "an owner that a renewal told of its successor went on with that one's saga",
    (
        WorldKind.RESTORED,
        16,
    ): "a gate was given up while a pivot was in doubt that turned out to be ahead: nobody turned back",
    (
        WorldKind.RESTORED,
        25,
    ): "a step was given up while a pivot was in doubt that turned out to be ahead: nobody turned back",
    (WorldKind.DEADLY, 25): "asking anew for a yes ended one worker after another, and no person was told",
    (WorldKind.DEADLY, 1016): "quarantine replaced the error codes of attempts that had failed in an outage",
    (
        WorldKind.RESTORED,
        85,
    ): "no ruling could be carried out about a publication whose draft a restored journal forgot",
    (WorldKind.RESTORED, 103): "a pivot that was ruled to begin anew left its saga after the pivot",
    (
        WorldKind.RESTORED,
        122,
    ): "what lay in the trash could be neither published nor given up: one question came for ever",
    (WorldKind.RESTORED, 170): "a draft that was found public, without its tags, was called not published",
    (
        WorldKind.RESTORED,
        300_017,
    ): "another base was chosen, and the same question came back for an attempt that was presumed",
    (WorldKind.RESTORED, 300_217): "a step that had failed was found done, and nobody could say so",
    (
        WorldKind.RESTORED,
        8_500_021,
    ): "what a later step had thrown away before was asked about, and in doubt for an hour",
    (
        WorldKind.RESTORED,
        8_501_196,
    ): "an answer from before a restored backup was carried out twice, and a message sent twice",
    (WorldKind.RESTORED, 314): "what waited for another saga's lock was in doubt, and the wait was called nobody's",
}


def traces(hash_seed: str) -> str:
    found = subprocess.run(
        [sys.executable, "-c", TRACES],
        env={**os.environ, "PYTHONHASHSEED": hash_seed},
        check=True,
        capture_output=True,
        text=True,
    )
    return found.stdout


def unlawful(result: ScheduleResult) -> list[str]:
    return [f"{violation.law}: {violation.what}" for violation in result.violations]


def test_a_seed_replays_identically_in_another_process_under_another_hash_seed() -> None:
    assert traces("1") == traces("77")


def test_a_schedule_does_not_depend_on_the_one_before_it() -> None:
    bench = SimulationDatabase()
    run_scenario(scenario_for_seed(3), bench)
    assert run_scenario(scenario_for_seed(4), bench).trace == run_scenario(scenario_for_seed(4)).trace


def test_invariants_hold_in_schedules_of_mixed_faults() -> None:
    report = run_seeds(0, SCHEDULES)
    assert report.failed == []
    assert report.schedules.total() == SCHEDULES
    assert report.checked[Invariant.STATUS_IS_TRUE] > ANSWERS_MIN * SCHEDULES  # nearly all of them are status answers


@pytest.mark.parametrize("seed", sorted(FOUND))
def test_regression_seeds_violate_no_invariant(seed: int) -> None:
    assert unlawful(run_scenario(scenario_for_seed(seed))) == []


@pytest.mark.parametrize(("kind", "seed"), sorted(FOUND_ELSEWHERE))
def test_regression_seeds_of_other_scenario_kinds_violate_no_invariant(kind: WorldKind, seed: int) -> None:
    assert unlawful(run_scenario(scenario_for_seed(seed, kind))) == []


@pytest.mark.parametrize(
    ("kind", "count"),
    [
        (WorldKind.STALLED, 8),
        (WorldKind.DEADLY, 5),
        (WorldKind.RESTORED, 8),
        (WorldKind.TWINS, 5),
        (WorldKind.CLOCKS, 5),
        (WorldKind.UPGRADED, 5),
        (WorldKind.WITHDRAWN, 5),
        (WorldKind.EDGE, 5),
        (WorldKind.WHOLE, 5),
        (WorldKind.TENANTS, 5),
        (WorldKind.WINDOWS, 5),
        (WorldKind.OUTAGE, 8),
        (WorldKind.SLOW, 8),
    ],
)
def test_invariants_hold_in_scenarios_focused_on_one_kind_of_fault(kind: WorldKind, count: int) -> None:
    assert run_seeds(0, count, kind).failed == []


@pytest.mark.parametrize(
    ("kind", "law"), [(WorldKind.FRONT, Invariant.ONE_IS_LEFT), (WorldKind.LYING, Invariant.FOUND_WAITING)]
)
def test_duplicate_effect_is_detected_when_a_system_breaks_its_guarantees(kind: WorldKind, law: Invariant) -> None:
    report = run_seeds(0, sampled(20, full=45), kind)
    assert report.failed == []
    assert report.checked[Invariant.ONE_IS_LEFT] > 0  # people had some of them removed
    assert report.checked[law] > 0


def test_publication_without_faults_succeeds_and_violates_no_invariant() -> None:
    result = run_scenario(fault_free_scenario("once"))
    assert unlawful(result) == []
    assert result.endings == ("SUCCESS completed",)


@pytest.mark.parametrize("side", list(CommitSide))
@pytest.mark.parametrize("workers", [1, 2])
def test_crash_at_any_commit_boundary_violates_no_invariant(side: CommitSide, workers: int) -> None:
    """Also where as many people as there are workers have to say yes."""
    bench, undisturbed = (
        SimulationDatabase(),
        replace(fault_free_scenario("boundary", workers=workers), approvals=workers),
    )
    commits = run_scenario(undisturbed, bench).commits
    assert commits > 20
    for number in range(1, commits + 1):
        result = run_scenario(replace(undisturbed, deaths=(CrashPoint(commit=number, side=side),)), bench)
        assert unlawful(result) == [], f"died {side} commit {number}"
        assert result.kills == 1
        assert result.endings[0].startswith(("SUCCESS completed", "RUNNING", "SUCCESS")), (number, result.endings)


def test_crash_while_publishing_two_versions_violates_no_invariant() -> None:
    bench = SimulationDatabase()
    commits = run_scenario(fault_free_scenario("versions", versions=2), bench).commits
    for number in range(1, commits + 1, 3):
        death = CrashPoint(commit=number, side=CommitSide.AFTER)
        assert unlawful(run_scenario(fault_free_scenario("versions", (death,), versions=2), bench)) == [], (
            f"died after commit {number}"
        )


def test_every_invariant_has_a_dedicated_mutant() -> None:
    publishing = {law for mutant in MUTANTS.values() if len(mutant.laws) == 1 for law in mutant.laws}
    assert publishing | {law for _, _, law in INTENT_MUTANTS} == set(Invariant)


@pytest.mark.parametrize("name", QUICK)
def test_simulation_detects_each_mutant(name: str, monkeypatch: pytest.MonkeyPatch, record_property) -> None:
    mutant = MUTANTS[name]
    mutant.breaks(monkeypatch)
    bench = SimulationDatabase()
    for seed in mutant.seeds:
        if mutant.violated_laws(seed, bench):
            if seed > mutant.first + 5:
                record_property("speed_advice", f"Raise the first seed of the mutant {name} to {seed}.")
            return
    pytest.fail(f"{name} was not noticed within {len(mutant.seeds)} schedules")


def test_report_lists_the_schedules_run_and_every_invariant() -> None:
    said = "\n".join(report_lines(run_all_schedules(3, 5), 5))
    assert "3 schedules of " in said
    assert "mixed: seeds 5 to 7" in said
    assert all(f"{law.name}: " in said for law in Invariant)
    assert "no violation" in said


def test_schedules_are_split_across_scenario_kinds_and_most_are_mixed() -> None:
    counts = schedules_per_world(1_000, ALL)
    assert sum(counts.values()) == 1_000
    assert counts[WorldKind.MIXED] >= 600
    assert set(counts) == set(WorldKind) - {WorldKind.CALM}


def test_violation_report_has_a_replay_command_and_a_minimal_scenario(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    MUTANTS["takes_a_timeout_for_a_failure"].breaks(monkeypatch)
    found = next(found for seed in range(100) for found in run_seeds(seed, 1, WorldKind.FOCUS).failed)
    said = "\n".join(report_lines(run_all_schedules(1, found.seed, world=WorldKind.FOCUS), found.seed))
    assert f"remit simulate --seeds 1 --first-seed {found.seed} --world focus" in said
    least, whole = shrink_failure(found), scenario_for_seed(found.seed, found.kind)
    assert len(describe_remaining_faults(least)) < len(describe_remaining_faults(whole))
    assert any(part.startswith("trouble=") for part in describe_remaining_faults(least))  # no answer is lost without it
    assert all(f"it takes {part}" in said for part in describe_remaining_faults(least))


def test_a_discarded_simulation_database_closes_its_connection():
    connection = SimulationDatabase()._driver_connection
    gc.collect()
    with pytest.raises(sqlite3.ProgrammingError, match="closed"):
        connection.execute("SELECT 1")
