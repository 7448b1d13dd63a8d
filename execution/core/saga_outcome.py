"""Defines what happened to a step and to a command.

Stored states say where the engine stands, and one state can mean several things: FAILED is also stored for a step that
never started, and SUCCESS for one that was skipped or rolled back. Statuses, reviews, History, events and the harness
therefore read `step_outcome` and `command_outcome`, and do not interpret states themselves.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from execution.core import nested
from execution.core.attempt_evidence import REBASED, is_refusal_unconfirmed, landed_receipt
from execution.core.calls.losses import GONE, is_gone_step, is_lost_step
from execution.core.calls.tools import has_tool_error
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.left_unknown import is_rollback_left_unknown, steps_left_unknown
from execution.core.next_action import WAITING
from execution.core.states import IN_DOUBT, CommandKind, CompensationState, EffectClass, State

WITH_GAPS: Final = "completed_with_gaps"
"""The stored ending of a command that has made only a part of its change."""
_NOT_NEEDED: Final = {"status": "not_needed"}


class StepOutcome(StrEnum):
    """What happened to a step.

    WAITING: it has no effect so far, and may still be sent.
    RUNNING: its request is being sent, or its system is working on it.
    UNKNOWN: its effect may or may not exist, because the step or its rollback has an unknown outcome.
    STANDING: it took effect, and was not rolled back.
    SKIPPED: its condition was false, or it had nothing to write.
    NOT_RUN: the command or its nested saga ended before the step started.
    FAILED: it was tried, and had no effect. An operator may still retry it while it is in review.
    ROLLED_BACK: it took effect, and its compensation has reversed that.
    GONE: it took effect, and a lookup has since found the effect missing.
    """

    WAITING = "waiting"
    RUNNING = "running"
    UNKNOWN = "unknown"
    STANDING = "standing"
    SKIPPED = "skipped"
    NOT_RUN = "not_run"
    FAILED = "failed"
    ROLLED_BACK = "rolled_back"
    GONE = "gone"

    @property
    def is_unconfirmed(self) -> bool:
        """Whether the effect may exist, although nothing proves that."""
        return self in (StepOutcome.RUNNING, StepOutcome.UNKNOWN)

    @property
    def is_complete(self) -> bool:
        """Whether the step is as a whole command needs it to be."""
        return self in (StepOutcome.STANDING, StepOutcome.SKIPPED)


class Extent(StrEnum):
    """How much of its change a command had made when it ended."""

    OPEN = "open"
    WHOLE = "whole"
    PARTIAL = "partial"
    WITHOUT_EFFECT = "without_effect"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandOutcome:
    """What happened to a command.

    Attributes:
        cause: Why it is not whole, as an error code or an ending. An open command has one once it was told to end.
        steps: Its steps in order, without gates and compensations.
        pivot: The outcome of its pivot. A plan has none.
    """

    extent: Extent
    cause: str | None
    steps: tuple[tuple[Command, StepOutcome], ...]
    pivot: StepOutcome | None

    def steps_that_are(self, *outcomes: StepOutcome) -> list[Command]:
        """Return the steps that have one of these outcomes."""
        return [row for row, outcome in self.steps if outcome in outcomes]

    @property
    def incomplete_steps(self) -> list[Command]:
        """The steps that a whole command would have, and that are not known to stand."""
        return [row for row, outcome in self.steps if not outcome.is_complete]


def step_outcome(saga: SagaState, row: Command) -> StepOutcome:
    """Return what happened to a step, a gate or a compensation."""
    if row.state is State.SUCCESS:
        return _outcome_of_finished_step(saga, row)
    if row.state is State.FAILED:
        if row in steps_left_unknown(saga) or is_rollback_left_unknown(saga, row):
            return StepOutcome.UNKNOWN
        return StepOutcome.NOT_RUN if was_never_tried(row) else StepOutcome.FAILED
    if row.state is State.AUTHORIZED:
        return StepOutcome.NOT_RUN if saga.root.is_terminal else StepOutcome.WAITING
    if row.state is State.RUNNING or row.is_pending:
        return StepOutcome.RUNNING
    if _may_have_taken_effect(saga, row):
        return StepOutcome.UNKNOWN
    if row.state in WAITING and not was_never_tried(row):
        return StepOutcome.FAILED
    return StepOutcome.WAITING


def command_outcome(saga: SagaState) -> CommandOutcome:
    """Return what happened to a command and to each of its steps."""
    steps = tuple((row, step_outcome(saga, row)) for row in saga.members if row.kind is CommandKind.STEP)
    pivot = next((outcome for row, outcome in steps if row.effect_class is EffectClass.PIVOT), None)
    extent = _extent(saga, steps)
    return CommandOutcome(extent=extent, cause=_cause(saga, extent, steps), steps=steps, pivot=pivot)


def is_authors_saga(saga: SagaState) -> bool:
    """Whether the saga is built on the public API, so that Remit does not know what its steps mean to each other."""
    return "arguments" in parse_params(saga.root.params or "{}").get("plan", {})


def was_never_tried(row: Command) -> bool:
    """Whether a step that has not succeeded has neither made an attempt nor met an error."""
    return row.error_code is None and not row.attempt_count


def _outcome_of_finished_step(saga: SagaState, row: Command) -> StepOutcome:
    if row.is_skipped or _had_nothing_to_write(row):
        return StepOutcome.SKIPPED
    if row.compensation_state is CompensationState.DONE:
        return StepOutcome.ROLLED_BACK
    if row.compensation_command is not None:
        rollback = step_outcome(saga, saga.member(row.compensation_command))
        if rollback is StepOutcome.STANDING:  # the step's own row is updated by the next commit
            return StepOutcome.ROLLED_BACK
        if rollback.is_unconfirmed:
            return StepOutcome.UNKNOWN
    return StepOutcome.GONE if is_gone_step(row) or is_lost_step(row) else StepOutcome.STANDING


def _had_nothing_to_write(row: Command) -> bool:
    """An example is the upload of an image that the site already has."""
    if row.attempt_count or not row.receipt:
        return False
    return parse_receipt(row.receipt).data == _NOT_NEEDED


def _may_have_taken_effect(saga: SagaState, row: Command) -> bool:
    """Whether an unfinished step has an open attempt or a receipt, was rebased, or has an unconfirmed error."""
    if row.state in IN_DOUBT or saga.open_attempts(row.command_id) or landed_receipt(saga, row) is not None:
        return True
    was_rebased = any(attempt.code == REBASED for attempt in saga.attempts_of(row.command_id))
    return was_rebased or is_refusal_unconfirmed(saga, row)


def _extent(saga: SagaState, steps: tuple[tuple[Command, StepOutcome], ...]) -> Extent:
    root = saga.root
    if not root.is_terminal:
        return Extent.OPEN
    if root.state is State.SUCCESS:
        if has_tool_error(saga):
            return Extent.UNKNOWN
        return Extent.PARTIAL if root.ending == WITH_GAPS else Extent.WHOLE
    # Before the pivot, only a harmless step is RETRYABLE, and it does not matter that it stays.
    outcomes = {outcome for row, outcome in steps if row.effect_class is not EffectClass.RETRYABLE}
    if StepOutcome.UNKNOWN in outcomes:
        return Extent.UNKNOWN
    return Extent.PARTIAL if StepOutcome.STANDING in outcomes else Extent.WITHOUT_EFFECT


def _cause(saga: SagaState, extent: Extent, steps: tuple[tuple[Command, StepOutcome], ...]) -> str | None:
    root = saga.root
    if extent is Extent.WHOLE:
        return None
    if root.state is not State.SUCCESS:
        return root.error_code or root.ending
    if extent is Extent.UNKNOWN:
        return "tool_error"
    if root.error_code:
        return root.error_code
    if nested.failed_nested_sagas(saga):
        return "nested_saga_failed"
    is_gone = any(outcome is StepOutcome.GONE for _, outcome in steps)
    return GONE if is_gone else "abandoned"
