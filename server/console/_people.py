"""The People page."""

from __future__ import annotations

from starlette.responses import Response

from server._people.directory import list_people
from server._people.self_approval import describe_policy
from server.console.rendering import OperatorRequest, render_page


async def people_page(visit: OperatorRequest) -> Response:
    """Show who can do what. Someone who sees only some commands sees only their own entry."""
    people = [each for each in await list_people(visit.at) if visit.viewer.sees_all or each.name == visit.operator]
    return render_page("people.html", visit, people=people, policy=describe_policy(visit.at.config.settings))
