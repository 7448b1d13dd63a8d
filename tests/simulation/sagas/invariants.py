"""Compares the mock system with every view of a command, and with what an answer to a review has promised."""

import re
from dataclasses import dataclass

_STEP = re.compile(r"\bstep_[a-z]\w*", re.IGNORECASE)
_FAILURE = re.compile(r"failed|FAILED|COMPENSATED|rolled back|cancelled|did not succeed|not be completed")
_SUCCESS = re.compile(r"^(done|SUCCESS)$|has run$")
_REMAINS = re.compile(r"not fully rolled back|without a complete rollback")


class Violation(AssertionError):
    """Its first argument names the invariant."""


def require(invariant, holds, detail=""):
    if not holds:
        raise Violation(invariant, detail)


def steps_named(text):
    return {name.lower() for name in _STEP.findall(text)}


@dataclass
class Promise:
    """An answer that was carried out. `since` counts the requests before it."""

    text: str
    write: str
    since: int


def check_writes(shape, system):
    """These hold at every moment of a command, before its undo."""
    planned = [step.name for step in shape.planned]
    for write in system.requests:
        require("a skipped step sends nothing", write.removeprefix("undo_") in planned, write)
    require("one effect", len(set(system.applied)) == len(system.applied), system.applied)
    created = [write for write in system.applied if not write.startswith("undo_")]
    require("steps run in order", created == sorted(created, key=planned.index), created)
    if shape.pivot.name in system.applied:
        later = system.applied[system.applied.index(shape.pivot.name) :]
        require("nothing is rolled back after the pivot", not any(w.startswith("undo_") for w in later), later)


def check_outcomes(shape, system, outcomes, where, *, has_ended):
    """`outcomes` has what one view says of each step, by its name."""
    planned = {step.name for step in shape.planned}
    require(f"{where} lists every step", planned <= set(outcomes), outcomes)
    for name, outcome in outcomes.items():
        stands, is_reversed = name in system.standing, name in system.cancelled
        was_rolled_back = f"undo_{name}" in system.applied
        step = shape.step_of(name)
        # An ended command may be unsure only of a write that nothing can look up.
        may_be_rolled_back = step.has_compensation and name in system.applied
        is_checkable = step.lookup and (step.has_undo_lookup or not may_be_rolled_back)
        holds = {
            "waiting": not (stands or is_reversed or has_ended),
            "running": not has_ended,
            "unknown": not (has_ended and is_checkable),
            "standing": stands,
            "skipped": name not in planned,
            "not_run": name not in system.requests and not stands,
            "failed": not (stands or is_reversed),
            "rolled_back": is_reversed,
            "gone": is_reversed and not was_rolled_back,
        }
        require(f"{where} has each step's true outcome", holds[outcome], f"{name} is {outcome}")


def step_outcomes(view):
    return {step.name.lower(): step.outcome for step in view.steps if step.kind == "STEP"}


def _missing(shape, system, view):
    """A step that the command never reached is missing, even if its condition would have been false."""
    unreached = {name for name, outcome in step_outcomes(view).items() if outcome == "not_run"}
    return ({step.name for step in shape.planned} | unreached) - system.standing


def _lasting(shape, system):
    """Return what stands, except for harmless steps, which a rollback leaves by definition."""
    return {name for name in system.standing if not shape.step_of(name).is_harmless}


