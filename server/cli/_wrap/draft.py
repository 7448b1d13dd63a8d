"""A server whose tools `remit wrap` has listed, from the suggested modes until its file is saved."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from server.authoring.workspace import usage_error
from server.cli._setup.setup import create_bare_home
from server.cli._wrap.pairs import add_pairs, check_paired, unwrapped_read_notes
from server.cli._wrap.profile import ProfileChoice
from server.cli._wrap.review import ask_for_modes, review_instructions
from server.cli._wrap.rules import RuledTools, changed_tools
from server.cli._wrap.undo import confirm_inverses
from server.cli.options import with_home
from server.configuration._tool_modes import loosening_notes
from server.configuration.loader import CONFIG_NAME, Config, load_config
from server.wrapping import _install, _instruction_size, _text, _warnings
from server.wrapping._choices import ToolChoice, matching_choices
from server.wrapping._client_settings.model import Limit
from server.wrapping._pairing.notes import abilities, ability_lines
from server.wrapping._pairing.unoffered import with_api_details
from server.wrapping._source import AdviceNote, RoutineNote, ToolSource, name_list
from server.wrapping._widening import dropped_setting_notes

_PREFIXES: Final = {"read": "query", "ask": "propose"}


@dataclass(frozen=True)
class Preview:
    """The text of a server's file, and the notes for the operator."""

    text: str
    notes: Sequence[str]

    def ability_lines(self) -> list[str]:
        """Return what the paired tools get."""
        return list(ability_lines(tomllib.loads(self.text)["tools"]))


