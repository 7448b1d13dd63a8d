"""Approves several proposals as one selection."""

from execution.admin.operations import Beside
from execution.core.calls.order import WriteOrder
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import Command
from execution.core.states import ApprovalState
from execution.proposal import ApprovalView, CommandView
from server.operations.approvals import approvals
from server.operations.approvals.independence import is_independent
from server.runtime.installation import Installation


def sequence_key(call: Command | CommandView) -> tuple[str, str, str]:
    """Identify one agent's calls to one system."""
    return call.principal, call.object_kind, call.site


class Selection:
    """Links the calls of wrapped servers that a person approves together, so that a failure holds the rest.

    A call that cannot be approved holds the rest too: report it with `skip`, and ask `follows_skipped` before each one.
    One that is only out of date holds just the calls that may depend on it: see `skip_outdated`.

    Approve the proposals in the order in which they were proposed (`execution.core.calls.order.proposal_order`).
    """

    def __init__(self, installation: Installation) -> None:
        self._installation = installation
        self._previous: str | None = None
        self._interrupted: set[tuple[str, str, str]] = set()
        self._outdated: list[approvals.RequestScreen] = []

    def skip(self, call: Command | CommandView) -> None:
        """Record that a selected proposal was not approved. Only the calls of wrapped servers depend on each other."""
        intent = call.command_type if isinstance(call, Command) else call.intent
        if wrapped_tool_name(intent):
            self._interrupted.add(sequence_key(call))

    def skip_outdated(self, shown: approvals.RequestScreen) -> None:
        """Like `skip`, for a proposal whose objects have changed. Ask `needs_outdated` before each later one."""
        if wrapped_tool_name(shown.saga.root.command_type):
            self._outdated.append(shown)

    def needs_outdated(self, shown: approvals.RequestScreen) -> bool:
        """Whether it may depend on a call that was out of date."""
        key = sequence_key(shown.saga.root)
        return any(sequence_key(each.saga.root) == key and not is_independent(shown, each) for each in self._outdated)

    def follows_skipped(self, call: Command | CommandView) -> bool:
        """Whether it must be skipped too, as the deletion of a row must be once its copy was."""
        return sequence_key(call) in self._interrupted

    async def approve(
        self,
        shown: approvals.RequestScreen,
        content_hash: str,
        name: str,
        signature: str,
        beside: Beside | None = None,
    ) -> ApprovalView:
        """Like `approvals.approve`. A wrapped call runs only once the one before it has succeeded."""
        root = shown.saga.root
        is_ordered = self._installation.catalog.write_order(root) is not WriteOrder.PARALLEL
        after = self._previous if is_ordered else None
        decided = await approvals.approve(
            self._installation, shown, content_hash, name, signature, after=after, beside=beside
        )
        if decided.state == ApprovalState.APPROVED:
            self.continue_after(root)
        return decided

    def continue_after(self, root: Command) -> None:
        """Make the next wrapped call wait for this one, which has been approved."""
        if self._installation.catalog.write_order(root) is not WriteOrder.PARALLEL:
            self._previous = root.command_id
