"""Says what to do before `remit service install --isolated`, wherever `remit doctor` recommends that command."""

import os
from dataclasses import replace
from pathlib import Path

from execution.text.phrases import parts_of
from server.configuration.loader import Config, load_config
from server.doctor.advice import IsolationAdvice
from server.doctor.report import CheckResult, DoctorReport


def with_isolation_steps(report: DoctorReport, home: Path) -> DoctorReport:
    """Add the steps without which isolation would be refused, or would leave nobody able to approve in the console."""

    def advised(checked: CheckResult) -> CheckResult:
        symptom = checked.symptom
        if not any(isinstance(part, IsolationAdvice) for part in parts_of(symptom.fix)):
            return checked
        fix = " ".join([*_steps_before_isolating(load_config(home)), symptom.fix])
        return replace(checked, symptom=replace(symptom, fix=fix))

    return replace(report, checked=tuple(map(advised, report.checked)))


def _steps_before_isolating(config: Config) -> list[str]:
    from server.hosting.isolated.checks import changeable_servers

    steps = []
    if not _is_root() and (servers := changeable_servers(config)):
        listed = ", ".join(f"{name} ({paths[0]})" for name, paths in servers.items())
        steps.append(f"Isolation refuses programs that you can change, so first install these as root: {listed}.")
    if not any(section.passkeys for section in config.settings.operator.values()):
        steps.append("An isolated console needs a passkey, so first create one after `remit login`.")
    return steps


def _is_root() -> bool:
    """Root can change every program, so listing them would not help."""
    return os.geteuid() == 0
