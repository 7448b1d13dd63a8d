"""The result of `remit doctor`."""

from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.ports import Severity, Symptom
from execution.text.plurals import count_of
from execution.views.waits.conditions import Condition

FROZEN: Final = ErrorCode.FROZEN
WAITING: Final = "commands_waiting"
NO_WORKER: Final = "no_worker"
CLIENT_BROKEN: Final = "client_entry_broken"
FAILING: Final = "system_unavailable"
ARCHIVES_ABSENT: Final = "archives_absent"
UNTESTED: Final = "credentials_not_tested"
_ORDER: Final = (Severity.PROBLEM, Severity.WARNING, Severity.NOTE, Severity.FINE)


@dataclass(frozen=True, slots=True)
class CheckResult:
    """A symptom and what it is about (`clock`, `site blog`, …)."""

    subject: str
    symptom: Symptom

    def document(self) -> dict[str, Any]:
        """Return the JSON representation."""
        return {"subject": self.subject, **asdict(self.symptom)}


def label_symptoms(subject: str, symptoms: Iterable[Symptom]) -> tuple[CheckResult, ...]:
    """Attach a subject to symptoms. A check that cannot run is reported as a symptom."""
    found = []
    try:
        found += [CheckResult(subject, symptom) for symptom in symptoms]
    except OSError as error:
        detail, fix = f"{error.filename or subject}: {error.strerror or 'failed'}", "Give this user read access."
        shut = Symptom(code="cannot_be_looked_at", severity=Severity.PROBLEM, detail=detail, fix=fix)
        found.append(CheckResult(subject, shut))
    return tuple(found)


@dataclass(frozen=True, slots=True, kw_only=True)
class LookupReport:
    """The guarantees of a step's lookup, and what happens after an unknown outcome."""

    step: str
    system: str
    strength: str
    lag_s: float
    covers: str
    authority: str
    cache_bypass: str
    repeat: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundReport:
    """How late a request to a system can still take effect.

    quiescent_after_s: Q, or None if an operator must decide.
    name: the adapter, such as `wordpress blog`.
    system: the name that lookups use.
    """

    name: str
    system: str
    max_run_s: float | None
    max_run_source: str
    incomplete_s: float | None
    incomplete_source: str
    transit_s: float
    quiescent_after_s: float | None
    in_doubt: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DoctorReport:
    """The results of all checks."""

    checked: tuple[CheckResult, ...]
    lookups: tuple[LookupReport, ...] = field(default=())
    bounds: tuple[BoundReport, ...] = field(default=())
    conditions: tuple[Condition, ...] = ()

    @property
    def ok(self) -> bool:
        """Whether there are no problems. Warnings do not count."""
        return self.count(Severity.PROBLEM) == 0

    def count(self, severity: Severity) -> int:
        """How many symptoms are of that severity."""
        return sum(1 for checked in self.checked if checked.symptom.severity is severity)

    @property
    def verdict(self) -> str:
        """A one-sentence summary."""
        codes = {checked.symptom.code for checked in self.checked}
        warnings = _count_of(self.count(Severity.WARNING), "warning")
        if not self.ok:
            problems = _count_of(self.count(Severity.PROBLEM), "problem")
            return f"Remit is not ready: {problems}{f' and {warnings}' if warnings else ''}."
        if any(each.symptom.code == NO_WORKER and each.symptom.severity is Severity.WARNING for each in self.checked):
            return "No worker is running, so no command can run."
        if WAITING in codes:
            return "Commands are waiting for a system that is unavailable or rejects Remit's credentials."
        if FAILING in codes:
            return "A system did not work when Remit last tried it."
        if "service_isolated" in codes:
            return f"Remit is isolated, so only your own account was checked{f', with {warnings}' if warnings else ''}."
        if not self.count(Severity.FINE):
            return "No checks were run."
        works = f"Remit works, with {warnings}" if warnings else "Remit works"
        if FROZEN in codes:
            return f"{works}, but a freeze is stopping writes."
        if CLIENT_BROKEN in codes:
            return f"{works}, but a client cannot reach it."
        if any(
            each.symptom.code == ARCHIVES_ABSENT and each.symptom.severity is Severity.WARNING for each in self.checked
        ):
            return f"Commands can run, but archives of old commands are missing ({warnings})."
        if UNTESTED in codes:
            return f"{works}, but the credentials of custom intents were not tested."
        return f"{works}."

    @property
    def worst_first(self) -> tuple[CheckResult, ...]:
        """Return the results, most severe first."""
        return tuple(sorted(self.checked, key=lambda checked: _ORDER.index(checked.symptom.severity)))

    def document(self) -> dict[str, Any]:
        """Return the JSON representation."""
        return {
            "ok": self.ok,
            "counts": {severity.value: self.count(severity) for severity in Severity},
            "symptoms": [checked.document() for checked in self.worst_first],
            "conditions": [condition.document() for condition in self.conditions],
            "lookups": [asdict(lookup) for lookup in self.lookups],
            "bounds": [asdict(bound) for bound in self.bounds],
        }


def _count_of(number: int, noun: str) -> str:
    """Return an empty string for none."""
    if not number:
        return ""
    return count_of(number, noun)


_TITLES: Final = {
    "approvals_wait": "approvals pending",
    "archives_there": "archives present",
    "audit_to_come": "no audit yet",
    "cannot_be_looked_at": "check failed",
    "clock_after_journal": "clock consistent",
    "clock_not_noted": "no clock reference",
    "clock_was_set": "clock jumped",
    "configuration_understood": "valid",
    "credentials_kept_away": "credentials isolated",
    "database_free": "database not in use",
    "ended_by_nobody": "restriction lifted without signature",
    "ends_are_signed": "restrictions verified",
    "erased_came_back": "erased content restored",
    "erased_is_gone": "erasures verified",
    "home_is_ours": "owner correct",
    "little_room": "low disk space",
    "log_moves_on": "write-ahead log healthy",
    "log_held_back": "write-ahead log blocked",
    "log_large": "write-ahead log large",
    "room_enough": "enough disk space",
    "secret_is_a_link": "unusable link to a secret",
    "time_is_hurried": "time scale in use",
}


def title_of(code: str) -> str:
    """Return the heading for a symptom. Codes are stable, so those that are unclear as text have a separate title."""
    return _TITLES.get(code, code.replace("_", " "))
