"""The port for listing objects that carry a Remit marker. The audit uses it to find objects without a command."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from execution.core.outcomes import CannotTell


@dataclass(frozen=True, slots=True, kw_only=True)
class Marked:
    """One object. marker: as `Context.marker` names it. state: the system's own word for it, in ours (`draft`)."""

    marker: str
    resource_id: str
    state: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Listing:
    """The objects found. `whole` means that the list is complete."""

    marked: tuple[Marked, ...]
    whole: bool


@runtime_checkable
class Lists(Protocol):
    """An adapter that can list what carries our markers. Markers of other installations are among them."""

    async def marked(self, limit: int) -> Listing | CannotTell:
        """Return the marked objects among the newest `limit`."""
        ...
