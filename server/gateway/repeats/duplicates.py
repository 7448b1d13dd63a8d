"""Words the response to a proposal that matched an existing command, so that it cannot be taken for a new effect."""

from typing import Any, Final

from execution.core.calls.refusals import READ_AGAIN
from execution.proposal import RUNS_ONCE_ADVICE, AcceptedProposal, CommandView
from execution.views.ending import ending_of
from server.gateway.repeats.repeated_calls import Duplicate
from server.gateway.results import CommandStatus, keep_failures

RETRY_MS: Final = 300_000
"""For this long after an article or service was verified, a duplicate gets the response that its first call missed."""

_EARLIER_RESULT: Final = "That request ran, and the result shown is from that run."
_NOT_CHECKED_AGAIN: Final = "This is the earlier result, and Remit has not checked again."
_OTHER_REQUEST: Final = (
    "This command has the same key, but was not proposed with your `request_id`. Query it by its `command_id`."
)
_OTHER_ORDER: Final = (
    "The earlier request has the members of an object in another order, and this order is not sent. "
    "If the order matters, propose it with `repeat_of` once that request has ended."
)


def as_duplicate(
    answer: CommandStatus, view: CommandView, accepted: AcceptedProposal, now_ms: int, known: Duplicate | None = None
) -> CommandStatus:
    """Say that this call started nothing, and how to ask again.

    An effect may have been removed since it was verified, so only a prompt retry of a built-in intent claims `live`.
    A custom intent never does, because even Remit's next command can undo it under another key, unless `known` has a
    new reading.
    """
    if not view.done:
        opening = "This was already proposed, so nothing new was started."
    else:
        opening = f"Nothing was done now: the same request was already made at {answer.original_at}."
    changes: dict[str, Any] = {
        "say_to_user": f"{opening} {answer.say_to_user}",
        "to_repeat": _how_to_repeat(answer, view, accepted),
    }
    is_old = view.done and now_ms - (view.answers.checked_at_ms or 0) > RETRY_MS
    if view.answers.diverged:
        caveat = "The system has since been found to differ, and an operator must review that."
    else:
        caveat = "Remit has not checked whether it is still in effect."
    is_custom_effect = accepted.repeat_advice and view.answers.executed == "yes" and not view.is_partly_done
    if view.undo_ids:
        changes["verified"] = None
    elif is_custom_effect or (view.live and (is_old or view.answers.diverged)):
        changes |= {
            "say_to_user": f"{opening} That request ran. {caveat}",
            "live": False,
            "url": answer.url if is_custom_effect else None,
            "verified": None if answer.verified else answer.verified,
        }
        if any("output" in result for result in view.results.values()):
            changes["say_to_user"] = f"{opening} {_EARLIER_RESULT} {caveat}"
    elif view.done and view.live:  # "nothing was done" could be taken to deny the effect that the status confirms
        changes["say_to_user"] = f"Nothing changed now. {answer.say_to_user}"
    elif view.done and view.ending == "failed" and view.answers.executed == "no":
        changes |= _earlier_failure(answer, view, opening)
    if known is not None and known.earlier.command_id == view.command_id and not view.undone_parts:
        changes |= _after_reading(known, answer, view, opening)
    changes["say_to_user"] = keep_failures(changes["say_to_user"], answer.failures)
    if accepted.is_reordered:
        changes["say_to_user"] += f" {_OTHER_ORDER}"
    changes["warnings"] = [*(answer.warnings or ()), _OTHER_REQUEST] if accepted.is_other_request else answer.warnings
    if view.done and answer.untrusted:
        note = f"{answer.untrusted['note']} It is from the earlier call and may be out of date."
        changes["untrusted"] = {**answer.untrusted, "note": note}
    return answer.model_copy(update=changes)


def _earlier_failure(answer: CommandStatus, view: CommandView, opening: str) -> dict[str, Any]:
    """The cause may have been removed since, such as a missing category, so it must not read as a new finding."""
    changes: dict[str, Any] = {"say_to_user": f"{opening} {_NOT_CHECKED_AGAIN} {answer.say_to_user}"}
    if answer.problems:
        changes["problems"] = [f"Earlier result: {problem}" for problem in answer.problems]
    if answer.problems and answer.fix and view.next_version:
        changes["fix"] = f"{answer.fix} If the cause has been removed since, send the same values as that version."
    return changes


def _how_to_repeat(answer: CommandStatus, view: CommandView, accepted: AcceptedProposal) -> str | None:
    if view.error_code in READ_AGAIN:  # a new read makes the same call a new proposal
        return None
    # A repeat of a change that ran in part would make that part twice.
    is_partial = view.progress or view.is_partly_done or view.undone_parts or view.answers.executed == "partly"
    if accepted.repeat_advice and view.done and (view.undone_by or not is_partial):
        return accepted.repeat_advice
    if accepted.is_final and answer.to_repeat:  # the next version of an article would be refused under this ID
        return RUNS_ONCE_ADVICE
    return answer.to_repeat


def _after_reading(known: Duplicate, answer: CommandStatus, view: CommandView, opening: str) -> dict[str, Any]:
    """Unless the write still shows or this looks like a plain retry, the agent must not take it for a success."""
    earlier = known.earlier
    if known.is_shown:
        said = f"{opening} {_EARLIER_RESULT} Remit has checked that it is in effect."
        return {"say_to_user": said, "live": True}
    if known.has_loss and known.is_shown is None:  # the status says which part is gone
        return {"say_to_user": f"{opening} {answer.say_to_user}", "live": False, "next_action": "tell_user"}
    # With no other proposal in between, there is no sign that the agent wants to return to an earlier value.
    if known.is_shown is None and not earlier.has_moved_on:
        return {}
    if known.is_shown is None:
        problem = "Nothing was done now, and Remit cannot read whether the earlier call is still in effect."
        return {"next_action": "fix_input", "problems": [problem], "fix": "Follow `to_repeat`."}
    gone = f"{ending_of(view).predicate} later" if view.undone_by else "is no longer in effect"
    if known.has_loss and not view.undone_by:
        gone += ": the system has lost it, probably in a restore or a failover"
    changes = {
        "say_to_user": f"{opening} That request ran, but {gone}.",
        "live": False,
        "next_action": "fix_input",
        "problems": ["Nothing was done now, and the object no longer shows the earlier call."],
        "fix": "Follow `to_repeat`.",
    }
    again = "If the user wants it again, send the same call once more. That needs a new approval."
    return changes | {"to_repeat": again} if known.may_repeat else changes
