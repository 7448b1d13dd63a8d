"""Compares the database's commits with what the journal says. A restore removes nothing from this record."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from execution.core.calls.attachments import unsealed_plan
from execution.core.calls.undo import undoes
from execution.core.command import SagaState
from execution.core.plans.groups import link_of, progress_of
from execution.core.root_kinds import Kind
from execution.core.states import AttemptSettlement, State
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.shop import Cell, Commit


@dataclass(slots=True, kw_only=True)
class _Effect:
    """A write. `owner` is its plan or else its command, because a restored plan gives its calls new IDs."""

    owner: str
    commit: Commit
    is_undone: bool = False


class Checker:
    """Checks the invariants of one job, whose calls are `statements`. Each method takes the journal's sagas by ID."""

    def __init__(self, statements: Sequence[str], check: Callable[[Invariant, bool, str], None]) -> None:
        self._statements = statements
        self._check = check
        self._effects: list[_Effect] = []
        self._owners: dict[str, str] = {}
        self._ended: set[str] = set()
        self._consulted: set[str] = set()
        self._confirmed_in_backup: set[str] = set()

    def standing(self, owner: str) -> list[str]:
        """Return the statements of a command or plan that took effect and were not undone, in order."""
        return [each.commit.sql for each in self._effects if each.owner == owner and not each.is_undone]

    def owner(self, command_id: str) -> str:
        """Return the ID of a call's plan, or of a single command itself."""
        return self._owners[command_id]

    def note_decision(self, command_id: str) -> None:
        """Record that a person has approved the command or ruled on it."""
        self._consulted.add(self._owners[command_id])

    def note_restore(self, sagas: Mapping[str, SagaState]) -> None:
        """Record that the journal went back to these sagas."""
        self._ended = {root_id for root_id, saga in sagas.items() if saga.root.is_terminal}
        self._confirmed_in_backup = {root_id for root_id, saga in sagas.items() if _is_confirmed(saga)}
        self._consulted.clear()

    def check_commit(self, commit: Commit, sagas: Mapping[str, SagaState], unseen: Sequence[tuple[Cell, int]]) -> None:
        """Record and check a commit. `unseen` are the other writer's edits since the last approval."""
        if commit.is_undo:
            self._check_undo(commit, sagas)
            return
        owner, sql = self._owners[commit.command_id], commit.sql
        self._check(Invariant.APPROVED_BYTES, commit.is_faithful, f"{sql} wrote {commit.after}")
        overwritten = [edit for edit in unseen if edit in commit.before.items()]
        self._check(Invariant.NO_LOST_UPDATE, not overwritten, f"{sql} overwrote {overwritten}")
        for earlier in (each for each in self._effects if each.commit.sql == sql):
            self._check_repeat(earlier, owner, commit, sagas)
        if owner != commit.command_id:
            expected, standing = self._statements[: self._statements.index(sql)], self.standing(owner)
            self._check(Invariant.PLAN_IN_ORDER, standing == expected, f"{sql} ran after {standing}")
        self._effects.append(_Effect(owner=owner, commit=commit))

    def _check_repeat(self, earlier: _Effect, owner: str, commit: Commit, sagas: Mapping[str, SagaState]) -> None:
        """A write that was undone may run again only with a person's consent. One that stands may only be renewed."""
        if earlier.owner == owner:
            is_allowed = earlier.is_undone and owner in self._consulted
            self._check(Invariant.NO_DUPLICATE, is_allowed, f"one command ran {commit.sql} twice")
        elif earlier.commit.command_id in sagas and not earlier.is_undone and earlier.commit.after:
            is_same = commit.after.items() <= earlier.commit.after.items()
            what = f"a retry of {commit.sql} wrote {commit.after} after {earlier.commit.after}"
            self._check(Invariant.ONE_COMMAND, is_same, what)

    def _check_undo(self, commit: Commit, sagas: Mapping[str, SagaState]) -> None:
        owner = self._owners[undoes(sagas[commit.command_id].root) or ""]
        standing = [each for each in self._effects if each.owner == owner and not each.is_undone]
        effect = next((each for each in standing if each.commit.sql == commit.sql), None)
        self._check(Invariant.NO_DUPLICATE, effect is not None, f"{commit.sql} was undone although it did not stand")
        if effect is None:
            return
        effect.is_undone = True
        is_exact = (commit.before, commit.after) == (effect.commit.after, effect.commit.before)
        what = f"the undo of {effect.commit.after} changed {commit.before} to {commit.after}"
        self._check(Invariant.UNDO_KEEPS_CHANGES, is_exact, what)

    def check_journal(self, sagas: Mapping[str, SagaState]) -> None:
        """Check each command that has just ended against what stands in the database at this moment."""
        for root_id, saga in sagas.items():
            link = link_of(saga.root)
            self._owners[root_id] = link.group_id if link else root_id
        for root_id, saga in sagas.items():
            if saga.root.is_terminal and root_id not in self._ended:
                self._ended.add(root_id)
                self._check_ending(saga, sagas)

    def _check_ending(self, saga: SagaState, sagas: Mapping[str, SagaState]) -> None:
        """The one exception: if the backup had the responses to all of its writes, a later undo is not noticed."""
        root = saga.root
        standing = self.standing(self._owners[root.command_id])
        if original := undoes(root):
            stands = statement_of(sagas[original]) in self.standing(self._owners[original])
            self._check(Invariant.SUCCESS_IS_TRUE, root.state is not State.SUCCESS or not stands, "an undo did nothing")
        elif root.saga_kind is Kind.PLAN:
            calls = progress_of(saga).calls
            if root.ending == "completed" and not sagas[calls[0]].root.is_undo:
                is_true = standing == self._statements or self._confirmed_in_backup.issuperset(calls)
                self._check(Invariant.PLAN_IS_TRUE, is_true, f"the plan completed with only {standing}")
            elif root.state is not State.SUCCESS:
                self._check(
                    Invariant.PLAN_IS_TRUE, not self._changes(root.command_id), f"a failed plan left {standing}"
                )
        elif root.state is State.SUCCESS:
            sql = statement_of(saga)
            is_true = sql in standing or root.command_id in self._confirmed_in_backup
            self._check(Invariant.SUCCESS_IS_TRUE, is_true, f"{sql} succeeded without its write")
        elif not root.role.is_in_plan:
            self._check(Invariant.UNWOUND_IS_TRUE, not self._changes(root.command_id), f"a failure left {standing}")

    def _changes(self, owner: str) -> bool:
        return any(each.commit.after for each in self._effects if each.owner == owner and not each.is_undone)


def _is_confirmed(call: SagaState) -> bool:
    return any(attempt.settlement is AttemptSettlement.LANDED for attempt in call.attempts)


def statement_of(call: SagaState) -> str:
    """Return the statement of a call."""
    return str(unsealed_plan(call)["arguments"]["arguments"]["statements"][0]["sql"])
