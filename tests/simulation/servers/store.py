"""What a generated server truly holds. The invariants compare this with what Remit says."""

import copy
import itertools
import uuid
from random import Random

from tests.simulation.servers.habits import Habit
from tests.simulation.servers.names import invented_word

STATES = ("open", "waiting", "closed")
HEADINGS = ("Goal", "Steps")
WRITABLE = ("name", "text", "remark", "state", "amount", "date", "tags", "people", "settings", "owner")
"""The roles of the fields that an update takes. Each server has its own names for them."""


class Store:
    """`objects` maps a UUID to the object's values by their roles, in the order of the server's list.

    Words and numbers are never used twice, so a value on a page or in the store shows where it came from.
    """

    def __init__(self, rng, habits):
        self.rng = rng
        self.renumbers = Habit.RENUMBERS in habits
        self.habits = habits
        self.objects = {}
        self.versions = {}
        self.owners = {}
        self._ids = {}
        self._first_position = 0
        self._serial = itertools.count(rng.randrange(1_000, 5_000), 7)

    def start_over(self, seed, count):
        """Replace all objects, and return the UUIDs of the new ones. Their numbers are above all earlier ones."""
        self.rng = Random(seed)
        self.objects.clear()
        self._first_position = next(self._serial)
        return [self.create() for _ in range(count)]

    def create(self, *, first=False, reusing=None):
        """Return the new object's UUID. With `reusing`, it takes the place and the ID of a deleted object."""
        uid = str(uuid.UUID(int=self.rng.getrandbits(128), version=4))
        values = {role: self.new_value(role) for role in (*WRITABLE, "head", "map")}
        values |= {"state": STATES[0], "keyword": "fixed", "is_merged": False, "comments": []}
        entries = list(self.objects.items())
        position = 0 if first else len(entries)
        self._ids[uid] = next(self._serial)
        if reusing is not None:
            self._ids[uid] = reusing
        if reusing is not None and self.renumbers:
            position = reusing - self._first_position
        entries.insert(position, (uid, values))
        self.objects = dict(entries)
        self.versions[uid] = 1
        return uid

    def change(self, uid, values):
        self.objects[uid].update(copy.deepcopy(values))
        self.versions[uid] += 1

    def id_of(self, uid):
        if self.renumbers:
            return self._first_position + list(self.objects).index(uid)
        return self._ids[uid]

    def snapshot(self):
        return copy.deepcopy(self.objects)

    def word(self):
        return invented_word(self.rng)

    def new_value(self, role):
        """Return a value that no object has, except for the state."""
        serial = next(self._serial)
        match role:
            case "name" | "remark":
                return f"{self.word().capitalize()} {self.word()}"
            case "text":
                return self._new_text()
            case "state":
                return self.rng.choice(STATES[1:])
            case "amount":
                return serial
            case "date":
                return f"{2030 + serial // 336 % 60}-{serial // 28 % 12 + 1:02}-{serial % 28 + 1:02}"
            case "tags" | "people":
                return [self.new_member(role), self.new_member(role)]
            case "settings":
                return self._new_settings(serial)
            case "map":
                return {self.word(): [self.word()]}
            case "owner":
                self.owners[serial] = self.word().capitalize()
                return serial
            case "head":
                return f"{self.rng.getrandbits(160):040x}"

    def new_member(self, role):
        if role == "people" and Habit.RECORDS in self.habits:
            return {"name": self.word(), "type": self.rng.choice(["main", "backup"]), "addresses": [self.word()]}
        return self.word()

    def _new_settings(self, serial):
        settings = {self.word(): self.word(), "retry_count": serial}
        if Habit.NESTED_MAPS in self.habits:
            settings["limits"] = {self.word(): self.word(), "unit": self.word()}
        return settings

    def _new_text(self):
        sections = [f"## {heading}\n{self.word()} {self.word()}" for heading in HEADINGS]
        if Habit.SANITIZES in self.habits:
            sections.append(f"## Code\nArray<{self.word()}> && done\n<!-- {self.word()} -->")
        return "\n".join(sections)


def merged_lists(stored, sent):
    members = {}
    for member in (*stored, *sent):
        key = (member["name"], member["type"]) if isinstance(member, dict) else member
        members[key] = member
    return list(members.values())


def merged_maps(stored, sent):
    if not (isinstance(stored, dict) and isinstance(sent, dict)):
        return sent
    return stored | {name: merged_maps(stored.get(name), value) for name, value in sent.items()}
