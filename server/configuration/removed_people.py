"""Leaves out of the settings the people and passkeys whose removal the journal records.

A remit.toml can be older than the journal: it was restored from a copy, or its host was not updated. `load_config`
cannot read the journal, so `server.jobs.removal_watch` stores here what this process has last read.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from execution.text.timestamps import InvalidTimestamp, parse_instant
from server.configuration.settings import OperatorSection, PasskeySection, Settings


@dataclass(frozen=True, slots=True, kw_only=True)
class Removed:
    """What has been removed under one name.

    Attributes:
        person_at_ms: When a person of this name was last removed, or 0.
        lacks_keys: Whether an earlier release made such a removal, without recording the keys.
        keys: The public keys of the removed key files and passkeys.
        passkey_codes: The passkeys that were removed singly.
        added_codes: The passkeys that a command has added since their removal, or since that of the person.
        kept_keys: The key files that an administrator has confirmed since the person's removal.
    """

    person_at_ms: int = 0
    lacks_keys: bool = False
    keys: frozenset[str] = frozenset()
    passkey_codes: frozenset[str] = frozenset()
    added_codes: frozenset[str] = frozenset()
    kept_keys: frozenset[str] = frozenset()

    def has_passkey(self, passkey: PasskeySection) -> bool:
        """Whether this passkey was removed, by itself or with the person."""
        code = passkey.passkey().code
        if code in self.added_codes:
            return False
        if code in self.passkey_codes or passkey.public_key in self.keys:
            return True
        try:
            added_s = int(parse_instant(passkey.added).timestamp())
        except InvalidTimestamp:
            return self.lacks_keys
        if self.lacks_keys:
            return added_s <= self.person_at_ms // 1000
        return added_s < self.person_at_ms // 1000

    def has_key(self, key: str) -> bool:
        """Whether this key file was removed, or may have been."""
        return self.doubts_key(key) or (key in self.keys and key not in self.kept_keys)

    def doubts_key(self, key: str) -> bool:
        """Whether only an administrator can tell the removed person's key file from a new one, since it has no date."""
        return bool(key) and self.lacks_keys and key not in self.keys | self.kept_keys


@dataclass(frozen=True, slots=True)
class RemovedPeople:
    """The removals by name, as of that many changes of access in the journal."""

    by_name: Mapping[str, Removed] = field(default_factory=dict)
    change_count: int = 0
    is_restore_unconfirmed: bool = False


_NOBODY: Final = RemovedPeople()
_known: dict[Path, RemovedPeople] = {}


def public_keys(person: OperatorSection) -> tuple[str, ...]:
    """Return the keys that a removal of this person records."""
    keys = [person.key, *(each.public_key for each in person.passkeys)]
    return tuple(filter(None, keys))


def remember(home: Path, removed: RemovedPeople) -> None:
    """Apply these removals to the home's settings from now on."""
    _known[home] = removed


def remembered(home: Path) -> RemovedPeople:
    """Return the removals that apply to the home's settings."""
    return _known.get(home, _NOBODY)


def without_removed(settings: Settings, home: Path) -> Settings:
    """Return the settings as the removals have left them. They are the same object if the file is up to date."""
    people = dict(settings.operator)
    for name, removed in remembered(home).by_name.items():
        if name not in people:
            continue
        remaining = _remaining(people[name], removed)
        if remaining is None:
            del people[name]
        else:
            people[name] = remaining
    if people == settings.operator:
        return settings
    return settings.model_copy(update={"operator": people})


def _remaining(person: OperatorSection, removed: Removed) -> OperatorSection | None:
    passkeys = tuple(each for each in person.passkeys if not removed.has_passkey(each))
    key = "" if removed.has_key(person.key) else person.key
    if (key, passkeys) == (person.key, person.passkeys):
        return person
    # Someone who was invited again and then lost a passkey stays, so that she can get another.
    lost_one_singly = any(each.passkey().code in removed.passkey_codes for each in person.passkeys)
    if not key and not passkeys and not lost_one_singly:
        return None
    return person.model_copy(update={"key": key, "passkeys": passkeys})
