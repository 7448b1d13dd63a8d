"""Chooses the notes that `remit upgrade` prints, and formats them as text and as JSON."""

import asyncio
import os
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from rich.text import Text

from _remit.error_codes import ErrorCode
from execution.store.opening import REVISIONS
from server.cli.output import text_line
from server.configuration.loader import (
    HOME_VARIABLE,
    Config,
    ConfigError,
    environment_variable,
    existing_home,
    load_config,
)
from server.exits import CommandFailed, ExitCode
from server.setup.installing.upgrade_notes.notes import Section, System, load_notes
from server.setup.installing.upgrade_notes.settings import present_settings
from server.setup.installing.upgrade_notes.systems import EVERY_SYSTEM, systems_of


@dataclass(frozen=True, slots=True, kw_only=True)
class NotesReport:
    """The notes for an upgrade from `release`. `remarks` say how they were chosen."""

    release: str | None = None
    sections: Sequence[Section] = ()
    remarks: Sequence[str] = ()

    def document(self) -> dict[str, Any]:
        """Return the fields that the notes add to the command's JSON."""
        notes = []
        for section in self.sections:
            notes += [{"section": section.name, **asdict(note)} for note in section.notes]
        return {"from": self.release, "notes": notes}

    def lines(self) -> Iterator[Text]:
        """Yield the text, with each note on one line."""
        if self.remarks:
            yield text_line(" ".join(self.remarks))
        for section in self.sections:
            yield text_line(f"\n{section.title}", "bold")
            if section.introduction:
                yield text_line(section.introduction)
            for note in section.notes:
                releases = f" (up to {note.up_to})" if note.up_to else ""
                pages = f" See {' and '.join(note.see)}." if note.see else ""
                yield text_line(f"- {note.subject}{releases}: {note.text}{pages}")


def check_release(release: str | None) -> None:
    """Raise CommandFailed if `--from` names no release."""
    known = load_notes().releases
    if release is not None and release not in known:
        fix = f"Give --from one of {', '.join(known)}."
        raise CommandFailed(ErrorCode.USAGE, f'There is no release "{release}".', fix, ExitCode.USAGE)


def has_no_home(option: Path | None) -> bool:
    """Whether no home was named and none was found. A named home that is missing must still fail a check."""
    if option or environment_variable(HOME_VARIABLE):
        return False
    return not os.path.lexists(existing_home(option))


def readable_config(option: Path | None) -> Config | None:
    """Return the home's configuration, if this release can load it. A note may be what explains why it cannot."""
    try:
        return load_config(option)
    except ConfigError:
        return None


def choose_notes(config: Config | None, schema: str | None, release: str | None, *, every_note: bool) -> NotesReport:
    """Select by `release` if it is given, and otherwise by the journal's schema, unless every note is wanted."""
    notes = load_notes()
    candidates: list[str] = []
    if release is None and every_note:
        release = notes.first_release
    if release is None:
        if schema is None or schema not in REVISIONS:
            return NotesReport()
        candidates = notes.releases_with(schema)
        release = candidates[0]
    systems: frozenset[System] = EVERY_SYSTEM
    settings: frozenset[str] = frozenset()
    if config is not None and not every_note:
        systems = asyncio.run(systems_of(config))
        settings = present_settings(config)
    sections = notes.select(release, systems, settings)
    if not sections and candidates:
        remark = "The journal is up to date. For the notes of an upgrade that is done, add --from RELEASE."
        return NotesReport(release=release, remarks=[remark])
    if not sections:
        return NotesReport(release=release, remarks=[f"There are no notes for an upgrade from {release}."])
    scope = "every kind of system" if systems == EVERY_SYSTEM else "the kinds of system that this home has or had"
    remarks = [f"These notes are for an upgrade from {release}, and for {scope}."]
    if len(candidates) > 1:
        remarks.append(f"If you run {' or '.join(candidates[1:])}, whose schema is the same, name it with --from.")
    return NotesReport(release=release, sections=sections, remarks=remarks)
