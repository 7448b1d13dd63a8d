"""Runs an intent against a test system, once for each fault at each write.

Every scenario is a new command on the real engine with a temporary journal. The test plays an operator who knows the
truth, so a correct intent ends each scenario as it ends its baseline: the run without a fault, or the plain rollback.

To reach a compensation, the test rejects the pivot. Timers are skipped, but a lookup gets its `lag_s` in real time.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, Final

from pydantic import ValidationError

from _remit.error_codes import ErrorCode
from execution.admin.operations import OperationRefused
from execution.core.outcomes import CannotTell, Foreign, Landed, Present
from execution.core.states import ReviewKind, Verdict
from execution.intents.faults import InjectedFault
from execution.intents.model import Intent
from execution.proposal import IntakeRefused
from server.exits import CommandFailed, ExitCode
from server.setup.authoring.findings import (
    FaultFinding,
    FindingLevel,
    count_effects,
    findings_for_write,
    not_idempotent_finding,
)
from server.setup.authoring.fixtures import Fixtures
from server.setup.authoring.harness import Harness, Outcome
from server.setup.authoring.probe import (
    LOST_THEN_REJECTED,
    FaultProbe,
    FaultScenario,
    ObservedWrite,
    empty_write_records,
)

RULINGS_MAX: Final = 4
SETTLE_S: Final = 3_600.0
_ENDED: Final = ("SUCCESS", "FAILED", "COMPENSATED")
_NO_ID: Final = (
    "A compensation got its step's key in place of an ID, so the object remains. Make the step's action and its lookup "
    "return the ID, or let the compensation find the object by `ctx.key_of`."
)
_EVERY_WRITE: Final = (
    InjectedFault.LOST_REQUEST,
    InjectedFault.LOST_RESPONSE,
    InjectedFault.LATE_COMMIT,
    InjectedFault.KILL_BEFORE,
    InjectedFault.KILL_AFTER,
)


@dataclass(frozen=True, kw_only=True)
class ScenarioReport:
    """One scenario. `counts` has the change in each of the author's counters, and `rulings` what an operator did."""

    scenario: str
    state: str
    arguments: Mapping[str, Any]
    effects: Mapping[str, int | None]
    counts: Mapping[str, float]
    rulings: Sequence[str]
    findings: list[FaultFinding]

    @property
    def result(self) -> str:
        return overall_result(self.findings)


def overall_result(found: Sequence[FaultFinding]) -> str:
    """Return "failed", "unproven" or "passed"."""
    levels = {finding.level for finding in found}
    return next((level.value for level in (FindingLevel.FAILED, FindingLevel.UNPROVEN) if level in levels), "passed")


def select_scenarios(intent: Intent, only: Sequence[str] = (), skip: Sequence[str] = ()) -> list[FaultScenario]:
    """Return the selected scenarios, each after its baseline. Raises CommandFailed if a pattern matches none."""
    rejectable = [name for name in empty_write_records(intent) if name in intent.steps_up_to_pivot]
    every = [FaultScenario(), *(FaultScenario(InjectedFault.REJECTED, name, name) for name in rejectable)]
    for write in empty_write_records(intent).values():
        twice = [InjectedFault.SENT_TWICE] if write.undoes or write.operation.idempotent else []
        every += [FaultScenario(f, write.name, rejectable[-1] if write.undoes else "") for f in (*_EVERY_WRITE, *twice)]
        if write.undoes:
            lost = InjectedFault.LOST_RESPONSE
            every.append(FaultScenario(lost, write.undoes.name, rejectable[-1], precedes_rejection=True))

    def scenarios_matching(pattern: str) -> list[FaultScenario]:
        if found := [s for s in every if any(fnmatchcase(text, pattern) for text in (s.name, s.target, s.fault_name))]:
            return found
        steps = ", ".join(empty_write_records(intent))
        faults = ", ".join((*InjectedFault, LOST_THEN_REJECTED))
        fix = f"Use a step ({steps}), a fault ({faults}) or STEP:FAULT."
        raise CommandFailed(ErrorCode.USAGE, f'No scenario matches "{pattern}".', fix, ExitCode.USAGE)

    chosen = (
        set[FaultScenario]().union(*map(scenarios_matching, only or ["*"])).difference(*map(scenarios_matching, skip))
    )
    chosen |= {FaultScenario(), *map(_baseline_scenario, chosen)}
    return [scenario for scenario in every if scenario in chosen]


