"""Finds what an article's commands and runs have done about some steps, and ends those steps for a new run."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from execution.articles.added_steps.outdated.article_state import predates_restore
from execution.core.attempt_evidence import is_refusal_unconfirmed
from execution.core.calls.tools import has_tool_error
from execution.core.command import Command, SagaState
from execution.core.events import FactType
from execution.core.follow_up import frozen_step_names, has_reached_steps, has_steps_to_run
from execution.core.plans.added_steps import Occasion, StepProgress
from execution.core.plans.step_notices import may_have_run_before_restore
from execution.core.plans.step_runs import REPLACED, article_workflow, runs_workflow
from execution.core.states import AttemptSettlement, Phase, State
from execution.core.unit_of_work import UnitOfWork
from execution.store.commands import registry
from execution.store.commands.added_steps import load_listed_steps
from execution.store.commands.units import apply_unit
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierStep:
    """A step of the command `owner`. `commands` are its own and their repeats.

    is_unrecorded: an archive or a restore has taken what the journal may have known of it.
    """

    name: str
    owner: SagaState
    commands: Sequence[SagaState]
    is_unrecorded: bool

    @property
    def was_sent(self) -> bool:
        """Whether its system has accepted it."""
        return any(each.root.state is State.SUCCESS and not has_tool_error(each) for each in self.commands)

    @property
    def may_have_been_sent(self) -> bool:
        """Whether any of its requests is not proven to have failed."""
        if self.is_unrecorded or any(map(may_have_run_before_restore, self.commands)):
            return True
        settlements = {attempt.settlement for each in self.commands for attempt in each.attempts}
        return bool(settlements - {AttemptSettlement.UNSENT, AttemptSettlement.REFUSED})


def load_earlier_steps(conn: Connection, root: Command, names: Collection[str], incarnation: str) -> list[EarlierStep]:
    """Return the steps with these names that followed any publication, edit or run of the root's article."""
    versions = registry.workflow_roots(conn, root.tenant, article_workflow(root))
    runs = registry.workflow_roots(conn, root.tenant, runs_workflow(root))
    found = []
    for other in (*versions, *runs):
        shared = [name for name in frozen_step_names(other) if name in names]
        if not shared:
            continue
        owner = registry.load_saga(conn, other.command_id)
        listed = load_listed_steps(conn, owner)
        is_withdrawal = listed is not None and listed.preview.occasion == Occasion.WITHDRAWAL
        is_restored = predates_restore(owner, incarnation)
        if (has_reached_steps(owner) or is_restored) and not is_withdrawal:
            found += [_load_step(conn, owner, name, is_restored=is_restored) for name in shared]
    return found


def _load_step(conn: Connection, owner: SagaState, name: str, *, is_restored: bool) -> EarlierStep:
    command_id = StepProgress.of(owner.root).commands.get(name)
    first = registry.find(conn, command_id) if command_id else None
    if first is None:
        return EarlierStep(name=name, owner=owner, commands=(), is_unrecorded=is_restored or bool(command_id))
    roots = registry.workflow_roots(conn, first.tenant, first.workflow_id)
    commands = [registry.load_saga(conn, each.command_id) for each in roots]
    return EarlierStep(name=name, owner=owner, commands=commands, is_unrecorded=False)


def may_still_land(command: SagaState) -> bool:
    """Whether a request of the command can yet take effect, or the command has gone too far to be cancelled."""
    if any(attempt.settlement is AttemptSettlement.OPEN for attempt in command.attempts):
        return True
    if command.root.is_terminal:
        return False
    is_unconfirmed = any(is_refusal_unconfirmed(command, row) for row in command.members)
    return is_unconfirmed or command.root.phase is Phase.POST_PIVOT


def end_earlier_steps(conn: Connection, steps: Sequence[EarlierStep], operator: str, now_ms: int) -> None:
    """Cancel their commands, and give up those that have none. Raises Stale if a worker has moved one meanwhile."""
    drafts: dict[str, UnitOfWork] = {}

    def draft_of(saga: SagaState) -> UnitOfWork:
        return drafts.setdefault(saga.root.command_id, UnitOfWork(saga, actor=operator, now_ms=now_ms))

    for step in steps:
        for command in step.commands:
            root = command.root
            if not root.is_terminal and root.ending is None:
                draft = draft_of(command)
                draft.note(root.command_id, FactType.CANCEL_REQUESTED, {"by": operator, "reason": REPLACED})
                draft.set(root.command_id, ending="cancelled")
        if has_steps_to_run(step.owner):
            _give_up_if_unstarted(draft_of(step.owner), step.name)
    for command_id, draft in drafts.items():
        draft.set(command_id, next_check_at_ms=now_ms)
        draft.add_wakeup()
        apply_unit(conn, draft.unit())


def _give_up_if_unstarted(owner: UnitOfWork, name: str) -> None:
    root_id = owner.root.command_id
    progress = StepProgress.of(owner.root)
    if name not in progress.commands and name not in progress.not_started:
        owner.set(root_id, receipt=progress.without_step(name, REPLACED).stored())
        finding = {"code": "step_not_started", "where": name, "detail": REPLACED}
        owner.note(root_id, FactType.FINDINGS, {"findings": [finding]})
