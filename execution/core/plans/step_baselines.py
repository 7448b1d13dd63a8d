"""Compares what the check of an added step finds at its turn with what it found for the article's page.

The step asks again for a loss that the page did not show, or for an edit that someone else has made since. What
added steps have written is neither, so the articles of a day can be approved together.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from execution.core.calls.call_risks import SignedCall, call_risks
from execution.core.calls.changes import ChangeAction
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.readings import Reading
from execution.core.calls.risk_kinds import NOT_IN_STEPS, Risk, RiskKind
from execution.core.calls.shown_values import is_on_request
from execution.core.calls.signed_changes import signed_changes
from execution.core.stale_reads.comparison import is_unchanged
from execution.core.stale_reads.own_writes import VALUES_MAX, has_digest, key_of, pack_changes, unpack_changes
from execution.core.stale_reads.replacements import ReplacedValue, Replacements


@dataclass(frozen=True, slots=True, kw_only=True)
class StepFinding:
    """The result of one of a step's checks. `replacements` is None if the check does not say what it replaces."""

    intent: str
    arguments: Any
    data: Mapping[str, Any]
    replacements: Replacements | None

    @property
    def values(self) -> Sequence[ReplacedValue]:
        """A step is compared by whole values."""
        return [each for each in self.replacements.values if not each.part_of] if self.replacements else ()

    @property
    def altered_values(self) -> list[ReplacedValue]:
        """The values that exist now, and that the step changes."""
        known = (each for each in self.values if each.before is not ReplacedValue.UNKNOWN and not each.is_new)
        return [each for each in known if not is_unchanged(each)]

    @property
    def altered_count(self) -> int:
        """How many existing objects the step changes."""
        return sum(each.count for each in signed_changes([self.data]).changes if each.action is not ChangeAction.CREATE)

    @property
    def opaque_state(self) -> str:
        """The digest of an object whose value cannot be read, such as a file that is not text."""
        preview = PreviewData.of(self.data)
        if self.values or preview.state_json is not None or not preview.warns_of_loss:
            return ""
        return preview.state_digest or ""

    def risks(self) -> list[Risk]:
        """Return the warnings that the same call has alone, apart from those that follow from its tool."""
        risks = []
        for risk in call_risks(SignedCall(intent=self.intent, arguments=self.arguments, results=[self.data])):
            if risk.kind is RiskKind.IRREVERSIBLE and not self.altered_count:
                continue  # a new row in a table without a key loses nothing
            if risk.gravity.is_warning and risk.kind not in NOT_IN_STEPS:
                risks.append(risk)
        return risks

    def labels_of_loss(self, warnings: Sequence[Risk], *, has_undo: bool) -> list[Risk]:
        """Return what the same call says alone about its deletions and its missing undo, if it destroys something.

        They are only shown. A step never asks because of them, since they can follow from its tool.
        warnings: those that the page shows of this finding. has_undo: whether the step's intent has any undo.
        """
        outlook = PreviewData.of(self.data).outlook
        undo = outlook.get("kind", "" if has_undo else "final")
        note = outlook.get("note", "")
        if undo != "final" or is_on_request(note):
            return []
        call = SignedCall(intent=self.intent, arguments=self.arguments, results=[self.data], undo=undo, undo_note=note)
        labels = [risk for risk in call_risks(call) if risk.kind in (RiskKind.DELETION, RiskKind.NO_UNDO)]
        deletes = any(risk.kind is RiskKind.DELETION for risk in labels)
        has_loss = any(risk.gravity.is_grave for risk in warnings)
        return labels if deletes or has_loss else []


@dataclass(frozen=True, slots=True, kw_only=True)
class Baseline:
    """What a check found for the article's page. It is signed, and has no content.

    arguments: their digest. They can differ at the step's turn, when the article has its final URL.
    values: from `pack_changes`. It is empty if there are none, and None if they are not known.
    losses: the kinds of the grave risks that the page showed. The other fields are those of `StepFinding`.
    """

    arguments: str = ""
    values: str | None = None
    opaque_state: str = ""
    losses: Sequence[str] = ()
    altered_count: int = 0

    @staticmethod
    def of(finding: StepFinding, shown: Sequence[Risk]) -> Baseline:
        """Record a finding, of whose risks the page shows these."""
        is_listed = finding.replacements is not None and len(finding.values) <= VALUES_MAX
        return Baseline(
            arguments=Reading.of(finding.arguments).digest,
            values=(pack_changes(finding.values) or "") if is_listed else None,
            opaque_state=finding.opaque_state,
            losses=sorted({risk.kind.value for risk in shown if risk.gravity.is_grave}),
            altered_count=finding.altered_count,
        )

    def changed_values(self, finding: StepFinding) -> dict[ReplacedValue, str | None]:
        """Return the values that the step would replace and that have changed, each with its earlier digest."""
        if self.values is None:
            return {}
        earlier = unpack_changes(self.values) if self.values else {}
        is_same_call = self._is_same_call(finding)
        changed: dict[ReplacedValue, str | None] = {}
        for value in finding.altered_values:
            if value.how == "edits":
                continue
            shown = earlier.get(key_of(value.object, value.field))
            if shown is None and is_same_call:  # such as a row that has been added
                changed[value] = None
            elif shown is not None and shown.before is not None and not has_digest(value, shown.before):
                changed[value] = shown.before
        return changed

    def has_other_opaque_state(self, finding: StepFinding) -> bool:
        """Whether an object that could be read neither time has changed."""
        state = finding.opaque_state
        return bool(self.opaque_state and state) and state != self.opaque_state and self._is_same_call(finding)

    def unshown_losses(self, finding: StepFinding) -> list[Risk]:
        """Return the grave risks that the page did not show, or showed for fewer objects that no undo restores."""
        shown = set(self.losses)
        if finding.altered_count > self.altered_count:
            shown.discard(RiskKind.IRREVERSIBLE.value)
        return [risk for risk in finding.risks() if risk.gravity.is_grave and risk.kind.value not in shown]

    def _is_same_call(self, finding: StepFinding) -> bool:
        return Reading.of(finding.arguments).digest == self.arguments
