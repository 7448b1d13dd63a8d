"""The port for listing objects that carry a Remit marker. The audit uses it to find objects without a command."""

from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from execution.core.outcomes import CannotTell


@dataclass(frozen=True, slots=True, kw_only=True)
class MarkedObject:
    """A marked object. `marker` is as in `Context.marker`; `state` is its normalized status, such as `draft`."""

    marker: str
    resource_id: str
    state: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Listing:
    """The objects found. `whole` means that the list is complete."""

    marked: tuple[MarkedObject, ...]
    whole: bool


@runtime_checkable
class ListsMarkedObjects(Protocol):
    """An adapter that can list objects with Remit markers, including those of other installations."""

    async def marked(self, limit: int) -> Listing | CannotTell:
        """Return the marked objects among the newest `limit`."""
        ...
