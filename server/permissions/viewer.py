"""Decides which commands and reads a person may see."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from execution.core.command import Command
from execution.core.principals import PERSON
from execution.policy.people import Approver
from execution.policy.permissions import Action, Place, reads_everything, refusal
from execution.store.reads.reads import ReadRecord
from server.configuration.settings import Settings
from server.permissions.operators import rights_of


@dataclass(frozen=True, slots=True)
class Viewer:
    """A person who sees their own agents' work and what is within `limits`, or everything if that is None."""

    name: str
    limits: Approver | None = None

    @staticmethod
    def named(settings: Settings, name: str) -> Viewer:
        """Apply the operator's roles and systems."""
        rights = rights_of(settings, name)
        return Viewer(name, None if reads_everything(rights) else rights)

    @property
    def sees_all(self) -> bool:
        """Whether nothing is hidden from them."""
        return self.limits is None

    def sees(self, root: Command | None) -> bool:
        """Whether they may see the command. None stands for one that was not found."""
        return self.sees_all if root is None else self._may_read(root)

    def sees_read(self, read: ReadRecord, person: str) -> bool:
        """Whether they may see a read by that person's agent."""
        return self._may_read(Place(read.intent, read.place, person))

    def _may_read(self, target: Command | Place) -> bool:
        name = PERSON + self.name
        return self.limits is None or refusal({name: self.limits}, name, Action.READ, target) is None


ADMINISTRATOR: Final = Viewer("")
"""Whoever can open the journal, as the command line does."""
