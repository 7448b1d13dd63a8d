"""The interface of the command bus."""

from typing import Protocol

from execution.core.command import DueSaga


class Bus(Protocol):
    """Tells workers which sagas to look at.

    A message carries no authority and no data. It may be lost, duplicated or reordered: a worker reads the saga from
    the journal and must win its lease, and the sweep finds whatever no message announced.
    """

    def publish(self, due: DueSaga) -> None:
        """Wake any worker. This never blocks or fails."""
        ...

    def enqueue(self, due: DueSaga) -> None:
        """Wake the worker in this process, for a saga that its own sweep or timer found."""
        ...

    async def next(self) -> DueSaga:
        """Wait for the next saga that this process should look at."""
        ...
