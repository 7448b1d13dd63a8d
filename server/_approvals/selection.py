"""Approves several proposals as one selection."""

from __future__ import annotations

from execution.core._calls.order import WriteOrder
from execution.core.command import Command
from execution.core.states import ApprovalState
from execution.proposal import ApprovalView
from server._approvals import approvals
from server.installation import Installation


class Selection:
    """Links the calls of wrapped servers that a person approves together, so that a failure holds the rest.

    Approve the proposals in the order in which they were proposed (`execution.core._calls.order.proposal_order`).
    """

    def __init__(self, installation: Installation) -> None:
        self._installation = installation
        self._previous: str | None = None

    async def approve(
        self, shown: approvals.RequestScreen, content_hash: str, name: str, signature: str
    ) -> ApprovalView:
        """Like `approvals.approve`. A wrapped call runs only once the one before it has succeeded."""
        root = shown.saga.root
        is_ordered = self._installation.catalog.write_order(root) is not WriteOrder.PARALLEL
        after = self._previous if is_ordered else None
        decided = await approvals.approve(self._installation, shown, content_hash, name, signature, after=after)
        if decided.state == ApprovalState.APPROVED:
            self.continue_after(root)
        return decided

    def continue_after(self, root: Command) -> None:
        """Make the next wrapped call wait for this one, which has been approved."""
        if self._installation.catalog.write_order(root) is not WriteOrder.PARALLEL:
            self._previous = root.command_id
