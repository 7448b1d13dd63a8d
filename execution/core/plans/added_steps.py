"""Steps that an operator adds after a publication, an edit or a withdrawal.

Each step is a command of its own intent, which the article's command admits after its pivot. The article's saga does
not wait for them: it ends and frees its locks, so that a slow or failing system never delays the next edit or a
withdrawal. Its root stays due until every step has ended, and `next_move` chooses what happens next.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any, Final

from execution.core.calls.tools import has_tool_error
from execution.core.command import Command, SagaState, parse_receipt, receipt_json
from execution.core.events import canonical
from execution.core.follow_up import STEPS_FINISHED
from execution.core.outcomes import Receipt
from execution.core.states import IN_DOUBT, State

ARTICLE: Final = "article"
STEPS: Final = "steps"
"""The two names that a step's arguments can read."""
COPY: Final = "$copy"
"""The key in a step's scope of the values that replace its arguments."""
SKIPPED: Final = "the agent left it out"
MAY_HAVE_RUN: Final = "the journal was restored from a backup, so it may have been sent already"
"""Recorded for a step that does not start after a restore. Its outcome is unknown."""
_SETBACKS: Final = frozenset({*IN_DOUBT, State.RETRY_PENDING, State.NEEDS_REVIEW, State.CONFLICT})


class Occasion(StrEnum):
    """What happened to the article. PUBLICATION is only its first."""

    PUBLICATION = "publication"
    EDIT = "edit"
    WITHDRAWAL = "withdrawal"


@dataclass(frozen=True, slots=True, kw_only=True)
class AddedStep:
    """One step as it was configured when the article was proposed.

    intent: its name in the catalog. arguments: templates. reads: the names in them, such as `article.url`.
    is_harmless: it is safe to repeat.
    """

    name: str
    intent: str
    place: str
    occasions: Sequence[str]
    arguments: Mapping[str, Any]
    reads: Sequence[Sequence[str]]
    is_harmless: bool

    @property
    def needs(self) -> list[str]:
        """The earlier steps whose results it uses."""
        return sorted({path[1] for path in self.reads if path[0] == STEPS})

    @property
    def article_fields(self) -> set[str]:
        """The values of the article that it uses."""
        return {path[1] for path in self.reads if path[0] == ARTICLE}


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownStep(AddedStep):
    """A step with what its approver is told.

    sends: its arguments, with a description in place of the HTML, the picture and earlier results.
    destination: the intent's settings that say where it goes.
    definition, policy_hash: the version of the intent and the hash of its settings. With others, it asks again.
    copy: a `StepCopy` as JSON, if its intent has limits. losses: a sentence for each thing that will not arrive.
    doubts: a sentence for a check that failed or could not run, and that may pass by the step's turn.
    risks: the code and the text of each risk that its checks found.
    baselines: a `Baseline` as JSON for each check that passed. Releases up to 0.11.0 stored none, which is None.
    """

    summary: str
    sends: Mapping[str, Any]
    definition: int
    policy_hash: str
    needs_own_approval: bool = False
    destination: Mapping[str, str] = field(default_factory=dict)
    copy: Mapping[str, Any] = field(default_factory=dict)
    losses: Sequence[str] = ()
    doubts: Sequence[str] = ()
    risks: Sequence[Sequence[str]] = ()
    baselines: Mapping[str, Mapping[str, Any]] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class StepsPreview:
    """What an approver signs about the steps.

    article: the values that their arguments read. `html` and `picture` are references to stored content.
    steps: in the order in which they start. left_out: why each of the others does not run, by its name.
    """

    occasion: str = ""
    article: Mapping[str, Any] = field(default_factory=dict)
    steps: Sequence[ShownStep] = ()
    left_out: Mapping[str, str] = field(default_factory=dict)

    @property
    def was_never_public(self) -> bool:
        """Whether the post is hidden both before and after the change, so that nobody expects a step."""
        return self.occasion == Occasion.WITHDRAWAL and not self.article

    @staticmethod
    def of(stored: Mapping[str, Any]) -> StepsPreview:
        """Parse what `asdict` gave."""
        return StepsPreview(**{**stored, "steps": [ShownStep(**each) for each in stored.get("steps", ())]})


