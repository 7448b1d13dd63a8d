"""What an intent supplies to be simulated: fake systems, proposals and a check of those systems' data."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar

from pydantic import BaseModel

from execution.core.command import SagaState
from execution.intents.model import Intent


@dataclass(frozen=True, slots=True)
class FinishedProposal:
    """A finished proposal. `state` is SUCCESS, FAILED or COMPENSATED."""

    arguments: Mapping[str, Any]
    state: str
    saga: SagaState


class IntentWorld(ABC):
    """The external systems of one schedule. They use no sockets or threads, and no randomness but `rng`.

    The operator retries compensations and steps after the pivot, so a fake must accept those eventually.
    """

    name: ClassVar[str]
    intent: Intent
    settings: BaseModel | None = None
    proposals: Sequence[Mapping[str, Any]]

    @abstractmethod
    def __init__(self, rng: Random) -> None:
        """Set `intent`, `proposals` and, if the intent has any, `settings`."""

    def has_effect(self, arguments: Mapping[str, Any], step: str) -> bool | None:
        """Return what an operator finds for a step. None means that every accepted request has taken effect."""
        return None

    @abstractmethod
    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Describe each way in which the fake systems' data contradicts the endings."""
