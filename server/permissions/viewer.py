"""Decides which commands and reads a person may see. Pages, searches, exports and alerts all ask here."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import compress
from typing import Final

from execution.core.command import Command
from execution.core.principals import PERSON
from execution.policy.people import Approver
from execution.policy.permissions import Action, Place, reads_everything, refusal
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.reads.reads import ReadRecord
from server.configuration.loader import Config
from server.configuration.phones import phone_owner
from server.configuration.removed_people import Removed, remembered
from server.permissions.operators import rights_of

COMMAND_ID: Final = re.compile(r"cmd_\w+")


@dataclass(frozen=True, slots=True)
class Viewer:
    """A person who sees their own agents' work and what is within `limits`, or everything if that is None.

    What was done under their name until `name_freed_at_ms` is the work of a person who was removed.
    """

    name: str
    limits: Approver | None = None
    name_freed_at_ms: int = 0

    @staticmethod
    def named(config: Config, name: str) -> Viewer:
        """Apply the operator's roles and systems."""
        rights = rights_of(config.settings, name)
        removed = remembered(config.home).by_name.get(name, Removed())
        return Viewer(name, None if reads_everything(rights) else rights, removed.person_at_ms)

    @staticmethod
    def of_list(config: Config, list_name: str) -> Viewer | None:
        """Return who reads a notification list, or None if it is the phone of someone without access."""
        owner = phone_owner(config, list_name)
        if owner is None:
            return ADMINISTRATOR
        person = config.settings.operator.get(owner)
        if person is None or person.is_locked_out:
            return None
        return Viewer.named(config, owner)

    @property
    def sees_all(self) -> bool:
        """Whether nothing is hidden from them."""
        return self.limits is None

    def sees(self, root: Command | None) -> bool:
        """Whether they may see the command. None stands for one that was not found."""
        return self.sees_all if root is None else self._may_read(root, root.created_at_ms)

    def sees_id(self, conn: Connection, command_id: str) -> bool:
        """Like `sees`, for the ID of a command or of one of its steps."""
        if self.sees_all:
            return True
        found = registry.find(conn, command_id) if COMMAND_ID.fullmatch(command_id) else None
        return found is not None and self.sees(registry.find(conn, found.root_id))

    def visible_among(self, conn: Connection, command_ids: Sequence[str]) -> list[str]:
        """Return those of the commands that they may see."""
        if self.sees_all:
            return list(command_ids)
        return list(compress(command_ids, read_each(conn, command_ids, self.sees_id)))

    def sees_read(self, read: ReadRecord, person: str) -> bool:
        """Whether they may see a read by that person's agent."""
        return self._may_read(Place(read.intent, read.place, person), read.created_at_ms)

    def sees_access_of(self, subject: str) -> bool:
        """Whether they learn that the subject got more access. Approvers learn who else can approve."""
        return self.limits is None or "approve" in self.limits.may or subject == self.name

    def sees_site(self, site: str) -> bool:
        """Whether they may see all articles of the site."""
        return self.sees_place("publish", site)

    def sees_place(self, intent: str, place: str) -> bool:
        """Whether they may see all commands of the intent there."""
        return self._may_read(Place(intent, place), 0)

    def _may_read(self, target: Command | Place, at_ms: int) -> bool:
        if self.limits is None:
            return True
        is_before_their_time = self.name_freed_at_ms > 0 and at_ms <= self.name_freed_at_ms
        name = _OWNER_OF_NOTHING if is_before_their_time else PERSON + self.name
        return refusal({name: self.limits}, name, Action.READ, target) is None


_OWNER_OF_NOTHING: Final = "nobody"
"""No command belongs to this name, because it lacks the prefix of a person."""
ADMINISTRATOR: Final = Viewer("")
"""Whoever can open the journal, as the command line does, and a list that they have set up for everyone."""
