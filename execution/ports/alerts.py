"""The port for alerting operators.

An alert is not a business effect and is not journaled. If one is lost, `remit review ls` and `remit audit` still show
its cause.
"""

from dataclasses import dataclass
from typing import Protocol


@dataclass(frozen=True, slots=True, kw_only=True)
class Alert:
    """kind: a stable lower-case name (`audit.findings`). summary: one line. lines: details, in Remit's own words."""

    kind: str
    summary: str
    lines: tuple[str, ...] = ()
    pages: tuple[tuple[str, ...], ...] = ()
    """Console pages to link to: each is a label without agent text, followed by the segments of the path."""
    changes: tuple[str, ...] = ()
    """The titles of waiting commands. They contain agents' text, so they are not logged."""
    at_ms: int | None = None
    """When it was raised. The sender fills this in, so that a retry has the same time."""


class Notifier(Protocol):
    """Delivers alerts. A failed delivery is logged, not raised."""

    async def alert(self, alert: Alert) -> None: ...
