"""The scope of an audit and its findings."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any, Final

from execution.audit.results import CommandResult, Standing
from execution.store.commands.registry import PageCursor

COMMANDS_MAX: Final = 500


class FindingKind(StrEnum):
    """The kind of an audit finding.

    DRIFT: an effect vanished or was changed.
    DUPLICATE: there is more than one object, or one that should be gone.
    ORPHAN: an object has a Remit marker but belongs to no command here.
    COMPENSATION_UNFINISHED: compensation has stalled.
    REVIEW_FORGOTTEN: a review has had no activity.
    STUCK: a command has no worker and no review.
    UNREADABLE: a system did not respond, so its contents are unknown.
    """

    DRIFT = "DRIFT"
    DUPLICATE = "DUPLICATE"
    ORPHAN = "ORPHAN"
    COMPENSATION_UNFINISHED = "COMPENSATION_UNFINISHED"
    REVIEW_FORGOTTEN = "REVIEW_FORGOTTEN"
    STUCK = "STUCK"
    UNREADABLE = "UNREADABLE"


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditScope:
    """The scope of an audit.

    since_ms: only commands accepted from this time.
    command_id: only this command.
    commands_max: how many of the newest commands to audit.
    beyond: also audit that many commands following this one.
    pace_s: the pause between lookups.
    review_old_s: inactivity after which a review counts as forgotten.
    stuck_s: how long overdue a command must be to count as stuck.
    """

    tenant: str
    since_ms: int = 0
    command_id: str | None = None
    commands_max: int = COMMANDS_MAX
    beyond: PageCursor | None = None
    pace_s: float = 0.1
    review_old_s: float = 3 * 86_400.0
    stuck_s: float = 15 * 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditFinding:
    """An audit finding. `known` means that it has or had a review; `review_id` identifies the review."""

    kind: FindingKind
    code: str
    command_id: str | None = None
    step: str | None = None
    about: str = ""
    asked_at_ms: int | None = None
    facts: Mapping[str, Any] = field(default_factory=dict)
    known: bool = False
    review_id: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditReport:
    """The result of an audit.

    in_motion: commands skipped because their object is being changed.
    reached: the oldest command audited, or None if no older one is in scope.
    results: what has become of each command, if values were compared.
    """

    began_ms: int
    ended_ms: int
    commands: int
    looks: int
    in_motion: int
    findings: tuple[AuditFinding, ...]
    reached: PageCursor | None = None
    results: tuple[CommandResult, ...] = ()

    @property
    def new_findings(self) -> tuple[AuditFinding, ...]:
        """The findings that have never had a review."""
        return tuple(finding for finding in self.findings if not finding.known)

    def document(self) -> dict[str, Any]:
        """Return the JSON representation."""
        known = asdict(self) | {"more": self.reached is not None, "ok": not self.findings}
        del known["reached"]
        counts = Counter(each.result for each in self.results)
        known["totals"] = {standing.value: counts[standing] for standing in Standing}
        return known | {"findings": [_finding_json(asdict(f)) for f in self.findings]}


def _finding_json(finding: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in finding.items() if value not in (None, "", {})}
