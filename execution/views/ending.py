"""Decides how a command has ended, and words it. Badges, notices, lists, alerts and reports all take it from here.

A stored state cannot tell: FAILED is also stored for a write that may have landed, and SUCCESS for half a plan.
"""

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final, NamedTuple

from _remit.error_codes import ErrorCode
from execution.core.calls.tools import TOOL_ERROR
from execution.core.calls.undo import NOTHING_TO_UNDO
from execution.core.saga_outcome import Extent
from execution.core.states import ApprovalState, Blocker, RejectionReason, State
from execution.proposal import CommandView


class EndingWords(NamedTuple):
    """A way of stopping, as a badge and as the clause that says what happened. `advice` follows it in a status."""

    badge: str
    clause: str
    advice: str = ""

    @property
    def sentence(self) -> str:
        """The clause as a sentence of its own."""
        return f"{self.clause[0].upper()}{self.clause[1:]}."


ENDINGS: Final = {
    "rejected": EndingWords("rejected", "an approver rejected it"),
    "approval_expired": EndingWords(
        "expired", "nobody approved it in time", "If it is still wanted, it can be proposed again."
    ),
    "cancelled": EndingWords("cancelled", "it was cancelled"),
    "superseded": EndingWords("replaced", "a later version was proposed in its place"),
    "withdrawn": EndingWords("withdrawn", "its withdrawal was requested"),
    "withdrawn_by_agent": EndingWords("withdrawn", "the agent withdrew it"),
    "revoked": EndingWords("revoked", "its authorization was revoked"),
    "abandoned": EndingWords("", "an administrator abandoned it"),
}
"""By `Command.ending`, or the code of an agent's withdrawal. Without a badge, a page shows the command's state."""


def ending_sentences(*endings: str) -> dict[str, str]:
    """Return the sentences of these endings."""
    return {ending: ENDINGS[ending].sentence for ending in endings}


class Result(StrEnum):
    """The class of an ending, by which lists filter and group. A command that is STOPPED was stopped on purpose."""

    OPEN = "open"
    DONE = "done"
    PARTLY_DONE = "partly_done"
    UNKNOWN = "unknown"
    FAILED = "failed"
    STOPPED = "stopped"
    UNDONE = "undone"


@dataclass(frozen=True, slots=True)
class Ending:
    """What has become of a command.

    Attributes:
        predicate: Follows the command's name in a sentence.
        badge: A label of a few words. It is empty while the command's state says more.
        tone: The CSS class of the badge.
        may_stand: Some of its effect is in place, or may be.
    """

    result: Result
    predicate: str
    badge: str = ""
    tone: str = "quiet"
    may_stand: bool = True


DONE: Final = Ending(Result.DONE, "has run", "done", "good")
PARTLY_DONE: Final = Ending(Result.PARTLY_DONE, "ran in part", "partly done", "ask")
UNKNOWN: Final = Ending(Result.UNKNOWN, "may have had an effect", "outcome unknown", "doubt")
UNDONE: Final = Ending(Result.UNDONE, "was undone", "undone", may_stand=False)
PARTLY_UNDONE: Final = Ending(Result.UNDONE, "was partly undone", "partly undone")
_TOOL_ERROR: Final = Ending(
    Result.UNKNOWN, f"returned an error and {UNKNOWN.predicate}", "tool returned an error", "bad"
)
_FAILED: Final = Ending(Result.FAILED, "failed", "failed", "bad", may_stand=False)
_ROLLED_BACK: Final = replace(_FAILED, badge="rolled back", tone="quiet")
_LEFT_BEHIND: Final = Ending(Result.FAILED, "failed without a complete rollback", "not fully rolled back", "bad")
_READINESS: Final[dict[str | None, Ending]] = {
    "pending": Ending(Result.DONE, "has run, and is not ready yet", "not ready yet", "calm"),
    "stuck": Ending(Result.DONE, "has run, and is stuck", "stuck", "bad"),
    "reverted": Ending(Result.DONE, "has run, and was reverted", "reverted", "ask"),
}
_NEEDS_ATTENTION: Final = "needs attention"


