"""Carries a selection of an agent's work through links and forms."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final
from urllib.parse import quote

from capabilities.resources import AGENT_PREFIX
from execution.core.plans.selection import Selection
from server.console.history import QUERY_CHARS_MAX, browser_zone
from server.console.rendering import OperatorRequest
from server.operations.repair.agent_work import parse_selection

_KEEP: Final = "keep-"
"""A field with this prefix and a command's ID leaves that command out."""
_EPOCH: Final = datetime.fromtimestamp(0, UTC)


def agent_path(agent: str) -> str:
    """Return the path of the page of this principal."""
    return f"/agents/{quote(agent.removeprefix(AGENT_PREFIX), safe='')}"


async def read_selection(visit: OperatorRequest, agent: str, fields: Mapping[str, str]) -> Selection:
    """Parse a query string or a form. Raises CommandFailed."""
    zone = browser_zone(visit)
    since = _with_offset(fields.get("since", ""), zone)
    until = _with_offset(fields.get("until", ""), zone)
    systems = fields.get("system", "").split()
    excluded = [name.removeprefix(_KEEP) for name in fields if name.startswith(_KEEP)]
    return await parse_selection(visit.at, agent, since, until, systems, excluded)


def _with_offset(typed: str, zone: tzinfo) -> str:
    """A browser's time field has no offset, and means the person's own zone. Ages and days pass unchanged."""
    text = typed.strip()[:QUERY_CHARS_MAX]
    with suppress(ValueError):
        moment = datetime.fromisoformat(text)
        if "T" in text and moment.tzinfo is None:
            return moment.replace(tzinfo=zone).isoformat()
    return text


def selection_fields(selection: Selection) -> dict[str, str]:
    """Return what `read_selection` reads. The times are absolute, so that the period does not slide on an open page."""
    return {
        "since": (_EPOCH + timedelta(milliseconds=selection.since_ms)).isoformat(),
        "until": (_EPOCH + timedelta(milliseconds=selection.until_ms)).isoformat(),
        "system": " ".join(selection.systems),
        **{_KEEP + command_id: "on" for command_id in selection.excluded},
    }


def local_time(at_ms: int, zone: tzinfo) -> str:
    """Format the value of a time field."""
    return f"{datetime.fromtimestamp(at_ms // 1000, zone):%Y-%m-%dT%H:%M:%S}"
