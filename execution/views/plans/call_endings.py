"""Words what has become of each call of a plan, for its status, its page and its reviews."""

from collections.abc import Collection, Iterable
from itertools import groupby
from typing import Final, NamedTuple

from execution.proposal import GroupView
from execution.views.ending import DONE, PARTLY_UNDONE, UNDONE, UNKNOWN
from execution.views.plans.groups import CallState, UndoDetail


class CallWords(NamedTuple):
    """A call's badge with its CSS class, and what is said of one such call and of several."""

    badge: str
    tone: str
    one: str
    several: str = ""


CALL_WORDS: Final[dict[str, CallWords]] = {
    CallState.FAILED: CallWords("failed", "bad", "failed and changed nothing"),
    CallState.DONE: CallWords(DONE.badge, DONE.tone, "ran and stays", "ran and stay"),
    CallState.UNDO_FAILED: CallWords("could not be undone", "bad", "ran and could not be undone"),
    UndoDetail.UNCERTAIN: CallWords("may have been undone", UNKNOWN.tone, "ran, and may or may not have been undone"),
    CallState.UNDOING: CallWords("undoing", "calm", "is being undone", "are being undone"),
    CallState.UNDONE: CallWords(UNDONE.badge, UNDONE.tone, "was undone", "were undone"),
    UndoDetail.LATER: CallWords(UNDONE.badge, UNDONE.tone, "was undone since", "were undone since"),
    UndoDetail.IN_PART: CallWords(PARTLY_UNDONE.badge, "quiet", "was partly undone since", "were partly undone since"),
    CallState.UNCERTAIN: CallWords("may have run in part", UNKNOWN.tone, UNKNOWN.predicate),
    CallState.OUTCOME_UNKNOWN: CallWords(UNKNOWN.badge, UNKNOWN.tone, UNKNOWN.predicate),
    CallState.RUNNING: CallWords("running", "calm", "is running", "are running"),
    CallState.WAITING: CallWords("waiting", "ask", "is waiting", "are waiting"),
    CallState.PENDING: CallWords("not started", "quiet", "has not started", "have not started"),
    CallState.NOT_RUN: CallWords("not run", "quiet", "did not run"),
}
"""By `CallView.shown_state`, in the order in which a message has them."""


def describe_calls(group: GroupView, states: Collection[str] = tuple(CALL_WORDS)) -> list[str]:
    """Return a sentence for the calls in each of these states, such as `Calls 1-3 ran and stay.`"""
    sentences = []
    for state in states:
        if positions := ranges(call.position for call in group.calls if call.shown_state == state):
            words = CALL_WORDS[state]
            sentences.append(call_clause(positions, (words.one, words.several or words.one)))
    return sentences


def describe_calls_left(group: GroupView) -> list[str]:
    """Name the calls of which something may remain, although the undo of their plan has run to its end."""
    return describe_calls(group, (UndoDetail.IN_PART, CallState.UNCERTAIN))


def ranges(positions: Iterable[int]) -> str:
    """Return text such as `1-3, 5`."""
    runs = [[number for _, number in run] for _, run in groupby(enumerate(positions), lambda each: each[1] - each[0])]
    return ", ".join(str(run[0]) if len(run) == 1 else f"{run[0]}-{run[-1]}" for run in runs)


def call_clause(positions: str, wording: tuple[str, str]) -> str:
    """Make a sentence about these calls from the predicate for one and that for several."""
    return f"Call {positions} {wording[0]}." if positions.isdecimal() else f"Calls {positions} {wording[1]}."
