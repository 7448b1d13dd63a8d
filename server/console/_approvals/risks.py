"""Collects the signed risks of a proposal, which its page shows in one box."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from execution.proposal import CallView
from server._approvals.call_summary import summarize_call
from server._approvals.plan_screen import PlanApprovalScreen
from server._approvals.request import (
    ADDITIONS_HEADING,
    CORRECTED_HEADING,
    GRAVE_HEADINGS,
    WARNING_HEADING,
    CustomApprovalScreen,
    RequestScreen,
)

_SHOWN_ELSEWHERE: Final = ("Point of no return", "Warnings", ADDITIONS_HEADING, CORRECTED_HEADING)
"""A plan's highlights have the first two. The others are only notes: many plugins add to every post, and an editor's
correction is no risk."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Risk:
    """`is_grave` marks a loss, or harm beyond what was asked for. `calls` are those of a plan that have this risk."""

    texts: Sequence[str]
    heading: str = ""
    is_grave: bool = False
    calls: Sequence[CallView] = ()


def risks_of(request: RequestScreen) -> list[Risk]:
    """Return the risks, worst first. An ordinary change has none."""
    risks = _risks_of_changes(request)
    for heading, texts in request.cautions().items():
        if request.draft and heading == request.draft.heading:  # pages show it apart, with its link
            continue
        if heading == WARNING_HEADING:  # the box itself has this heading
            risks.append(Risk(texts=texts))
        elif heading not in _SHOWN_ELSEWHERE:
            risks.append(Risk(heading=heading, texts=texts, is_grave=heading in GRAVE_HEADINGS))
    return sorted(risks, key=lambda risk: not risk.is_grave)


def notes_of(request: RequestScreen) -> list[str]:
    """Return what is worth knowing about a single change, but is no risk. A plan has its notes beside its calls."""
    if isinstance(request, PlanApprovalScreen):
        return []
    if isinstance(request, CustomApprovalScreen):
        summary = summarize_call(request)
        above = {*summary.doubts, *summary.exceptions, *summary.overview}
        return [text for text in (*summary.notes, *summary.patterns) if text not in above]
    cautions = request.cautions()
    notes = [f"{ADDITIONS_HEADING}: {text}" for text in cautions.get(ADDITIONS_HEADING, ())]
    if corrected := cautions.get(CORRECTED_HEADING):
        notes.append(f"{CORRECTED_HEADING}: {'; '.join(corrected)}")
    return notes


def _risks_of_changes(request: RequestScreen) -> list[Risk]:
    if isinstance(request, PlanApprovalScreen):
        highlights = (each for each in request.summary().highlights if each.is_risk)
        return [Risk(texts=[each.reasons], is_grave=each.is_grave, calls=each.calls) for each in highlights]
    if not isinstance(request, CustomApprovalScreen):
        return []
    summary = summarize_call(request)
    losses = [Risk(texts=[text], is_grave=True) for text in summary.losses]
    return losses + [Risk(texts=[text]) for text in (*summary.doubts, *summary.exceptions)]
