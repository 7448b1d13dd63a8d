"""Says why a change must be approved by itself, and not in the inbox's selection or with `remit approve --many`."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from execution.core.calls.risk_kinds import Lists, Risk, RiskKind, withheld_from
from execution.core.states import Blocker
from execution.policy.approvers import approvers_needed
from execution.text.plurals import count_of
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.call_summary import CallSummary, summarize_call
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen
from server.operations.approvals.revisions import RevisionComparison

OUT_OF_DATE: Final = "out_of_date"
_OWN_LOOK: Final = "needs_own_look"
_NOT_LOW: Final = (
    "Its agent's access, [policy] or the `risk` of its intent or site rates it above low risk. "
    "Select several in the console instead."
)


@dataclass(frozen=True, slots=True)
class Exclusion:
    """`code` is the value of `by_itself` in JSON, and `text` has whole sentences."""

    code: str
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """A request, with what a list has found out about it.

    is_low_risk: only a terminal's list asks for that. is_too_long: only the inbox measures its layout.
    summary: that of a single call, if the list has it already.
    """

    shown: RequestScreen
    risks: Sequence[Risk]
    is_outdated: bool
    revision: RevisionComparison | None
    is_low_risk: bool = False
    is_too_long: bool = False
    summary: CallSummary | None = None


def why_by_itself(candidate: Candidate, listing: Lists) -> Exclusion | None:
    """Return None if the list may offer the change. Its row must then name the risks."""
    shown = candidate.shown
    if listing is Lists.TERMINAL and not candidate.is_low_risk:
        return Exclusion("risk_not_low", _NOT_LOW)
    if listing is Lists.TERMINAL and approvers_needed(shown.saga) > 1:
        return Exclusion("needs_others", "It needs more than one approver.")
    if candidate.is_outdated:
        return Exclusion(OUT_OF_DATE, "It is out of date, so nothing would be written.")
    text = _what_list_would_hide(candidate, listing)
    return Exclusion(_OWN_LOOK, text) if text else None


def _what_list_would_hide(candidate: Candidate, listing: Lists) -> str:
    shown = candidate.shown
    if isinstance(shown, PlanApprovalScreen):
        count = len(shown.group.calls)
        return f"A plan of {count_of(count, 'call')}."
    if Blocker.HELD in shown.saga.root.blocked_by:
        return "It is on hold."
    if shown.high_risk:
        return "It is high-risk."
    if shown.kept_run_time_ms is not None:
        return "It was approved for a later time before."
    if listing is Lists.INBOX and shown.unauthorized:
        return "It also needs reauthorization."
    if withheld := withheld_from(listing, candidate.risks):
        withheld.sort(key=lambda risk: risk.gravity)
        return " ".join(dict.fromkeys(map(_name_briefly, withheld)))
    if listing is Lists.INBOX and isinstance(shown, CustomApprovalScreen):
        summary = candidate.summary or summarize_call(shown)
        if summary.has_unshown:
            return f"{summary.counts} This list cannot show them all."
    if shown.hides_content(listing):
        return "It has details that this list cannot show."
    if candidate.is_too_long:
        return "It is too long for this list."
    if candidate.revision and candidate.revision.same_object:
        return f"An earlier version was {candidate.revision.decision}."
    return ""


def _name_briefly(risk: Risk) -> str:
    if risk.kind is RiskKind.CORRECTED:
        return "It was corrected in WordPress."
    return f"{risk.heading}." if risk.heading else risk.text
