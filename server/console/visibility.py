"""Keeps people who may see only some commands away from the others."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from typing import Final

from execution.store.approvals import pending
from execution.store.connection import Connection
from execution.text.phrases import Quotation, parts_of
from server.configuration.roles import OperatorVerb
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.approvals.approvals import RequestScreen
from server.permissions.viewer import COMMAND_ID, Viewer

_HIDDEN_NOTE: Final = "Another proposal, which you cannot see, may change the same object."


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
    sees = partial(sees_subject, visit.viewer, named=visit.request.path_params)
    if not is_in_audience(visit, audience) or not await visit.at.store.read(sees):
        raise CommandFailed("not_found", "This page does not exist, or is outside your roles and systems.")


def is_in_audience(visit: OperatorRequest, audience: Audience) -> bool:
    """Whether a person who does not see all commands may use a route."""
    is_approver = OperatorVerb.APPROVE in visit.verbs
    return audience is Audience.EVERYONE or (audience is Audience.APPROVERS and is_approver)


async def visible_commands(visit: OperatorRequest, command_ids: Sequence[str]) -> list[str]:
    """Return those of the commands that the person may see."""
    if visit.viewer.sees_all or not command_ids:
        return list(command_ids)
    return await visit.at.store.read(lambda conn: visit.viewer.visible_among(conn, command_ids))


async def without_hidden_commands(visit: OperatorRequest, shown: RequestScreen) -> RequestScreen:
    """Leave out the recent calls and the notes that name commands which the person may not see."""
    if visit.viewer.sees_all:
        return shown
    return await visit.at.store.read(lambda conn: each_without_hidden_commands(visit, conn, [shown])[0])


def each_without_hidden_commands(
    visit: OperatorRequest, conn: Connection, screens: Sequence[RequestScreen]
) -> list[RequestScreen]:
    """Like `without_hidden_commands` for a list, in a snapshot that is already open."""
    if visit.viewer.sees_all:
        return list(screens)
    named = {command_id for shown in screens for note in shown.notes for command_id in _commands_named(note)}
    named.update(each.command_id for shown in screens for each in shown.recent)
    visible = set(visit.viewer.visible_among(conn, sorted(named)))
    return [_naming_only(visible, shown) for shown in screens]


def _commands_named(note: str) -> list[str]:
    """Every ID counts unless it is marked as quoted, so a note that marks nothing reveals nothing."""
    own_words = " ".join(part for part in parts_of(note) if not isinstance(part, Quotation))
    return COMMAND_ID.findall(own_words)


def _naming_only(visible: set[str], shown: RequestScreen) -> RequestScreen:
    notes = [note if visible.issuperset(_commands_named(note)) else _HIDDEN_NOTE for note in shown.notes]
    recent = [each for each in shown.recent if each.command_id in visible]
    return replace(shown, notes=tuple(dict.fromkeys(notes)), recent=tuple(recent))


def sees_subject(viewer: Viewer, conn: Connection, named: Mapping[str, str]) -> bool:
    """Whether the person may see the command or review that a path's parameters name."""
    if "review_id" in named:
        review = pending.find_review(conn, named["review_id"]) if named["review_id"].isprintable() else None
        return review is not None and viewer.sees_id(conn, review.root_id)
    return "command_id" not in named or viewer.sees_id(conn, named["command_id"])