def _baseline_scenario(scenario: FaultScenario) -> FaultScenario:
    if scenario.rejected and scenario.fault is not InjectedFault.REJECTED:
        return FaultScenario(InjectedFault.REJECTED, scenario.rejected, scenario.rejected)
    return FaultScenario()


@dataclass(frozen=True)
class FaultTest:
    intent: Intent
    place: str
    settings: Any
    fixtures: Fixtures

    async def run(self, chosen: Sequence[FaultScenario]) -> AsyncIterator[ScenarioReport]:
        """Run the scenarios, except those whose baseline failed or did not reach their step. Raises CommandFailed."""
        usable: dict[FaultScenario, ScenarioReport] = {}
        for scenario in chosen:
            baseline = usable.get(_baseline_scenario(scenario))
            if scenario.target and (baseline is None or baseline.effects[scenario.target] == 0):
                continue
            report = await self._run_scenario(scenario, baseline)
            if report.result != FindingLevel.FAILED:
                usable[scenario] = report
            yield report

    async def _run_scenario(self, scenario: FaultScenario, baseline: ScenarioReport | None) -> ScenarioReport:
        arguments = await asyncio.to_thread(self.fixtures.arguments)
        before = await asyncio.to_thread(self.fixtures.counts, arguments)
        probe = FaultProbe(self.intent, scenario)
        harness = Harness(
            self.intent, self.settings, hooks=probe, on_wait=probe.before_wait, place=self.place, print_tracebacks=False
        )
        async with harness:
            if scenario.fault is InjectedFault.KILL_BEFORE:
                harness.crash_before(scenario.target)
            if scenario.fault is InjectedFault.KILL_AFTER:
                harness.crash_after(scenario.target)
            outcome, rulings = await _resolve_expected_reviews(
                harness, probe, scenario, await _start_command(harness, arguments)
            )
            await _final_lookups(probe)
            harness.clear_faults()  # the report names a step that was not reached
            codes = [row.error_code for row in (await harness.saga(outcome.command_id)).members if row.error_code]
        after = await asyncio.to_thread(self.fixtures.counts, arguments)
        twice, writes = scenario.target if scenario.fault is InjectedFault.SENT_TWICE else None, probe.writes.values()
        report = ScenarioReport(
            scenario=scenario.name,
            state=outcome.state,
            arguments=arguments,
            effects={write.name: count_effects(write, sent_twice=write.name == twice) for write in writes},
            counts={name: round(after.get(name, 0) - before.get(name, 0), 6) for name in before | after},
            rulings=rulings,
            findings=[
                f for w in writes for f in findings_for_write(w, sent_twice=w.name == twice, counted=bool(after))
            ],
        )
        if outcome.error == ErrorCode.COMPENSATION_UNCONFIRMED:
            report.findings.insert(0, FaultFinding(FindingLevel.FAILED, outcome.error, _NO_ID))
        if report.result != FindingLevel.FAILED:
            cause = _failure_cause(probe) or outcome.error or ", ".join(codes) or "see the log above"
            report.findings.extend(_compare_with_baseline(scenario, report, baseline, probe, cause))
        return report


async def _start_command(harness: Harness, arguments: Mapping[str, Any]) -> Outcome:
    try:
        return await harness.run(**arguments)
    except ValidationError as error:
        problem = "; ".join(": ".join((*map(str, each["loc"]), each["msg"])) for each in error.errors())
    except IntakeRefused as error:
        problem = error.detail or error.code
    raise CommandFailed("invalid_arguments", f"Invalid arguments: {problem}", "Correct --arguments.", ExitCode.USAGE)


