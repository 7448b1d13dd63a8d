"""The top of a single call's screen, from its signed list of changes."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from execution.core.calls.changes import Change, ChangeAction
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.signed_changes import UNKNOWN, is_exception
from execution.core.calls.wording import worded_sum
from execution.views.results.change_lists import count_changes
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.step_text import condition_sentences
from server.operations.approvals.summaries.list_highlights import argument_highlights


@dataclass(frozen=True, slots=True, kw_only=True)
class CallSummary:
    """`counts` is empty if the title says as much. `lines` are labelled names of the objects.

    patterns: the connector's own summary. has_unshown: the diff only counts some objects.
    all_count: how many objects are stored for searching.
    highlights: how its objects or the items of its lists differ, and their duplicates, outliers and totals.
        The conditions of its steps follow.
    """

    is_known: bool
    counts: str
    lines: Sequence[tuple[str, str]]
    target: str
    patterns: Sequence[str] = ()
    has_unshown: bool = False
    all_count: int = 0
    has_deleted_copy: bool = False
    diff: str = ""
    highlights: Sequence[str] = ()

    @property
    def exceptions(self) -> list[str]:
        """The patterns that single out a few objects which are treated unlike the rest."""
        return [text for text in self.patterns if is_exception(text)]

    @property
    def overview(self) -> list[str]:
        """The other patterns, if they should come before the values. A single object needs no introduction."""
        if len(self.lines) == 1 and not self.has_unshown:
            return []
        return [text for text in self.patterns if not is_exception(text)]


def summarize_call(shown: CustomApprovalScreen) -> CallSummary:
    """Sum up one call."""
    results = [result["data"] for result in shown.subject.get("facts", {}).values()]
    listed = shown.listed_changes()
    changes = listed.changes
    is_single = listed.is_complete and sum(change.count for change in changes) == 1
    is_plain = listed == UNKNOWN or (is_single and not listed.target)  # an agent may have written a connector's title
    return CallSummary(
        is_known=listed != UNKNOWN,
        counts="" if is_plain else worded_sum(listed.wording) or count_changes([listed]),
        lines=[row for change in changes if change.name for row in _rows(change)],
        target=listed.target,
        patterns=[text for text in listed.summary if not _is_about_bookkeeping(text, changes)],
        has_unshown=bool(listed.all_count) or any(change.count > 1 for change in changes),
        all_count=listed.all_count,
        diff="\n".join(shown.signed_diffs()),
        has_deleted_copy=any(PreviewData.of(data).packed_deleted_copy for data in results),
        highlights=[
            *(listed.highlights or (() if listed.wording else argument_highlights(shown.arguments))),
            *condition_sentences(shown.subject["steps"], shown.step_conditions),
        ],
    )


def _is_about_bookkeeping(sentence: str, changes: Sequence[Change]) -> bool:
    """Whether a connector's sentence only says what a field such as `updated_at` becomes, which the page folds."""
    field, found, _ = sentence.partition(" becomes ")
    return bool(found) and any(field in each.minor_fields for each in changes if each.action is ChangeAction.CHANGE)


def _rows(change: Change) -> Iterator[tuple[str, str]]:
    if change.action is ChangeAction.MOVE:
        yield "from", change.name
        yield "to", change.destination
    else:
        yield change.kind, change.name