@dataclass(kw_only=True)
class ServerDraft:
    """Nothing is written before `save`.

    before: the server's file, if it has one.
    limits: the client's restrictions, by the server's name of each tool.
    undo: patterns of the tools whose guessed inverse is confirmed.
    pair: patterns of the tools to pair even if they have approval rules.
    folder: the home. `home` is the option --home, which advice repeats.
    shown: the notes that the operator has read.
    """

    name: str
    source: ToolSource
    found: Sequence[ToolChoice]
    before: str | None
    profile: ProfileChoice
    limits: Mapping[str, Limit]
    undo: Sequence[str]
    pair: Sequence[str]
    rules: RuledTools
    folder: Path
    home: Path | None
    shown: set[str] = field(default_factory=set)
    _reviewed: Preview | None = None

    @property
    def undecided(self) -> list[ToolChoice]:
        """The new and changed tools whose mode neither an option nor the client has set."""
        return [choice for choice in self.found if choice.suggested]

    @property
    def is_reviewed(self) -> bool:
        return self._reviewed is not None

    def apply_limits(self) -> None:
        """A restriction of the client wins over a suggestion, and the operator is not asked about that tool."""
        for choice in self.found:
            if (limit := self.limits.get(choice.upstream_name)) and choice.mode != "off":
                choice.each_time |= choice.mode == "read"  # a repeated read must not return its earlier result
                choice.mode = limit.mode
                choice.note = f"as in {limit.source}"
            if limit:
                choice.suggested = ""

    def set_mode(self, choice: ToolChoice, mode: str) -> None:
        """Change a mode before any review, whose answers a new text would lose."""
        choice.mode = mode
        choice.suggested = choice.suggested and mode
        if mode != "ask":
            self.undo = [pattern for pattern in self.undo if pattern != choice.name]

    def confirm_undo(self, names: Sequence[str]) -> None:
        """Use the guessed inverses of these tools. Raises CommandFailed if there is none."""
        if self.is_reviewed:
            raise usage_error(f"You have reviewed {self.name}.", f'To change it, type "review {self.name}" again.')
        confirm_inverses(self.preview().text, self.source, self.found, names, ask=False)
        self.undo = [*self.undo, *names]

    def preview(self) -> Preview:
        """Return what would be saved without any further question."""
        return self._reviewed or self._build(asks_about_server=False, asks_about_undo=False)

    def review(self) -> None:
        """Ask about each undecided tool, the instructions, the profile and each guessed inverse."""
        took_rest = ask_for_modes(self.undecided)
        for choice in self.undecided:
            choice.suggested = choice.mode
        asks_about_server = not took_rest or self.before is not None
        self._reviewed = self._build(asks_about_server=asks_about_server, asks_about_undo=not took_rest)

    def review_server(self) -> None:
        """Ask only about the instructions and the profile."""
        self._reviewed = self._build(asks_about_server=True, asks_about_undo=False)

    def save(self) -> dict[str, Any]:
        """Write the server's files, and return the JSON result of `remit wrap`."""
        folder = self.folder
        is_new_home = not (folder / CONFIG_NAME).exists()
        preview = self.preview()
        _install.check_text(self.name, preview.text)
        if is_new_home:
            create_bare_home(folder)
        file = _install.install(folder, self.name, self.source, preview.text, self.before)
        notes = list(preview.notes)
        if self.before and any(choice.tool and choice.mode == "off" for choice in self.found):
            advice = f"To turn a tool on, run `remit wrap {self.name} --ask TOOL`, or use --read."
            notes.append(with_home(advice, self.home))
        tables = tomllib.loads(preview.text)["tools"]
        tools = [self._tool_result(choice) | {"gets": abilities(tables[choice.name])} for choice in self.found]
        return {"home": folder, "created_home": is_new_home, "file": file, "tools": tools, "notes": notes}

    def _tool_result(self, choice: ToolChoice) -> dict[str, Any]:
        prefix = _PREFIXES.get(choice.mode)
        offered_as = prefix and f"{prefix}_{self.name}_{choice.name}"
        note = choice.note_for(choice.mode)
        return {"name": choice.name, "mode": choice.mode, "offered_as": offered_as, "note": note}

    def _build(self, *, asks_about_server: bool, asks_about_undo: bool) -> Preview:
        saved = tomllib.loads(self.before or "")
        keys, notes = review_instructions(self.name, self.source.instructions, saved, yes=not asks_about_server)
        if self.before:
            text = _text.updated_text(self.before, self.name, self.source, self.found, keys)
        else:
            text = _text.new_text(self.name, self.source, self.found, keys)
        text, offers = self._with_profile(text, saved, yes=not asks_about_server)
        text, about_pairs = self._with_pairs(text)
        text, guesses = confirm_inverses(text, self.source, self.found, self.undo, ask=asks_about_undo)
        advice = [*notes, *offers, *about_pairs, *guesses, *self._warnings(saved, text)]
        own = [self._with_home(note) if isinstance(note, AdviceNote) else note for note in self.source.notes]
        return Preview(text, [*self._limit_notes(), *own, *map(self._with_home, advice)])

    def _with_profile(self, text: str, saved: Mapping[str, Any], *, yes: bool) -> tuple[str, list[str]]:
        """`--yes` alone ends no rule. After a change of a mode or a tool, the profile's calls must follow it."""
        profiled, notes = self.profile.apply(text, yes=yes)
        is_unasked = yes and self.profile.wanted is None and profiled != text
        if not is_unasked or changed_tools(saved, tomllib.loads(text)):
            return profiled, notes
        if ruled := self.rules.among(changed_tools(saved, tomllib.loads(profiled))):
            kept = f"Remit did not update the profile of {name_list(ruled)}, because {self.rules.reason}."
            return text, [f"{kept} To update it anyway, run `remit wrap {self.name}` without --yes."]
        return profiled, notes

    def _with_pairs(self, text: str) -> tuple[str, list[str]]:
        """This follows the profile, whose keys win over a guess."""
        named = {choice.name for _, choice in matching_choices(self.found, "pair", self.pair)}
        to_undo = {choice.name for _, choice in matching_choices(self.found, "undo", self.undo)}
        text, notes = add_pairs(with_api_details(text, self.source, self.found), self.rules, named | to_undo)
        tables = tomllib.loads(text)["tools"]
        if named:
            check_paired(self.name, tables, named)
        return text, [*notes, *unwrapped_read_notes(self.source, self.found, tables)]

    def _warnings(self, saved: Mapping[str, Any], text: str) -> Iterator[str]:
        folder = self.folder
        config = existing_config(folder)
        path = _install.wrapped_server_file(config, self.name)
        kept = None if self.source.directory else (folder, config.path(path) if config else folder / path)
        file = tomllib.loads(text)
        yield from _instruction_size.instruction_warnings(config, self.name, file.get("instructions", ""))
        if (self.pair or self.undo) and (ended := self.rules.among(changed_tools(saved, file))):
            yield f"This ends any approval rule for {name_list(ended)}. `remit rule ls` shows which to add again."
        yield from loosening_notes(saved, file)
        yield from dropped_setting_notes(saved, file)
        yield from _warnings.file_warnings(self.name, text, self.found, kept)

    def _limit_notes(self) -> Iterator[str]:
        for limit in dict.fromkeys(self.limits.values()):
            tools = name_list([name for name, each in self.limits.items() if each == limit])
            yield f"{'Off' if limit.mode == 'off' else 'With approval'}, as in {limit.source}: {tools}."

    def _with_home(self, note: str) -> str:
        """A note of several lines quotes the server, and a routine one names no command."""
        return note if "\n" in note or isinstance(note, RoutineNote) else with_home(note, self.home)


def existing_config(home: Path) -> Config | None:
    """Return the configuration, or None if the home has not been created yet."""
    return load_config(home) if (home / CONFIG_NAME).exists() else None
