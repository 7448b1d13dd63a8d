"""Looks up the command or review that an operator names."""

from typing import TYPE_CHECKING

from execution.store.approvals import pending
from server.exits import WHICH_COMMAND, CommandFailed

if TYPE_CHECKING:
    from execution.core.command import SagaState
    from execution.proposal import CommandView
    from execution.store.approvals.pending import ReviewItem
    from server.runtime.installation import Installation


async def find_status(at: Installation, command: str) -> CommandView:
    """Return a command's status by ID or idempotency key. Raises CommandFailed if not found."""
    by_id = command.startswith("cmd_")
    view = await (at.status.view(command) if by_id else at.status.by_key(at.tenant, command))
    if view is None and await _is_read(at, command):
        fix = f"Run `remit status {command}` to see it."
        raise CommandFailed("unknown_command", f"{command} is a read, which has no steps or events.", fix)
    if view is None:
        raise CommandFailed("unknown_command", f"Command {command} was not found.", WHICH_COMMAND)
    return view


async def _is_read(at: Installation, command_id: str) -> bool:
    from server.operations.history.read_log import find_read

    return await find_read(at, command_id) is not None


async def saga_of(at: Installation, command_id: str) -> SagaState:
    """Return a command's saga. Raises CommandFailed if not found."""
    saga = await at.status.saga(command_id)
    if saga is None:
        raise CommandFailed("unknown_command", f"Command {command_id} was not found.", WHICH_COMMAND)
    return saga


async def find_review(at: Installation, review_id: str) -> ReviewItem:
    """Return one of this tenant's reviews, open or closed. Raises CommandFailed if not found."""
    question = await at.store.read(lambda conn: pending.find(conn, at.tenant, review_id))
    if question is None:
        fix = "Run `remit review ls` to list open reviews."
        raise CommandFailed("unknown_review", f"Review {review_id} was not found.", fix)
    return question