@dataclass(frozen=True, slots=True, kw_only=True)
class StepProgress:
    """What the article has done about its steps. It is stored as the root's receipt, and no fence trusts it alone.

    commands: the command of each step that has started. not_started: why each of the others never will.
    reported: the steps whose failure has been put to an operator.
    """

    commands: Mapping[str, str] = field(default_factory=dict)
    not_started: Mapping[str, str] = field(default_factory=dict)
    reported: Sequence[str] = ()

    @staticmethod
    def of(root: Command) -> StepProgress:
        """Return the progress that the article's root holds."""
        if not root.receipt:
            return StepProgress()
        data: Mapping[str, Any] = parse_receipt(root.receipt).data
        return StepProgress(**data)

    def stored(self, *, is_finished: bool = False) -> str:
        """Return the text of the receipt."""
        data: dict[str, Any] = asdict(self)
        return canonical(receipt_json(Receipt(resource_id=STEPS_FINISHED if is_finished else STEPS, data=data)))

    def with_command(self, name: str, command_id: str) -> StepProgress:
        """Return the progress after that step was admitted."""
        return replace(self, commands={**self.commands, name: command_id})

    def without_step(self, name: str, reason: str) -> StepProgress:
        """Return the progress after that step was given up before it started."""
        return replace(self, not_started={**self.not_started, name: reason})


class StepState(StrEnum):
    """How a step's command is doing. A DELAYED one waits for a retry, a job or a person."""

    WORKING = "working"
    DELAYED = "delayed"
    DONE = "done"
    STOPPED = "stopped"
    FAILED_UNSEEN = "failed_unseen"
    """It failed, and no person had a part in that."""


def state_of(command: SagaState) -> StepState:
    """Classify the command of a step."""
    root = command.root
    if not root.is_terminal:
        has_setback = any(row.state in _SETBACKS or row.outage_since_ms for row in command.members)
        if has_setback or root.blockers or root.human_review_required:
            return StepState.DELAYED
        return StepState.WORKING
    if has_tool_error(command):
        return StepState.FAILED_UNSEEN
    if root.state is State.SUCCESS:
        return StepState.DONE
    if root.ending == "failed" and not command.reviews:
        return StepState.FAILED_UNSEEN
    return StepState.STOPPED


@dataclass(frozen=True, slots=True)
class Start:
    """Admit the step's command."""

    step: ShownStep


@dataclass(frozen=True, slots=True)
class LeaveOut:
    """Record that the step will not start."""

    name: str
    reason: str


@dataclass(frozen=True, slots=True)
class Report:
    """Tell an operator that the step has failed."""

    name: str


class Rest(StrEnum):
    """There is nothing to do now (PAUSE), or ever again (FINISH)."""

    PAUSE = "pause"
    FINISH = "finish"


Move = Start | LeaveOut | Report | Rest


def next_move(
    steps: Sequence[ShownStep],
    progress: StepProgress,
    states: Mapping[str, StepState],
    *,
    lapse: str | None,
    holds_unsafe: bool,
) -> Move:
    """Return the one thing that the article does next. A step starts once those before it have ended or are delayed.

    states: of the steps that have started. lapse: why no further step may start.
    holds_unsafe: the steps that are unsafe to repeat must wait.
    """
    rest = Rest.FINISH
    for step in steps:
        if step.name in progress.not_started:
            continue
        state = states.get(step.name)
        if state is StepState.WORKING:
            return Rest.PAUSE
        if state is StepState.FAILED_UNSEEN and step.name not in progress.reported:
            return Report(step.name)
        if state is StepState.DELAYED:
            rest = Rest.PAUSE
        if state is not None:
            continue

        if lapse is not None:
            return LeaveOut(step.name, lapse)
        for needed in step.needs:
            if needed in progress.not_started or states.get(needed) in (StepState.STOPPED, StepState.FAILED_UNSEEN):
                return LeaveOut(step.name, f"it needs the result of {needed}, which did not succeed")
        has_results = all(states.get(needed) is StepState.DONE for needed in step.needs)
        if has_results and (step.is_harmless or not holds_unsafe):
            return Start(step)
        rest = Rest.PAUSE
    return rest


def in_starting_order(steps: Sequence[AddedStep]) -> list[AddedStep]:
    """Put the steps that are unsafe to repeat last, together with those that use their results."""
    late: set[str] = set()
    for step in steps:
        if not step.is_harmless or late.intersection(step.needs):
            late.add(step.name)
    return sorted(steps, key=lambda step: step.name in late)


def with_needed_steps(steps: Sequence[ShownStep], step: ShownStep) -> list[ShownStep]:
    """Return the step and those whose results it uses, directly or through others."""
    names = {step.name}
    for each in reversed(steps):  # a step can need only earlier ones
        if each.name in names:
            names.update(each.needs)
    return [each for each in steps if each.name in names]
