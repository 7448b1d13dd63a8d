"""Compares the batches of one change and its undos with the journal. A restore removes none from this record."""

from collections import Counter
from collections.abc import Callable, Mapping

from execution.core.calls.attachments import full_receipt
from execution.core.calls.batches import has_stopped_early
from execution.core.command import SagaState, parse_receipt
from execution.core.decisions.restored_steps import STATE_NOT_RECORDED
from execution.core.states import EffectClass, State
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.stock import ROWS, BatchCommit


class BatchChecker:
    """Checks the invariants. Its counters are by command ID."""

    def __init__(self, check: Callable[[Invariant, bool, str], None]) -> None:
        self._check = check
        self._written: dict[int, tuple[int, int]] = {}
        self._rows = Counter[str]()
        self._batches = Counter[str]()
        self._attempts = Counter[str]()
        self._cancelled_at: dict[str, int] = {}
        self._held_at: dict[str, int] = {}
        self._ended: set[str] = set()

    def note_attempt(self, command_id: str) -> None:
        """Record that an attempt has passed its fence."""
        self._attempts[command_id] += 1

    def note_hold(self, command_id: str) -> None:
        """Record that a hold has been committed."""
        self._held_at[command_id] = self._batches[command_id]

    def note_resume(self, command_id: str) -> None:
        """Record that a hold is about to be lifted."""
        self._held_at.pop(command_id, None)

    def note_restore(self, sagas: Mapping[str, SagaState]) -> None:
        """Forget the stops and endings that the journal may have lost."""
        self._ended = {root_id for root_id, saga in sagas.items() if saga.root.is_terminal}
        self._cancelled_at.clear()
        self._held_at.clear()

    def check_commit(self, commit: BatchCommit) -> None:
        """Record and check a batch."""
        command_id = commit.command_id
        self._batches[command_id] += 1
        self._rows[command_id] += len(commit.changes)
        number = self._batches[command_id]
        self._check(Invariant.WRITE_AHEAD, self._attempts[command_id] >= number, f"batch {number} had no attempt")
        self._check(Invariant.GHOSTS_KNOWN, command_id not in self._ended, f"batch {number} came after the end")
        for stops in (self._cancelled_at, self._held_at):
            if (made := stops.get(command_id)) is not None:
                self._check(Invariant.STOPS_HOLD, number <= made + 1, f"batch {number} ran after a stop at {made}")
        for row, (before, after) in commit.changes.items():
            what = f"row {row} went from {before} to {after}, after the change {self._written.get(row)}"
            if commit.is_undo:
                self._check(Invariant.UNDO_KEEPS_CHANGES, self._written.get(row) == (after, before), what)
            else:
                self._check(Invariant.NO_DUPLICATE, row not in self._written and after == before + 1, what)
                self._written[row] = (before, after)

    def check_journal(self, sagas: Mapping[str, SagaState], values: Callable[[], Mapping[int, int]]) -> None:
        """Note new cancellations, and check each command that has just ended. `values` reads the table."""
        for root_id, saga in sagas.items():
            if saga.root.ending is not None:
                self._cancelled_at.setdefault(root_id, self._batches[root_id])
            if saga.root.is_terminal and root_id not in self._ended:
                self._ended.add(root_id)
                self._check_ending(saga, values())

    def _check_ending(self, saga: SagaState, values: Mapping[int, int]) -> None:
        root = saga.root
        rows = self._rows[root.command_id]
        unfinished = [row.command_type for row in saga.members if not row.is_terminal]
        self._check(Invariant.CONVERGES, not unfinished, f"the command ended before {unfinished}")
        if any(review.cause == STATE_NOT_RECORDED for review in saga.reviews):
            return  # a restore lost the preview, so there was no lookup and Remit had to believe the operator
        if root.state is not State.SUCCESS:
            self._check(Invariant.UNWOUND_IS_TRUE, not rows, f"a failure ({root.ending}) changed {rows} rows")
            return
        step = next(row for row in saga.members if row.effect_class is EffectClass.PIVOT)
        result = full_receipt(saga, parse_receipt(step.receipt or "")).data
        reported = (result.get("rows" if root.is_undo else "updated"), result.get("batches"))
        actual = (rows, self._batches[root.command_id])
        what = f"the result has the rows and batches {reported}, and the database {actual}"
        self._check(Invariant.SUCCESS_IS_TRUE, reported == actual, what)
        if has_stopped_early(root):
            return
        if root.is_undo:
            left = [row for row, (_, after) in self._written.items() if values[row] == after]
            self._check(Invariant.SUCCESS_IS_TRUE, not left, f"a whole undo left the rows {left}")
        else:
            self._check(Invariant.SUCCESS_IS_TRUE, rows == ROWS, f"a whole change reached only {rows} rows")
