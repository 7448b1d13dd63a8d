"""Decides which commands and reads a person may see."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from execution.core._person import person_of
from execution.core.command import Command
from execution.policy.approvers import Approver
from execution.store._reads.reads import ReadRecord
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings

_SEEING_ALL: Final = frozenset({OperatorRole.ISSUE, OperatorRole.REPAIR, OperatorRole.AUDIT})


@dataclass(frozen=True, slots=True)
class Viewer:
    """A person who sees their own agents' work and what is within `limits`, or everything if that is None."""

    name: str
    limits: Approver | None = None

    @staticmethod
    def named(settings: Settings, name: str) -> Viewer:
        """Apply the operator's roles and systems."""
        section = settings.operator[name]
        if _SEEING_ALL.intersection(section.roles):
            return Viewer(name)
        if not settings.team.is_shared and set(section.roles) != {OperatorRole.USE}:
            return Viewer(name)
        if OperatorRole.APPROVE not in section.roles:
            return Viewer(name, Approver(key=None, intents=()))
        if section.intents is None and section.sites is None:
            return Viewer(name)
        return Viewer(name, Approver(key=None, intents=section.intents, sites=section.sites))

    @property
    def sees_all(self) -> bool:
        """Whether nothing is hidden from them."""
        return self.limits is None

    def sees(self, root: Command | None) -> bool:
        """Whether they may see the command. None stands for one that was not found."""
        if self.limits is None:
            return True
        return root is not None and (person_of(root) == self.name or self.limits.covers_command(root))

    def sees_read(self, read: ReadRecord, person: str) -> bool:
        """Whether they may see a read by that person's agent."""
        return self.limits is None or person == self.name or self.limits.covers(read.intent, read.place)


ADMINISTRATOR: Final = Viewer("")
"""Whoever can open the journal, as the command line does."""
