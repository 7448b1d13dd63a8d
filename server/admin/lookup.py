"""The command or the question that an operator names."""

from __future__ import annotations

from typing import TYPE_CHECKING

from execution.store import pending
from server.exits import WHICH_COMMAND, CommandFailed

if TYPE_CHECKING:
    from execution.core.command import Saga
    from execution.proposal import CommandView
    from execution.store.pending import Question
    from server.app import Installation


async def find(at: Installation, command: str) -> CommandView:
    """The command by id or key."""
    by_id = command.startswith("cmd_")
    view = await (at.status.view(command) if by_id else at.status.by_key(at.tenant, command))
    if view is None:
        raise CommandFailed("unknown_command", f"There is no command {command} here.", WHICH_COMMAND)
    return view


async def saga_of(at: Installation, command_id: str) -> Saga:
    """The command. Raises CommandFailed when there is none."""
    saga = await at.status.saga(command_id)
    if saga is None:
        raise CommandFailed("unknown_command", f"There is no command {command_id} here.", WHICH_COMMAND)
    return saga


async def question_of(at: Installation, review_id: str) -> Question:
    """The question, open or not. Raises CommandFailed when this tenant has none of that id."""
    question = await at.store.read(lambda conn: pending.find(conn, at.tenant, review_id))
    if question is None:
        fix = "`remit review ls` lists the open ones."
        raise CommandFailed("unknown_review", f"There is no question {review_id} here.", fix)
    return question
