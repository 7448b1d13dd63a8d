"""Tells standing advice from findings that need action. Warnings that every home has would hide the real ones."""

from dataclasses import replace
from pathlib import Path
from typing import Final

from _remit.error_codes import ErrorCode
from execution.ports import Severity
from server.configuration.home_role import exported_role
from server.configuration.isolation import isolated_home
from server.doctor.report import UNTESTED, CheckResult, DoctorReport

_HARDENING: Final = frozenset(
    {"checkpoints_rewritable", ErrorCode.CREDENTIALS_READABLE, "key_can_approve", "kubeconfig_readable"}
)
"""True of a default setup. The verdict still names those that are a way around Remit."""
_STANDING_NOTES: Final = _HARDENING | {
    UNTESTED,
    "audit_off",
    "client_unconfined",
    "key_can_loosen",
    "modes_writable",
    "not_probed",
    "ntp_not_synchronised",
    "ntp_unreadable",
    "run_time_unknown",
    "server_sees_home",
    "sqlite_file_reachable",
    "step_unverified",
}


class IsolationAdvice(str):
    """The part of a fix that recommends `remit service install --isolated`."""


def with_hardening_as_notes(report: DoctorReport, home: Path) -> DoctorReport:
    """These stay warnings in an isolated or exported home, whose owner has chosen to close such gaps."""
    has_hardening = any(each.symptom.code in _HARDENING for each in report.checked)
    if not has_hardening or isolated_home(home) or exported_role(home):
        return report
    return replace(report, checked=tuple(map(_as_note, report.checked)))


def is_standing_advice(checked: CheckResult) -> bool:
    """Whether a finding is listed only on request."""
    return checked.symptom.severity is Severity.NOTE and checked.symptom.code in _STANDING_NOTES


def _as_note(checked: CheckResult) -> CheckResult:
    symptom = checked.symptom
    if symptom.code not in _HARDENING or symptom.severity is not Severity.WARNING:
        return checked
    return replace(checked, symptom=replace(symptom, severity=Severity.NOTE))
