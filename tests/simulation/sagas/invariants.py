"""Compares the mock system with a status, and with what an answer to a review has promised."""

import re
from dataclasses import dataclass

_STEP = re.compile(r"\bstep_[a-z]\w*", re.IGNORECASE)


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


def check_status(shape, system, view):
    said = view.say_to_user
    dropped = {step.lower() for part in view.nested_sagas if part.state != "SUCCESS" for step in part.steps}
    missing = {step.name for step in shape.planned} - dropped - system.standing
    claims_all = view.verified or " is completed" in said or (view.state == "SUCCESS" and view.ending == "completed")
    require("a claim of success is true", not (claims_all and missing), f"{missing}: {said}")
    if view.answers.executed == "yes":
        require("a claim of success is true", shape.pivot.name in system.standing, said)
    if view.answers.executed == "no":
        require("a denial is true", shape.pivot.name not in system.standing, said)
    if not view.done:
        return
    if view.state == "SUCCESS":
        require("what is missing is named", missing <= steps_named(said), f"{missing}: {said}")
        left = system.standing & dropped
    else:
        left = {name for name in system.standing if not shape.step_of(name).is_harmless}
        require("COMPENSATED leaves nothing", view.state != "COMPENSATED" or not left, f"{left}: {said}")
    if view.answers.executed == "unknown":
        left -= {shape.pivot.name}
    require("what stands is named", left <= steps_named(said), f"{left}: {said}")


def check_undo(shape, system, view):
    left = {name for name in system.standing if shape.step_of(name).has_compensation}
    claims_all = view.verified or (view.state == "SUCCESS" and view.ending == "completed")
    require("a finished undo leaves nothing", not (claims_all and left), f"{left}: {view.say_to_user}")


def check_promise(promise, system, view, *, kept):
    """Judge an answer once its command has ended. `kept` has the steps whose rollback a later answer gave up."""
    text, later = promise.text, system.requests[promise.since :]
    detail = f"{text} Then: {later}, {view.state}"
    if "Everything else goes on" in text or "The other steps continue" in text:
        require("an answer keeps its promise", view.state == "SUCCESS", detail)
    if "roll back these steps" in text:
        listed = steps_named(text.partition("roll back these steps")[2])
        require("an answer keeps its promise", not (listed - kept) & system.standing, detail)
        require("an answer keeps its promise", {write.removeprefix("undo_") for write in later} <= listed, detail)
    if "End the command" in text:
        require("an answer keeps its promise", view.state != "SUCCESS", detail)
    if "nothing to roll back" in text or "nothing more" in text:
        require("an answer keeps its promise", not later, detail)
    if "not send it again" in text or "sends nothing." in text:
        require("an answer keeps its promise", promise.write not in later, detail)