def ending_of(view: CommandView) -> Ending:
    """Return how the command has ended, or how it stands while it is open."""
    if view.extent == Extent.OPEN:
        return _while_open(view)
    own = ending_before_undo(view)
    if view.undone_by:
        return PARTLY_UNDONE if view.is_partly_undone else UNDONE
    if (view.is_partly_undone or view.undone_parts) and own is not UNKNOWN:
        return replace(PARTLY_UNDONE, result=own.result)
    return own


def _while_open(view: CommandView) -> Ending:
    """An ending that is decided has its badge at once, also before a worker has ended the command."""
    if view.answers.executed == "unknown" or view.answers.unknown:
        return Ending(Result.OPEN, UNKNOWN.predicate)
    predicate = _NEEDS_ATTENTION if view.reviews else "has not finished"
    unfinished = Ending(Result.OPEN, predicate, may_stand=view.answers.executed != "no")
    if view.state != Blocker.AWAITING_APPROVAL:
        return unfinished
    if view.approval.state == ApprovalState.APPROVED:
        return replace(unfinished, badge="approved", tone="calm")
    stopped = _stopped(view)
    return replace(stopped, result=Result.OPEN, may_stand=unfinished.may_stand) if stopped else unfinished


def ending_before_undo(view: CommandView) -> Ending:
    """Return the ending of a command that is no longer open, whatever later undos have done."""
    if view.state == TOOL_ERROR:
        return _TOOL_ERROR
    has_standing_call = view.group is not None and any(call.is_in_effect for call in view.group.calls)
    if view.answers.executed == "unknown" and not has_standing_call:
        return UNKNOWN
    if view.state in (State.FAILED, State.COMPENSATED):
        return _unsuccessful(view)
    if view.is_partly_done or not view.has_succeeded:
        return PARTLY_DONE
    if view.readiness in _READINESS:
        return _READINESS[view.readiness]
    done = replace(DONE, predicate=f"{DONE.predicate}, and {_NEEDS_ATTENTION}") if view.reviews else DONE
    return replace(done, badge="") if view.own_state else done  # its added steps are still running


def _unsuccessful(view: CommandView) -> Ending:
    has_remains = view.state == State.FAILED and view.extent != Extent.WITHOUT_EFFECT
    if stopped := _stopped(view):
        return replace(stopped, may_stand=has_remains)
    if has_remains:
        return _LEFT_BEHIND
    if view.error_code == NOTHING_TO_UNDO:
        return replace(_ROLLED_BACK, predicate="had nothing to undo", badge="nothing to undo")
    if view.state == State.FAILED:
        return _FAILED
    if view.error_code == ErrorCode.BASE_CHANGED:  # only its draft was removed
        return replace(_ROLLED_BACK, badge="not applied")
    return _ROLLED_BACK


def _stopped(view: CommandView) -> Ending | None:
    words = ENDINGS.get(view.ending or "")
    if words is None or not words.badge:
        return None
    if view.error_code == RejectionReason.CHANGES_REQUESTED.code:
        return Ending(Result.STOPPED, "was sent back for changes", "changes requested")
    predicate = "has expired" if view.ending == "approval_expired" else f"was {words.badge}"
    return Ending(Result.STOPPED, predicate, words.badge)


def state_remark(view: CommandView) -> str:
    """Return the badge if the command's state, which terminals and exports print, would mislead without it."""
    ending = ending_of(view)
    is_misleading = ending in (UNKNOWN, _LEFT_BEHIND) or (ending is PARTLY_DONE and view.state == State.SUCCESS)
    return ending.badge if is_misleading or ending.badge in (UNDONE.badge, PARTLY_UNDONE.badge) else ""


def describe_run(view: CommandView) -> str:
    """Say how much of the command ran, before a clause about its undo."""
    return PARTLY_DONE.predicate if view.is_partly_done else "was carried out"
