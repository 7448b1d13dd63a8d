"""Keeps people who may see only some commands away from the others."""

from __future__ import annotations

import re
from dataclasses import replace
from enum import Enum, auto
from typing import Final

from execution.store._approvals import pending
from execution.store._commands import registry
from execution.store.connection import Connection
from server._approvals.approvals import RequestScreen
from server.configuration.roles import OperatorVerb
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed

_COMMAND_ID: Final = re.compile(r"cmd_\w+")


class Audience(Enum):
    """Who may use a route. People who see all commands may use every route, and by default nobody else may.

    Open a route to others only if it filters what it shows by `visit.viewer`, or shows only the command or review in
    its path. A form must still check the person's role.
    """

    SEES_ALL = auto()
    APPROVERS = auto()
    EVERYONE = auto()


async def check_route(visit: OperatorRequest, audience: Audience = Audience.SEES_ALL) -> None:
    """Raise CommandFailed unless the person may use this route, and see the command or review that it names."""
    if visit.viewer.sees_all:
        return
    is_approver = OperatorVerb.APPROVE in visit.verbs
    is_open = audience is Audience.EVERYONE or (audience is Audience.APPROVERS and is_approver)
    if not is_open or not await visit.at.store.read(lambda conn: _sees_subject(visit, conn)):
        raise CommandFailed("not_found", "This page does not exist, or is outside your roles and systems.")


async def can_see(visit: OperatorRequest, command_id: str) -> bool:
    """Whether the person may see this command."""
    return visit.viewer.sees_all or await visit.at.store.read(lambda conn: _sees_command(visit, conn, command_id))


async def without_hidden_commands(visit: OperatorRequest, shown: RequestScreen) -> RequestScreen:
    """Leave out the recent calls and the notes that name commands which the person may not see."""
    if visit.viewer.sees_all:
        return shown
    notes = []
    for note in shown.notes:
        visible = [await can_see(visit, each) for each in _COMMAND_ID.findall(note)]
        notes.append(note if all(visible) else "Another proposal, which you cannot see, may change the same object.")
    recent = [each for each in shown.recent if await can_see(visit, each.command_id)]
    return replace(shown, notes=tuple(dict.fromkeys(notes)), recent=tuple(recent))


def _sees_subject(visit: OperatorRequest, conn: Connection) -> bool:
    named = visit.request.path_params
    if "review_id" in named:
        review = pending.find_review(conn, named["review_id"]) if named["review_id"].isprintable() else None
        return review is not None and _sees_command(visit, conn, review.root_id)
    return "command_id" not in named or _sees_command(visit, conn, named["command_id"])


def _sees_command(visit: OperatorRequest, conn: Connection, command_id: str) -> bool:
    found = registry.find(conn, command_id) if _COMMAND_ID.fullmatch(command_id) else None
    return found is not None and visit.viewer.sees(registry.find(conn, found.root_id))
