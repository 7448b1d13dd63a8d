"""The status of a command whose pivot took effect after it was given up."""

from dataclasses import replace
from typing import Final

from execution.core.plans.groups import PARTLY_DONE
from execution.core.states import State
from execution.proposal import CommandView
from execution.text.phrases import ForAgent

_CAUSE: Final = "Its main step took effect after it was given up, so Remit stopped the rollback and ran no later step."
_ADVICE: Final = ForAgent("Do not propose it again, because that step would run a second time.")


def with_late_pivot(view: CommandView) -> CommandView:
    """Say why the command is partly done. Until it ends, Remit only settles the compensations that it has sent."""
    view = view.with_failures(_CAUSE).with_notes(_ADVICE)
    view = replace(view, live=False, answers=replace(view.answers, direction="none"))
    if view.state != State.SUCCESS:
        return view
    return replace(view, state=PARTLY_DONE, next_action="tell_user")