def check_status(shape, system, view):
    said, outcomes = view.say_to_user, step_outcomes(view)
    check_outcomes(shape, system, outcomes, "the status", has_ended=view.done)
    missing, named = _missing(shape, system, view), steps_named(said)
    claims_all = view.verified or " is completed" in said or view.extent == "whole" or view.ending == "completed"
    require("a claim of success is true", not (claims_all and missing), f"{missing}: {said}")
    require("a whole command has no error", not (view.extent == "whole" and view.error_code), view.error_code)
    if view.answers.executed == "yes":
        require("a claim of success is true", shape.pivot.name in system.standing, said)
    if view.answers.executed == "no" or " was not completed" in said:
        require("a denial is true", shape.pivot.name not in system.standing, said)
    if not view.done:
        return

    unknown = {name for name, outcome in outcomes.items() if outcome == "unknown"}
    lasting = _lasting(shape, system)
    holds = {
        "whole": not missing,
        "partial": bool((missing or unknown) and (system.standing or system.cancelled or unknown)),
        "without_effect": not lasting,
        "unknown": bool(unknown),
    }
    require("the extent is true", holds[view.extent], f"{view.extent}: {said}")
    require("COMPENSATED leaves nothing", view.state != "COMPENSATED" or not lasting, f"{lasting}: {said}")
    if view.state in ("SUCCESS", "PARTLY_DONE"):
        require("what is missing is named", missing <= named, f"{missing}: {said}")
    if view.extent != "whole":
        # "It is not known whether the order took effect" is about the pivot.
        spoken_for = {shape.pivot.name} if said.startswith("It is not known whether") else set()
        require("what stands is named", lasting | unknown <= named | spoken_for, f"{lasting | unknown}: {said}")


def check_timeline(system, attempts, said, promises, since=0):
    """`attempts` has those that the timeline shows for each write, by its name. `since` counts earlier requests."""
    denied = {each.write for each in promises if each.text.startswith("It did not happen")}
    confirmed = {each.write for each in promises if each.text.startswith("It happened")}
    for write, shown in attempts.items():
        is_denied = shown and all(each.settlement in ("QUIET", "UNSENT", "REFUSED") for each in shown)
        is_ruled = any(each.code == "ruled_present" for each in shown)
        if is_denied and write in system.standing and any(each.code == "ruled_absent" for each in shown):
            require("a ruling is shown as it was made", write in denied, write)
        if write in confirmed:
            require("a ruling is shown as it was made", is_ruled, write)
        if is_ruled and not write.startswith("undo_"):
            require("a ruling is shown as it was made", write in system.applied, write)
        is_external = steps_named(write.removeprefix("undo_"))
        if is_external and any(each.settlement == "LANDED" for each in shown):
            require("the timeline shows only real effects", write in system.applied, write)
        sent = system.requests[since:].count(write)
        require("the timeline has every request", len(shown) >= sent, f"{write}: {len(shown)} of {sent}")
    if "accepted by the external system" in said:
        is_answered = any(each.settlement == "LANDED" for shown in attempts.values() for each in shown)
        require("only a response is an acceptance", is_answered, said)


def check_event(shape, system, view, event):
    """`event` is the data that the agent's webhook gets about the ended command."""
    outcome, is_certain = event["outcome"], "unknown" not in step_outcomes(view).values()
    require("the webhook agrees with the status", (event["extent"], event["verified"]) == (view.extent, view.verified))
    if outcome == "succeeded" or is_certain:
        require("the webhook is true", (outcome == "succeeded") == (not _missing(shape, system, view)), event)
    if outcome not in ("succeeded", "partly_done") and event["executed"] != "unknown":
        require("the webhook is true", shape.pivot.name not in system.standing, event)
    if outcome == "partly_done":
        require("the webhook is true", event["extent"] == "partial", event)


def check_history(shape, system, view, listing):
    """`listing` is what History, the approval log and the inbox have about the ended command."""
    is_whole = view.extent == "whole"
    holds = {
        "done": is_whole,
        "partly done": view.extent == "partial",
        "rolled back": not _lasting(shape, system),
    }
    has_pivot = view.state in ("SUCCESS", "PARTLY_DONE")
    require("History is true", holds.get(listing.badge, not has_pivot), listing)
    require("History is true", (listing.result == "done") == is_whole, listing)
    require("the approval log agrees with the status", listing.logged_states <= {view.state}, listing)
    if is_whole or view.error_code == "pivot_landed_late":
        require("the inbox has what went wrong", listing.needs_attention != is_whole, listing)


