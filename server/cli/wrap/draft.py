"""A server whose tools `remit wrap` has listed, from the suggested modes until its file is saved."""

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from server.cli.options import with_home
from server.cli.setup.setup import create_bare_home
from server.cli.wrap.nested_ids import add_nested_ids
from server.cli.wrap.pairs import (
    add_chosen_pairs,
    add_pairs,
    check_paired,
    condition_notes,
    mode_notes,
    preview_advice,
    preview_counts,
    unwrapped_read_notes,
)
from server.cli.wrap.profile import ProfileChoice
from server.cli.wrap.review import ask_for_modes, review_instructions
from server.cli.wrap.rules import RuledTools, changed_tools
from server.cli.wrap.undo import confirm_inverses, replace_former_watches
from server.configuration.loader import CONFIG_NAME, Config, load_config
from server.configuration.tool_modes import loosening_notes
from server.intents.wrapped.file import PREVIEWS_ONLY, SETUP_ASKED
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping import install, instruction_size, warnings
from server.setup.wrapping import switches as _switches
from server.setup.wrapping import text as _text
from server.setup.wrapping.choices import ToolChoice, matching_choices
from server.setup.wrapping.client_settings.model import Limit
from server.setup.wrapping.pairing.changes import TableChange, with_changes
from server.setup.wrapping.pairing.chosen import PairChoice
from server.setup.wrapping.pairing.gaps import Gaps, is_chosen, is_plain_read
from server.setup.wrapping.pairing.notes import abilities, ability_lines, uncertain_abilities
from server.setup.wrapping.pairing.unoffered import tables_for_pairing, with_api_details
from server.setup.wrapping.source import AdviceNote, RoutineNote, ToolSource, name_list

_PREFIXES: Final = {"read": "query", "ask": "propose"}


@dataclass(frozen=True)
class Preview:
    """The text of a server's file, and the notes for the operator."""

    text: str
    notes: Sequence[str]
    advice: Sequence[str] = ()
    """The commands that would add previews. They are shown only after the questions that may replace them."""
    conditions: Sequence[str] = ()
    """Those of the notes that say in which calls a write has a preview."""

    def ability_lines(self) -> list[str]:
        """Return what the paired tools get."""
        return list(ability_lines(tomllib.loads(self.text)["tools"]))

    def about_previews(self) -> set[str]:
        """Return what is said about the previews of single tools. Each approval page says what applies to its call."""
        return {*self.ability_lines(), *self.conditions, *self.advice}


