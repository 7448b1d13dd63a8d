"""Runs each connector's own check of its system."""

from collections.abc import Sequence
from dataclasses import replace

from execution.ports import Ports, Severity, Symptom
from execution.views.waits.conditions import Condition
from server.doctor.outages import condition_symptoms
from server.doctor.report import WAITING, CheckResult, DoctorReport, label_symptoms
from server.runtime.installation import Installation


async def check_connectors(at: Installation, ports: Ports, recorded: Sequence[Condition]) -> DoctorReport:
    """Contact every place of every connector that has a check. A fresh failure replaces the recorded one."""
    results: list[CheckResult] = []
    failing: dict[str, Condition] = {}
    for name, server in at.catalog.servers.items():
        for place, target in server.targets.items():
            clients = ports.intents[f"propose_{name}"]
            finding = await clients.examine(place, contact=True)
            if finding is None:
                continue
            if finding.code:
                report = finding.explanation.report(name, place, at.clock.now_ms())
                condition = _with_history(Condition.from_report(report), recorded)
                failing[condition.system] = condition
                results += label_symptoms(name, _failure_symptoms(condition))
                continue
            results.append(CheckResult(name, Symptom(code="connector_works", detail=f"{target} responds")))
            for code, message in (*finding.warnings, *await clients.diagnose(place)):
                detail = message.replace("wrap NAME", f"wrap {name}")
                results.append(CheckResult(name, Symptom(code=code, severity=Severity.WARNING, detail=detail)))
            # A worker can still be refused, as from another machine. Its waiting commands would show that.
            recorded = [each for each in recorded if each.system != f"{name}/{place}" or each.is_usable or each.steps]
    others = [each for each in recorded if each.system not in failing]
    results += label_symptoms("systems", condition_symptoms(others))
    return DoctorReport(checked=tuple(results), conditions=(*failing.values(), *others))


def _with_history(fresh: Condition, recorded: Sequence[Condition]) -> Condition:
    for earlier in recorded:
        if earlier.system == fresh.system and not earlier.is_usable:
            return replace(fresh, since_ms=earlier.since_ms, steps=earlier.steps, example=earlier.example)
    return fresh


def _failure_symptoms(condition: Condition) -> list[Symptom]:
    detail = f"{condition.summary}. {condition.details}".strip()
    symptoms = [Symptom(code="connector_unusable", severity=Severity.PROBLEM, detail=detail, fix=condition.fix)]
    if condition.steps:
        detail = f"steps waiting for {condition.name}: {condition.steps}"
        fix = f"They continue once it works. For details, run `remit status {condition.example}`."
        symptoms.append(Symptom(code=WAITING, severity=Severity.WARNING, detail=detail, fix=fix))
    return symptoms