def check_endings(shape, system, view, endings):
    """`endings` has the few words in which each view says how the command stands."""
    has_pivot = shape.pivot.name in system.standing
    for where, said in endings.items():
        detail = f"{where}: {said} ({view.say_to_user})"
        is_doubt = "outcome unknown" in said or "may have had an effect" in said
        is_failure = bool(_FAILURE.search(said)) and not is_doubt
        is_success = bool(_SUCCESS.search(said))
        require("no view denies a pivot that stands", not (is_failure and has_pivot), detail)
        require("no view claims what is missing", not (is_success and _missing(shape, system, view)), detail)
        if view.answers.executed == "unknown" and (view.done or view.reviews):
            require("every view admits an unknown outcome", is_doubt, detail)
        if is_failure and view.ending in ("failed", "abandoned") and _lasting(shape, system):
            require("every view admits what a failure has left", _REMAINS.search(said), detail)


def check_undone(shape, system, view, badge, *, has_begun):
    """Judge the status of a command that has an undo, and its badge in History once that has ended."""
    said = view.say_to_user
    left = {name for name in system.standing if shape.step_of(name).has_compensation}
    claims_all = "was undone later" in said or badge == "undone"
    require("an undone command has left nothing", not (claims_all and left), f"{left}: {said}")
    if "only partly undone" in said or badge == "partly undone":
        require("what an undo has left is named", left <= steps_named(said), f"{left}: {said}")
    if has_begun:
        require("an undo that has begun is reported", "undone" in said, said)
    if view.extent == "partial":
        require("what ran in part is not called carried out", "was carried out" not in said, said)


def check_waiting_undo(view, badge, undo_id, earlier, earlier_badge):
    """Nothing is reversed before the approval, so the views say what they said before the undo was proposed."""
    said = view.say_to_user
    claims = [(each.live, each.extent, each.undone_by, step_outcomes(each)) for each in (view, earlier)]
    require("a waiting undo changes no claim", claims[0] == claims[1] and badge == earlier_badge, claims)
    require("a waiting undo is reported as waiting", view.waiting_undo == undo_id and "undone" not in said, said)


def check_undo(shape, system, view, original):
    """A step whose outcome the original has left unknown is not part of its undo. `check_undone` requires its name."""
    included = [name for name in system.standing if step_outcomes(original)[name] != "unknown"]
    left = {name for name in included if shape.step_of(name).has_compensation}
    claims_all = view.verified or (view.state == "SUCCESS" and view.ending == "completed")
    require("a finished undo leaves nothing", not (claims_all and left), f"{left}: {view.say_to_user}")


def check_promise(promise, system, view, *, kept, is_overruled):
    """Judge an answer once its command has ended.

    `kept` has the steps whose rollback a later answer gave up. `is_overruled` means that a stop or a late pivot came
    after the answer. That changes how the command ends, but never what may be sent.
    """
    text, later = promise.text, system.requests[promise.since :]
    detail = f"{text} Then: {later}, {view.state}"
    if ("Everything else goes on" in text or "The other steps continue" in text) and not is_overruled:
        require("an answer keeps its promise", view.state == "SUCCESS", detail)
    if "roll back these steps" in text:
        listed = steps_named(text.partition("roll back these steps")[2])
        require("an answer keeps its promise", is_overruled or not (listed - kept) & system.standing, detail)
        require("an answer keeps its promise", {write.removeprefix("undo_") for write in later} <= listed, detail)
    if "End the command" in text and not is_overruled:
        require("an answer keeps its promise", view.state != "SUCCESS", detail)
    if "nothing to roll back" in text or "nothing more" in text:
        require("an answer keeps its promise", not later, detail)
    if "not send it again" in text or "sends nothing." in text:
        require("an answer keeps its promise", promise.write not in later, detail)