async def _resolve_expected_reviews(
    harness: Harness, probe: FaultProbe, scenario: FaultScenario, outcome: Outcome
) -> tuple[Outcome, list[str]]:
    """Rule on the reviews that the injected fault is expected to cause."""
    rulings: list[str] = []
    await probe.deliver_delayed()
    await probe.before_wait(0)
    for _ in range(RULINGS_MAX if scenario.target else 0):
        if outcome.state not in _ENDED:
            target = probe.writes[scenario.target]
            outcome = await harness.settle(outcome.command_id, within_s=SETTLE_S + target.quiescent_s)
        saga = await harness.saga(outcome.command_id)
        review = next((each for each in saga.reviews if each.closed_at_ms is None), None)
        write = probe.writes.get(saga.member(review.command_id).command_type.lower()) if review else None
        if review is None or write is None or (verdict := _expected_verdict(scenario, write, review.kind)) is None:
            break
        try:
            outcome = await harness.rule(outcome.command_id, verdict)
        except OperationRefused:
            break
        rulings.append(verdict.value)
    return outcome, rulings


def _expected_verdict(scenario: FaultScenario, write: ObservedWrite, kind: ReviewKind) -> Verdict | None:
    if write.name == scenario.rejected:
        return Verdict.ABANDON
    if write.name == scenario.target and kind is ReviewKind.OUTCOME_UNKNOWN and not write.has_unknown_outcome:
        return Verdict.PRESENT if write.receipts else Verdict.ABSENT
    return None


async def _final_lookups(probe: FaultProbe) -> None:
    """Look for what the engine does not: a second copy that has no ID, and what an unverified compensation left."""
    await probe.before_wait(0)
    for write in probe.writes.values():
        if len(write.receipts) > 1 and not write.ids and write.read:
            await asyncio.sleep(write.lag_s)
            await write.look()
        if write.undoes and write.receipts and not write.read and isinstance(await write.undoes.look(), Present):
            await asyncio.sleep(write.undoes.lag_s)
            await write.undoes.look()


def _failure_cause(probe: FaultProbe) -> str:
    for write in probe.writes.values():
        if write.responses and not isinstance(response := write.responses[-1], Landed):
            return f'"{write.name}" got {response.code}'
        if isinstance(write.last_lookup, CannotTell | Foreign):
            return f'the lookup of "{write.name}" got {write.last_lookup.code}'
    return ""


def _compare_with_baseline(
    scenario: FaultScenario, report: ScenarioReport, baseline: ScenarioReport | None, probe: FaultProbe, cause: str
) -> Iterator[FaultFinding]:
    """Compare the final state and the author's counters with the baseline."""
    expected = _ENDED if scenario.fault is InjectedFault.REJECTED else (baseline.state if baseline else "SUCCESS",)
    target = probe.writes.get(scenario.target)
    if target and not target.attempted:
        message = f'The command did not reach "{target.name}" ({cause}). Give each scenario fresh data with --setup.'
        yield FaultFinding(FindingLevel.FAILED, "step_not_reached", message)
    elif report.state not in expected:
        fix = "Check the test system, the place's settings and the arguments."
        if target and not target.operation.lookup and scenario.fault is not InjectedFault.REJECTED:
            fix = f'Give "{target.name}" a lookup, so that Remit can recover its result.'
        message = f"The command is {report.state} instead of {expected[-1]} ({cause}). {fix}"
        yield FaultFinding(FindingLevel.FAILED, "unexpected_state", message)
    elif baseline is None:
        if report.counts and not any(report.counts.values()):
            message = "No number from --count changed when the command succeeded. Make it count what the steps write."
            yield FaultFinding(FindingLevel.UNPROVEN, "counter_unchanged", message)
    elif scenario.fault is not InjectedFault.REJECTED and not (target and target.is_harmlessly_repeated):
        for name in {**baseline.counts, **report.counts}:
            if (found := report.counts.get(name, 0)) != (wanted := baseline.counts.get(name, 0)):
                evidence = f'the count "{name}" changed by {found} instead of {wanted}'
                if target and len(target.responses) > 1:
                    yield not_idempotent_finding(target.name, evidence)
                else:
                    yield FaultFinding(
                        FindingLevel.FAILED, "count_differs", f"Compared with {baseline.scenario}, {evidence}."
                    )
