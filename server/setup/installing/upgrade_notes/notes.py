"""Reads `notes.toml`, and selects its notes by release and by system."""

import tomllib
from collections.abc import Mapping, Set
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Any, Final

FILE: Final = Path(__file__).with_name("notes.toml")
FOR_EVERY_HOME: Final = ("secrets", "access")
"""Sections that are never narrowed by system, because a secret or a right outlasts the system that exposed it."""


class System(StrEnum):
    """The kinds of system that a note can be limited to."""

    WORDPRESS = "wordpress"
    DATABASE = "database"
    KUBERNETES = "kubernetes"
    WRAPPED = "wrapped"
    CUSTOM = "custom"


@dataclass(frozen=True, slots=True, kw_only=True)
class Note:
    """`up_to` is the newest release that it concerns, or None for all. Without `systems`, it concerns every home.

    `setting` is the key that it recommends, if any.
    """

    subject: str
    text: str
    up_to: str | None = None
    systems: tuple[System, ...] = ()
    see: tuple[str, ...] = ()
    setting: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """The notes for one stage of an upgrade."""

    name: str
    title: str
    notes: tuple[Note, ...]
    introduction: str = ""


@dataclass(frozen=True, slots=True)
class UpgradeNotes:
    """`releases` has the schema of each release's journal, oldest first."""

    releases: Mapping[str, str]
    sections: tuple[Section, ...]

    @property
    def first_release(self) -> str:
        return next(iter(self.releases))

    def releases_with(self, schema: str) -> list[str]:
        """Return the releases that can have written a journal, oldest first.

        The schema of a development version counts as that of the release before it.
        """
        earlier = [each for each in self.releases.values() if each <= schema]
        released = max(earlier, default=self.releases[self.first_release])
        return [release for release, each in self.releases.items() if each == released]

    def select(self, release: str, systems: Set[System], present_settings: Set[str] = frozenset()) -> list[Section]:
        """Return the sections with the notes for an upgrade from that release, of a home with those systems."""
        order = list(self.releases)
        left_behind = order[order.index(release) : -1]
        if not left_behind:
            return []
        selected = []
        for section in self.sections:
            notes = []
            for note in section.notes:
                if note.setting in present_settings:
                    continue
                concerns_release = note.up_to is None or note.up_to in left_behind
                concerns_home = not note.systems or not systems.isdisjoint(note.systems)
                if concerns_release and (concerns_home or section.name in FOR_EVERY_HOME):
                    notes.append(note)
            if notes:
                selected.append(replace(section, notes=tuple(notes)))
        return selected


@cache
def load_notes() -> UpgradeNotes:
    """Return the notes that ship with this release."""
    document = tomllib.loads(FILE.read_text(encoding="utf-8"))
    releases = document.pop("releases")
    sections = []
    for name, table in document.items():
        notes = tuple(_parse_note(each) for each in table["notes"])
        introduction = _one_line(table.get("introduction", ""))
        sections.append(Section(name=name, title=table["title"], introduction=introduction, notes=notes))
    return UpgradeNotes(releases, tuple(sections))


def _parse_note(table: Mapping[str, Any]) -> Note:
    note = Note(**table)  # fails at a misspelled key
    systems = tuple(System(each) for each in note.systems)
    return replace(note, text=_one_line(note.text), systems=systems, see=tuple(note.see))


def _one_line(text: str) -> str:
    return " ".join(text.split())
