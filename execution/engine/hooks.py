"""The three protocols through which the engine runs kinds of command that it does not know.

The engine recognizes such a command by its row, and leaves the rest to a hook. `execution.plans` and
`execution.articles.added_steps` implement the protocols, and the worker passes them in its context.

The type parameters stand for `LeasedSaga` and `WorkerContext`, which cannot be imported here, because they hold
the hooks.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from execution.catalog import CatalogEntry
from execution.core.calls.readings import Readings
from execution.core.command import Approval, Command, Review, SagaState, StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, Receipt, Refused
from execution.core.root_kinds import Role
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.policy.size_limits import CallSize
from execution.ports import Ports
from execution.proposal import Proposal
from execution.store.connection import Connection
from execution.store.errors import FenceRefused

Guard = Callable[[Connection, CommitUnit], None]
"""Runs in a commit's transaction after the unit is written. If it raises, the unit is rolled back."""
RecordRequest = Callable[[UnitOfWork, Approval], None]
ApprovalCheck = Callable[[], Awaitable["tuple[str | None, Guard | None]"]]
"""Verifies an approval that no person gave for this command. Returns its ID, and a guard for the fence's commit."""


class ApprovalSource[Leased](Protocol):
    """Approves a command by the signatures on the command that it belongs to."""

    def claims(self, root: Command, /) -> bool:
        """Whether this source is responsible for the command."""

    async def approve(self, leased: Leased, request: Approval, record: RecordRequest, /) -> Next | CannotTell:
        """Approve the request, or ask a person. Return `CannotTell` if it has to be made again later."""

    async def prepare_check(self, leased: Leased, step_id: str, /) -> ApprovalCheck:
        """Make the external reads that the check needs. The engine then connects, and runs the check at the fence."""

    async def handle_refusal(self, leased: Leased, step_id: str, refused: FenceRefused, /) -> Next | Refused | None:
        """Journal a refusal by this source's guard, or return the step's outcome. Return None for other refusals."""


class Composite[Leased, Context](Protocol):
    """Runs a command that consists of other commands."""

    async def run_gate(self, leased: Leased, gate_id: str, /) -> Next:
        """Run one of its gates."""

    async def request_approval(self, leased: Leased, request: Approval, record: RecordRequest, /) -> Next:
        """Let it start if rules cover its commands. Otherwise ask a person."""

    async def preview_again(self, leased: Leased, step_id: str, /) -> Next | None:
        """Replace its outdated preview. Return None if the approval can be requested now."""

    async def measure(self, leased: Leased, subject: Mapping[str, Any], /) -> list[CallSize]:
        """Return the sizes of the commands that this subject asks for."""

    async def measure_running(self, env: Context, root_id: str, /) -> list[CallSize]:
        """Return the sizes of the commands under the approval that it runs with."""

    async def read_state(self, env: Context, saga: SagaState, /) -> Readings | CannotTell:
        """Read the objects of all its commands."""

    async def settle_after_restore(self, env: Context, saga: SagaState, /) -> UnitOfWork | None:
        """Return the change to the review that a restore has opened, if the saga is a composite with such a review."""

    async def object_to_ruling(self, leased: Leased, review: Review, /) -> str | None:
        """Return why the ruling must be refused, if the saga is a composite whose objects contradict it."""


class FollowUps[Leased, Context](Protocol):
    """Runs the commands that follow another command's pivot."""

    async def preview(
        self,
        env: Context,
        root: Command,
        intent: CatalogEntry,
        context: StepContext,
        source: Mapping[str, Any] | Proposal,
        /,
    ) -> dict[str, Any] | CannotTell:
        """Return what the approver signs about them. `source` is the subject, or the proposal of a call in a plan."""

    async def check(
        self, leased: Leased, gate: CheckGate[Ports], context: StepContext, /
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        """Run a check of a follow-up, and compare its result with what that approver was shown."""

    async def run(self, leased: Leased, /) -> Next:
        """Start those that are due."""

    async def is_signed(self, leased: Leased, /) -> bool:
        """Whether the signed approval of the command before it lists this follow-up."""

    def wake_related(self, env: Context, saga: SagaState, /) -> None:
        """Wake the commands whose follow-ups wait for this saga, which has ended or must wait."""

    async def wake_outdated(self, env: Context, root: Command, /) -> None:
        """Wake the follow-ups of the object's earlier versions, because this command has passed its pivot."""


class NoApprovalSource(Exception):
    """The command belongs to another one, and this worker has no hook that can verify their approval."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hooks[Leased, Context]:
    """The implementations that a worker uses."""

    approval_sources: Sequence[ApprovalSource[Leased]]
    composite: Composite[Leased, Context]
    follow_ups: FollowUps[Leased, Context]

    def approval_source(self, root: Command) -> ApprovalSource[Leased] | None:
        """Return None if the command stands alone, and is therefore approved by people or by a rule."""
        if root.role is Role.STANDALONE:
            return None
        for source in self.approval_sources:
            if source.claims(root):
                return source
        # Treating it as a command that stands alone would skip the checks of the command that it belongs to.
        raise NoApprovalSource(f"This worker cannot verify the approval of {root.command_id}, so it sends nothing.")
