"""Lays out the risks of a proposal: its page has the warnings in one box, and the notes below the change."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from execution.core.calls.risk_kinds import WARNING_HEADING, Risk, RiskKind
from execution.core.calls.wording import notes_in
from execution.proposal import CallView
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.call_summary import summarize_call
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen, by_heading

_HAS_OWN_PLACE: Final = frozenset(
    {
        RiskKind.DELETION,
        RiskKind.UNKNOWN_EFFECT,
        RiskKind.NO_UNDO,
        RiskKind.UNDO_ON_REQUEST,
        RiskKind.HARMLESS_STAYS,
        RiskKind.LIMITED_UNDO,
        RiskKind.PIVOT,
        RiskKind.REMOVED_HTML,
        RiskKind.NOTIFICATION,
        RiskKind.FINAL_STEP,
    }
)
"""The labels that a page shows in its heading, its diff, its fields or its steps. Any other is among the notes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RiskEntry:
    """An entry of the box. `calls` are those of a plan that have this risk. See `Highlight` for the rest."""

    texts: Sequence[str]
    heading: str = ""
    is_grave: bool = False
    calls: Sequence[CallView] = ()
    amounts: Mapping[int, str] = field(default_factory=dict)
    total: str = ""


def risks_of(request: RequestScreen) -> list[RiskEntry]:
    """Return the entries of the box, worst first. An ordinary change has none."""
    if not isinstance(request, PlanApprovalScreen):
        return warning_entries(request.risks())
    entries = []
    for each in request.summary().highlights:
        if each.is_risk:
            entry = RiskEntry(
                texts=[each.reasons], is_grave=each.is_grave, calls=each.calls, amounts=each.amounts, total=each.total
            )
            entries.append(entry)
    entries += warning_entries(request.risks_beside_calls())
    return sorted(entries, key=lambda entry: not entry.is_grave)


def warning_entries(risks: Sequence[Risk]) -> list[RiskEntry]:
    """Return an entry for each heading and for each warning without one, worst first."""
    # Pages and rows show the state of a draft apart, with its link.
    warnings = [risk for risk in risks if risk.gravity.is_warning and risk.kind is not RiskKind.DRAFT_STATE]
    entries = [RiskEntry(texts=[risk.text], is_grave=risk.gravity.is_grave) for risk in warnings if not risk.heading]
    # Warnings of any gravity share the heading of the box, so the grave ones need an entry of their own.
    grave = [risk for risk in warnings if risk.heading == WARNING_HEADING and risk.gravity.is_grave]
    entries += [RiskEntry(texts=texts, is_grave=True) for texts in by_heading(grave).values()]
    warnings = [risk for risk in warnings if risk not in grave]
    grave_headings = {risk.heading for risk in warnings if risk.gravity.is_grave}
    for heading, texts in by_heading(warnings).items():
        shown = "" if heading == WARNING_HEADING else heading  # the box itself has this heading
        entries.append(RiskEntry(heading=shown, texts=texts, is_grave=heading in grave_headings))
    return sorted(entries, key=lambda entry: not entry.is_grave)


def notes_of(request: RequestScreen) -> list[str]:
    """Return what is worth knowing, but is no warning. The notes of a plan's calls stand beside those."""
    above: Sequence[str] = ()
    if isinstance(request, PlanApprovalScreen):
        risks = request.risks_beside_calls()
    else:
        risks = request.risks()
        if isinstance(request, CustomApprovalScreen):
            above = [*summarize_call(request).overview, *notes_in(request.listed_changes().wording)]
    notes = [risk for risk in risks if not risk.gravity.is_warning and risk.kind not in _HAS_OWN_PLACE]
    sentences = [risk.text for risk in notes if not risk.heading and risk.text not in above]
    return sentences + [f"{heading}: {'; '.join(texts)}" for heading, texts in by_heading(notes).items()]
