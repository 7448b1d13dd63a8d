"""What the approver of a plan is shown: every call with its arguments and diff, and how far a failure is undone."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from capabilities.details import GrantAction
from execution.core.calls.call_risks import STATUS_WARNINGS
from execution.core.calls.choices import Choice, merged_choices
from execution.core.calls.risk_kinds import Lists, Risk, RiskKind, risks_of_kind
from execution.core.kinds import SEARCH_FIELD
from execution.core.plans.selection import SELECTION, SORTING
from execution.proposal import CallView, GroupView
from execution.text.plurals import list_first
from execution.views.results.change_lists import is_undo, plan_sum
from server.operations.approvals.argument_layout import ArgumentBlock, argument_blocks, check_heading
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.fields import exact_rows
from server.operations.approvals.pictures import ShownPicture, picture_of_call
from server.operations.approvals.request import by_heading
from server.operations.approvals.summaries.plan_highlights import risks_in_plan
from server.operations.approvals.summaries.plan_summary import PlanSummary, summarize_plan
from server.operations.approvals.unknown_outcomes import unknown_outcome_risks

if TYPE_CHECKING:
    from server.operations.approvals.added_steps import StepsView
    from server.operations.approvals.articles.post_edits import PostEdit

_LEFT_NAMED_MAX: Final = 3
_UNDO: Final = {
    "undoable": "undone if a later call fails",
    "stays": "stays if a later call fails, which is harmless",
    "final": "cannot be undone",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanApprovalScreen(CustomApprovalScreen):
    """The request of a plan."""

    group: GroupView
    positions_of_recent: Mapping[str, int] = field(default_factory=dict)
    """By the ID of each of the `recent` calls, the call of the plan that has the same tool."""

    @property
    def slug(self) -> str:
        return "plan"

    @property
    def about(self) -> str:
        return f"a plan of {len(self.group.calls)} calls"

    def document(self) -> dict[str, Any]:
        calls = [asdict(call) for call in self.group.calls]
        for call in calls:
            del call["risks"]  # the document lists them once, for the whole plan
            del call["packed_changes"]
            del call["choices"]
        own = {"calls": calls, "point_of_no_return": self.group.pivot, "sum": plan_sum(self.group.calls)}
        return CustomApprovalScreen.document(self) | own

    def summary(self) -> PlanSummary:
        """Return what the screen opens with."""
        return summarize_plan(self.group.calls)

    def choices(self) -> list[Choice]:
        return merged_choices(choice for call in self.group.calls for choice in call.choices)

    def pictures(self) -> tuple[ShownPicture, ...]:
        return tuple(self.pictures_by_call().values())

    def pictures_by_call(self) -> dict[int, ShownPicture]:
        """Return the pictures by the position of their call."""
        return {call.position: picture for call in self.group.calls if (picture := picture_of_call(call))}

    def post_edits(self) -> dict[int, PostEdit]:
        """Return the edits of posts by the position of their call."""
        from server.operations.approvals.articles.post_edits import post_edit

        return {call.position: edit for call in self.group.calls if (edit := post_edit(call))}

    def added_steps(self) -> StepsView | None:
        signed = {call.position: call.added_steps for call in self.group.calls if call.added_steps}
        if not signed:
            return None
        from server.operations.approvals.added_steps import steps_of_calls

        return steps_of_calls(signed)

    def what_stays(self) -> str:
        """For the undo of a plan, return one sentence on the calls that it leaves as they are."""
        titles = self.group.left
        return f"Not undone: {list_first(titles, _LEFT_NAMED_MAX)}." if titles else ""

    def facts(self, without: Collection[str] = ()) -> list[tuple[str, str]]:
        hidden = {*without, "calls", "intent", "object_id", "version", SELECTION, SORTING}
        return [*CustomApprovalScreen.facts(self, hidden), ("calls", str(len(self.group.calls))), self._failure_row()]

    def _failure_row(self) -> tuple[str, str]:
        pivot = self.group.pivot
        if pivot is None or pivot == len(self.group.calls) > 1:
            return "if a call fails", "the calls before it are undone"
        if pivot == 1:
            return "if a call fails", "the plan stops, and nothing is undone"
        return "if a call fails", f"up to call {pivot}, the calls before it are undone; after that, the plan only stops"

    def call_heading(self, call: CallView) -> str:
        """Return the line that introduces a call."""
        is_pivot = call.is_pivot and not is_undo(self.group.calls)
        return f"Call {call.position} of {len(self.group.calls)}" + " (point of no return)" * is_pivot

    def call_blocks(self, call: CallView) -> Iterator[ArgumentBlock]:
        """Yield everything about a call except its diff and its search result."""
        is_past_pivot = call.undo == "undoable" and call.position > (self.group.pivot or call.position)
        undo = "can be undone on request" if is_past_pivot else _UNDO.get(call.undo, "")
        if call.is_undone_on_request:
            undo = _undo_limit(call)
        rows = [
            ("title", call.title),
            ("tool", call.tool if call.site == "default" else f"{call.tool} on {call.site}"),
            *([("system", call.changes.target)] if call.changes and call.changes.target else []),
            ("undo", f"{undo}. {call.undo_note}" if call.undo_note else undo),
        ]
        yield ArgumentBlock(self.call_heading(call), rows)
        arguments = dict(call.arguments)
        if call.intent == GrantAction.PUBLISH.action:
            arguments.pop(SEARCH_FIELD, None)  # `post_edits` has it
        for block in argument_blocks(arguments):
            yield replace(block, heading=f"{block.heading} of call {call.position}")
        for check, data in call.facts.items():
            yield ArgumentBlock(f"{check_heading(check)} (call {call.position})", list(exact_rows(data)))

    def blocks(self) -> list[ArgumentBlock]:
        return [block for call in self.group.calls for block in self.call_blocks(call)]

    def sections(self) -> dict[str, list[tuple[str, str]]]:
        return {
            self.call_heading(call): [("tool", f"{call.tool} on {call.site}"), *exact_rows(call.arguments)]
            for call in self.group.calls
        }

    def diff(self, *, whole: bool) -> list[str]:
        changing = (call for call in self.group.calls if call.diff)
        return [line for call in changing for line in (f"@@ call {call.position} @@", *call.diff.split("\n"))]

    def can_be_outdated(self) -> bool:
        return any(call.diff for call in self.group.calls)

    def hides_content(self, listing: Lists) -> bool:
        return True

    def risks(self) -> list[Risk]:
        calls = self.group.calls
        risks = [*self._advised_risks(), *self._risks_of_steps()]
        for call in calls:
            if call.is_pivot and call.position < len(calls) and not is_undo(calls):
                text = f"Call {call.position} {_undo_limit(call)}. Once it has run, a failure undoes nothing."
                risks.append(Risk(RiskKind.PIVOT, text))
        risks += risks_of_kind(RiskKind.SAME_VALUES, [self.same_values])
        risks += unknown_outcome_risks(self.recent, self.positions_of_recent)
        for call in calls:
            risks += risks_in_plan(call)
        return risks

    def cautions(self) -> dict[str, list[str]]:
        """The warnings of the calls' checks share one heading."""
        risks = []
        for risk in self.risks():
            is_call_warning = risk.call is not None and risk.kind in STATUS_WARNINGS
            risks.append(replace(risk, own_heading="Warnings") if is_call_warning else risk)
        return by_heading(risks)

    def risks_beside_calls(self) -> list[Risk]:
        """Return the risks that the highlights of `summary` do not have in full."""
        previewed = {replace(risk, call=call.position) for call in self.group.calls for risk in call.risks}
        return [risk for risk in self.risks() if risk not in previewed]


def _undo_limit(call: CallView) -> str:
    return "is not undone automatically" if call.is_undone_on_request else "cannot be undone"
