"""Lets an agent withdraw its own proposal before it has begun, or stop its own plan between calls.

A fence and a withdrawal both change the saga, so whichever commits second is stale and decides again. Nothing is sent
once the command has an ending, and a withdrawal is refused once something was sent. A stopped plan is rolled back as
after a failed call, so the agent cannot keep a part of what was approved as a whole.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.agent_withdrawal import (
    ENDING,
    WITHDRAWN_BY_AGENT,
    is_proposed_by,
    is_withdrawn_by_agent,
    withdrawal_obstacle,
)
from execution.core.calls.undo import NOT_YET
from execution.core.command import DueSaga, SagaState
from execution.core.events import FactType
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.ports import Clock
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.errors import Stale
from execution.store.writer import Store

_TRIES: Final = 8


@dataclass(frozen=True, slots=True)
class Withdrawals:
    """Withdraws proposals. `wake` notifies a worker, which ends the command and removes what it had prepared."""

    store: Store
    clock: Clock
    wake: Callable[[DueSaga], None] | None = None

    async def withdraw(self, root_id: str, agent: str, *, dry_run: bool = False) -> bool:
        """Return True if the agent has withdrawn the command, now or before, and False if it has otherwise ended.

        Raises IntakeRefused if the command is unfinished and cannot be withdrawn.
        """
        for _ in range(_TRIES):
            saga = await self.store.read(partial(registry.load_saga, root_id=root_id))
            if is_withdrawn_by_agent(saga.root) and is_proposed_by(saga.root, agent):
                return True
            if saga.root.is_terminal:
                return False
            if obstacle := withdrawal_obstacle(saga, agent):
                raise IntakeRefused(NOT_YET, field="command_id", retryable=True, detail=obstacle)
            if dry_run:
                return True
            try:
                await self.store.commit(self._withdrawal(saga, agent))
            except Stale:
                continue
            if self.wake is not None:
                self.wake(DueSaga(root_id, saga.root.tenant))
            return True
        raise IntakeRefused(ErrorCode.BUSY, retryable=True)

    def _withdrawal(self, saga: SagaState, agent: str) -> CommitUnit:
        root_id = saga.root.command_id
        draft = UnitOfWork(saga, actor=agent, now_ms=self.clock.now_ms())
        draft.note(root_id, FactType.CANCEL_REQUESTED, {"code": WITHDRAWN_BY_AGENT, "by": agent})
        draft.set(root_id, ending=ENDING, error_code=WITHDRAWN_BY_AGENT)
        if saga.root.lease_owner is None:
            draft.set(root_id, next_check_at_ms=draft.now_ms)
        draft.add_wakeup()
        return draft.unit()
