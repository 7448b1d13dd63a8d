"""Sorts commands into lanes, between which a worker shares its time and each system's permits.

A lane holds one agent's work of one kind for one system. It affects only when a command runs, and never what it may do.
"""

from enum import IntEnum
from typing import NamedTuple

from execution.core.command import SagaState
from execution.core.root_kinds import Role
from execution.core.states import AttemptSettlement, CommandKind, State


class WorkKind(IntEnum):
    """The kinds of work, most urgent first."""

    RECOVERY = 0
    """An unknown outcome, a ruling, a compensation, or anything else about a command that is ending."""
    APPROVED = 1
    """A command that has reached its approval. That includes a new preview of it, for which later writes may wait."""
    PROPOSAL = 2


class Lane(NamedTuple):
    """`system` is the one that the command's next step writes to."""

    tenant: str
    agent: str
    kind: WorkKind
    system: str
    site: str

    @property
    def place(self) -> str:
        """A name under which the throttle finds the system's limits."""
        return f"{self.system}/{self.site}"

    @property
    def share(self) -> str:
        """The lane's name in the throttle's queue for one system."""
        return f"{self.tenant} {self.agent} {self.kind.name}"


def lane_of(saga: SagaState) -> Lane:
    """Return the saga's current lane. `execution.store.commands.due_work` finds the same in SQL."""
    root = saga.root
    return Lane(root.tenant, root.principal, _kind_of(saga), _next_system(saga), root.site)


def _kind_of(saga: SagaState) -> WorkKind:
    root = saga.root
    if root.ending is not None or root.human_review_required or root.state not in (State.QUEUED, State.RUNNING):
        return WorkKind.RECOVERY
    if any(attempt.settlement is AttemptSettlement.OPEN for attempt in saga.attempts):
        return WorkKind.RECOVERY
    # A plan's call and an article's added step are approved before they exist.
    if saga.approvals or root.role is not Role.STANDALONE:
        return WorkKind.APPROVED
    return WorkKind.PROPOSAL


def _next_system(saga: SagaState) -> str:
    for row in saga.members:
        if row.kind is not CommandKind.GATE and not row.is_terminal:
            return row.target_system
    return saga.root.target_system
