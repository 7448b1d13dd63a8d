"""What follows a saga: manual tasks, and the steps that an operator has added.

`execution.views.follow_ups` selects the tasks that apply. `execution.core.plans.added_steps` explains the steps, and
this module has only what every command needs to tell whether it has any.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.root_kinds import STEP_LINK, Kind
from execution.core.states import EffectClass, State

ADDED_STEPS: Final = "added_steps"
"""The key of the steps in a frozen plan, in an approval's subject and in the preview of a plan's call."""
SKIP_STEPS: Final = "skip_steps"
"""The argument with which an agent leaves steps out."""
STEP_NOTICE: Final = "step_notice"
"""The key in the subject of a step's own approval that says what has happened to its article."""
STEP_RUN_INTENT: Final = "run_article_steps"
STEPS_FINISHED: Final = "steps_finished"
"""The ID in a root's receipt once all of its added steps have ended."""
STEP_FAILED: Final = "added_step_failed"
"""The cause of the review that reports a step which cannot be retried."""


class SagaEnding(StrEnum):
    """How a saga ended. DONE: completely. GAPS: an operator skipped steps after the pivot. REMAINS: it failed and
    was not fully compensated. NOTHING: it left no effect.
    """

    DONE = "done"
    GAPS = "gaps"
    REMAINS = "remains"
    NOTHING = "nothing"


@dataclass(frozen=True, slots=True, kw_only=True)
class FollowUp:
    """A manual task and its owner."""

    name: str
    owner: str
    what: str
    after: frozenset[SagaEnding]


@dataclass(frozen=True, slots=True, kw_only=True)
class StepLink:
    """Ties the command of an added step to the article's command and site."""

    command_id: str
    site: str
    name: str


def step_link_of(root: Command) -> StepLink | None:
    """Return the link of a command that is an added step, or None."""
    found = parse_params(root.params).get(STEP_LINK) if root.params else None
    return StepLink(**found) if found else None


def frozen_step_names(root: Command) -> list[str]:
    """Return the added steps that may follow the command. Its approval lists those that do."""
    frozen = parse_params(root.params).get("plan", {}).get(ADDED_STEPS) if root.params else None
    return [step["name"] for step in frozen["steps"]] if frozen else []


def has_steps_to_run(saga: SagaState) -> bool:
    """Whether the saga has reached its added steps, and they have not all ended."""
    root = saga.root
    if not frozen_step_names(root) or (root.receipt and parse_receipt(root.receipt).resource_id == STEPS_FINISHED):
        return False
    return has_reached_steps(saga)


def has_reached_steps(saga: SagaState) -> bool:
    """Whether the saga's pivot has succeeded. A step run has none, and must itself have succeeded."""
    if saga.kind is Kind.STEP_RUN:
        return saga.root.state is State.SUCCESS
    return any(row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS for row in saga.members)
