"""One line of the export."""

from dataclasses import dataclass
from enum import StrEnum


class Match(StrEnum):
    """Whether a line is known to concern what was asked for."""

    CERTAIN = "certain"
    POSSIBLE = "possible"


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """An event. `before` and `after` are finished cells, because only they keep NULL and numbers apart from text."""

    at_ms: int
    event: str
    match: Match = Match.CERTAIN
    person: str = ""
    agent: str = ""
    system: str = ""
    subject: str = ""
    field: str = ""
    before: str = ""
    after: str = ""
    outcome: str = ""
    approved_by: str = ""
    details: str = ""
    remark: str = ""
    record_id: str = ""
    request_id: str = ""


def system_name(kind: str, place: str) -> str:
    """Return the system, with its place unless that is the default one."""
    return kind if place == "default" else f"{kind}/{place}"