@dataclass(kw_only=True)
class ServerDraft:
    """Nothing is written before `save`.

    before: the server's file, if it has one.
    limits: the client's restrictions, by the server's name of each tool.
    undo: patterns of the tools whose guessed inverse is confirmed.
    pair: patterns of the tools to pair even if they have approval rules.
    chosen: the pairs whose read the operator has named.
    given_modes: the tools whose mode the operator or the client has set in this run.
    asked: the tools about whose previews the operator has been asked in this run.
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
    chosen: Sequence[PairChoice] = ()
    given_modes: set[str] = field(default_factory=set)
    asked: set[str] = field(default_factory=set)
    _reviewed: Preview | None = None
    _unreviewed: tuple[object, Preview] | None = None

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
                choice.has_usual_note = False
            if limit:
                choice.suggested = ""
                self.given_modes.add(choice.name)

    def set_mode(self, choice: ToolChoice, mode: str) -> None:
        """Change a mode before any review, whose answers a new text would lose."""
        choice.mode = mode
        choice.suggested = choice.suggested and mode
        self.given_modes.add(choice.name)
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
        base = self._before_choices()
        text, about_choices = add_chosen_pairs(base.text, self.found, self.chosen)
        text = self._with_asked_marks(text)
        tables = tables_for_pairing(tomllib.loads(text))
        gaps = Gaps(tables, self._restricted_reads(tables))
        offered = gaps.unmarked_reads if gaps.writes_needing_unmarked else []
        conditions = list(condition_notes(tables))
        notes = [
            *about_choices,
            *conditions,
            *mode_notes(self.name, tables, offered),
            *unwrapped_read_notes(self.source, self.found, tables),
            *self._warnings(text, offered),
        ]
        advice = [self._with_home(each) for each in preview_advice(self.name, gaps)]
        return Preview(text, [*base.notes, *map(self._with_home, notes)], advice, conditions)

    def tables(self) -> dict[str, Any]:
        """Return the tables of the tools and of the reads that only pairs use, as they would be saved."""
        text, _ = add_chosen_pairs(self._before_choices().text, self.found, self.chosen)
        return tables_for_pairing(tomllib.loads(text))

    def changed_tools(self) -> list[str]:
        """Return the saved tools that would get a new version."""
        return changed_tools(tomllib.loads(self.before or ""), tomllib.loads(self.preview().text))

    def unasked_gaps(self) -> Gaps:
        """Return what the operator has not been asked about previews, in this run or an earlier one."""
        tables = self.tables()
        earlier = {name for name, table in tables.items() if table.get(SETUP_ASKED)}
        return Gaps(tables, earlier | self.asked | self._restricted_reads(tables))

    def choose(self, choices: Sequence[PairChoice]) -> None:
        """Add the pairs of an answer. Raises CommandFailed, and then adds none."""
        chosen = [*self.chosen, *choices]
        add_chosen_pairs(self._before_choices().text, self.found, chosen)
        self.chosen = chosen

    def _before_choices(self) -> Preview:
        """Each question needs this text, which takes seconds to build for a large server."""
        if self._reviewed:
            return self._reviewed
        inputs = ([choice.mode for choice in self.found], list(self.undo), set(self.given_modes))
        if self._unreviewed is None or self._unreviewed[0] != inputs:
            self._unreviewed = inputs, self._build(asks_about_server=False, asks_about_undo=False)
        return self._unreviewed[1]

    def _restricted_reads(self, tables: Mapping[str, Any]) -> set[str]:
        """No question may offer to lift a restriction that the operator or the client has set."""
        restricted = [name for name in self.given_modes if tables[name]["mode"] != "read"]
        return {name for name in restricted if is_plain_read(name, tables[name])}

    def _with_asked_marks(self, text: str) -> str:
        """A tool that has become a read or has a chosen pair needs no mark."""
        tables = tomllib.loads(text)["tools"]
        settled = self.asked | self._restricted_reads(tables)
        declined = [name for name in settled if tables[name]["mode"] != "read" and not is_chosen(tables[name])]
        return with_changes(text, dict.fromkeys(declined, TableChange({SETUP_ASKED: True})))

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
        install.check_text(self.name, preview.text)
        if is_new_home:
            create_bare_home(folder)
        file = install.install(folder, self.name, self.source, preview.text, self.before)
        notes = [*preview.notes, *preview.advice]
        if self.before and any(choice.tool and choice.mode == "off" for choice in self.found):
            advice = f"To turn a tool on, run `remit wrap {self.name} --ask TOOL`, or use --read."
            notes.append(with_home(advice, self.home))
        tables = tomllib.loads(preview.text)["tools"]
        tools = [self._tool_result(choice, tables[choice.name]) for choice in self.found]
        result = {"home": folder, "created_home": is_new_home, "file": file, "tools": tools, "notes": notes}
        return result | {"previews": preview_counts(tables_for_pairing(tomllib.loads(preview.text)))}

    def _tool_result(self, choice: ToolChoice, table: Mapping[str, Any]) -> dict[str, Any]:
        prefix = _PREFIXES.get(choice.mode)
        offered_as = prefix and f"{prefix}_{self.name}_{choice.name}"
        note = choice.note_for(choice.mode)
        listed = {"gets": abilities(table), "uncertain": uncertain_abilities(table)}
        return {"name": choice.name, "mode": choice.mode, "offered_as": offered_as, "note": note, **listed}

    def _build(self, *, asks_about_server: bool, asks_about_undo: bool) -> Preview:
        saved = tomllib.loads(self.before or "")
        keys, notes = review_instructions(self.name, self.source.instructions, saved, yes=not asks_about_server)
        if self.before:
            text = _text.updated_text(self.before, self.name, self.source, self.found, keys)
            text = self._without_withdrawn_reads(text, saved["tools"])
        else:
            text = _text.new_text(self.name, self.source, self.found, keys)
        text, about_ids = add_nested_ids(text, self.source, self.found, self.rules, self.given_modes)
        text, offers = self._with_profile(text, saved, yes=not asks_about_server)
        switches, about_switches = _switches.switches_to_mark(text)
        text = with_changes(text, dict.fromkeys(switches, TableChange({_switches.KEY: True})))
        text, about_pairs = self._with_pairs(text)
        to_undo = {choice.name for _, choice in matching_choices(self.found, "undo", self.undo)}
        text, about_watches = replace_former_watches(text, self.source, self.found, self.rules, to_undo)
        text, guesses = confirm_inverses(text, self.source, self.found, self.undo, ask=asks_about_undo)
        advice = [*notes, *about_ids, *offers, *about_switches, *about_pairs, *about_watches, *guesses]
        own = [self._with_home(note) if isinstance(note, AdviceNote) else note for note in self.source.notes]
        return Preview(text, [*self._limit_notes(), *own, *map(self._with_home, advice)])

    def _without_withdrawn_reads(self, text: str, saved: Mapping[str, Any]) -> str:
        """A read stops serving previews when it is given a mode, or when the server has changed it."""
        touched = [choice.name for choice in self.found if choice.tool or choice.name in self.given_modes]
        withdrawn = [name for name in touched if PREVIEWS_ONLY in saved.get(name, ())]
        return with_changes(text, dict.fromkeys(withdrawn, TableChange({}, [PREVIEWS_ONLY])))

    def _with_profile(self, text: str, saved: Mapping[str, Any], *, yes: bool) -> tuple[str, list[str]]:
        """`--yes` alone ends no rule. After a change of a mode or a tool, the profile's calls must follow it."""
        profiled, notes = self.profile.apply(text, self.rules, yes=yes)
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
        if named:
            check_paired(self.name, tomllib.loads(text)["tools"], named)
        return text, notes

    def _warnings(self, text: str, offered_reads: Sequence[str]) -> Iterator[str]:
        saved = tomllib.loads(self.before or "")
        folder = self.folder
        config = existing_config(folder)
        path = install.wrapped_server_file(config, self.name)
        kept = None if self.source.directory else (folder, config.path(path) if config else folder / path)
        file = tomllib.loads(text)
        yield from instruction_size.instruction_warnings(config, self.name, file.get("instructions", ""))
        if self.pair or self.undo or self.chosen:
            yield from self.rules.consequences(changed_tools(saved, file))
        yield from loosening_notes(saved, file)
        others = [choice for choice in self.found if choice.name not in offered_reads]
        yield from warnings.file_warnings(self.name, text, others, kept)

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
