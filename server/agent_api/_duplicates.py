"""Words the response to a proposal that matched an existing command, so that it cannot be taken for a new effect."""

from __future__ import annotations

from typing import Any

from execution.proposal import Accepted, CommandView
from server.agent_api.results import CommandStatus


def as_duplicate(answer: CommandStatus, view: CommandView, accepted: Accepted) -> CommandStatus:
    """Say that this call started nothing, and how to ask again.

    Remit follows an article or a service across commands, so their status stays valid. The effect of a custom intent
    can be undone by a command with another key, so a duplicate of a finished command does not claim `live`.
    """
    if not view.done:
        opening = "This was already proposed, so nothing new was started."
    else:
        opening = f"Nothing was done now: the same request was already made at {answer.original_at}."
    changes: dict[str, Any] = {"say_to_user": f"{opening} {answer.say_to_user}"}
    if accepted.repeat_advice and view.done:
        changes["to_repeat"] = accepted.repeat_advice
        if view.answers.executed == "yes":
            changes |= {
                "say_to_user": f"{opening} It ran then. Remit has not checked whether it is still in effect.",
                "live": False,
                "verified": None if answer.verified else answer.verified,
            }
    return answer.model_copy(update=changes)
