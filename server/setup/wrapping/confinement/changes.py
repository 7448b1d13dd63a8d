"""Adds a client's deny rules and sandbox settings, and takes out exactly those again.

Nothing here fails a command, because Remit's entry works without these settings. A file is saved whole or left alone.
"""

from __future__ import annotations

import json
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import tomlkit

from _remit.files import FileError
from capabilities.errors import KeyFileError
from server.configuration.isolation import isolated_home
from server.configuration.known_homes import existing_homes
from server.configuration.loader import CONFIG_NAME, Config, state_folder
from server.exits import CommandFailed
from server.setup.clients.edits import AddedSetting, is_present, remove_setting
from server.setup.clients.moved_entries import MovedEntries, wrap_lock
from server.setup.clients.profiles import PROFILES, McpHost
from server.setup.clients.servers import ClientFile
from server.setup.installing.database_files import sqlite_files
from server.setup.wrapping.confinement.claude_code import ClaudeCode
from server.setup.wrapping.confinement.codex import Codex
from server.setup.wrapping.confinement.model import Confiner, why_no_path

CONFINERS: Final[Mapping[McpHost, Confiner]] = {McpHost.CLAUDE_CODE: ClaudeCode(), McpHost.CODEX: Codex()}
FILE_ERRORS: Final = (CommandFailed, FileError, KeyFileError, OSError)
_RULES_ONLY: Final = "A script can still read the home. --confine stops that too, and --no-confine removes the rules."


@dataclass
class Outcome:
    """What was done to a client's settings, and the lines that say so."""

    added: list[AddedSetting] = field(default_factory=list)
    removed: list[AddedSetting] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)

    def document(self) -> dict[str, Any]:
        def shown(settings: Sequence[AddedSetting]) -> list[dict[str, Any]]:
            return [{"file": each.file, "keys": each.keys, "value": each.value} for each in settings]

        return {"added": shown(self.added), "removed": shown(self.removed), "notes": self.lines}


def confine(config: Config, client: McpHost, *, with_rules: bool, with_sandbox: bool) -> Outcome:
    """Add the settings that are missing. After --no-confine, only `with_sandbox` adds any."""
    if isolation := isolated_home(config.home):
        note = f"Remit runs as {isolation.account}, so the client needs no settings to keep it from the home."
        return Outcome(lines=[note] if with_sandbox else [])
    return _Addition(config, CONFINERS[client]).run(with_rules=with_rules, with_sandbox=with_sandbox)


def sandbox_paths(config: Config, confiner: Confiner) -> list[AddedSetting]:
    """Return the paths that come with the sandbox. It would put a placeholder where a file is missing."""
    home = config.home.resolve()
    databases = [config.path(str(path)).resolve() for _, path in sqlite_files(config)]
    return confiner.sandbox_paths(home, [path for path in databases if path.is_file() and home not in path.parents])


class _Addition:
    def __init__(self, config: Config, confiner: Confiner) -> None:
        self._config = config
        self._confiner = confiner
        self._outcome = Outcome()

    def run(self, *, with_rules: bool, with_sandbox: bool) -> Outcome:
        home, confiner, lines = self._config.home, self._confiner, self._outcome.lines
        no_paths = _why_no_paths(home)
        rules = confiner.command_rules() + ([] if no_paths else confiner.path_rules(home))
        paths = [] if no_paths else sandbox_paths(self._config, confiner)
        sandbox = [*confiner.switches(), *paths] if with_sandbox and not no_paths else []
        try:
            with wrap_lock(home):
                record = MovedEntries.of(home)
                if confiner.client in record.unconfined and not with_sandbox:
                    return self._outcome
                if no_paths and (rules or with_sandbox):
                    lines.append(f"{confiner.title} is not kept from the home {home}, because {no_paths}.")
                if sandbox:
                    lines.append(confiner.costs)
                file = ClientFile(confiner.settings_file(), confiner.client)
                if sandbox and (obstacle := self._sandbox_obstacle(file)):
                    lines.append(f"The sandbox was not turned on. {obstacle}")
                    sandbox = []
                elif not with_sandbox and self._has_own_sandbox(record, file):
                    sandbox = paths  # a SQLite file may have been wrapped since
                if not sandbox and (not with_rules or confiner.client in record.unconfined):
                    return self._outcome
                self._add(record, file, [*rules, *sandbox])
        except FILE_ERRORS as error:
            if wanted := [*rules, *sandbox]:
                lines.append(f"{confiner.settings_file()} was left alone: {_cause(error)}")
                lines += ["To keep the agent from the home, add this by hand:", _as_written(wanted)]
            return self._outcome
        lines += self._report(file, with_sandbox=with_sandbox and bool(sandbox))
        return self._outcome

    def _sandbox_obstacle(self, file: ClientFile) -> str | None:
        """Try the switches on a copy, so that a conflict in one of them does not cost the rules."""
        if obstacle := self._confiner.sandbox_obstacle(file):
            return obstacle
        trial = ClientFile(file.path, file.client)
        try:
            for setting in self._confiner.switches():
                if not is_present(trial, setting):
                    MovedEntries().add_setting(trial, setting)
        except CommandFailed as error:
            wanted = [*self._confiner.switches(), *sandbox_paths(self._config, self._confiner)]
            return f"{error.message} Set this by hand:\n{_as_written(wanted)}"
        return None

    def _has_own_sandbox(self, record: MovedEntries, file: ClientFile) -> bool:
        is_recorded = any(each.purpose == "sandbox" and each.client is file.client for each in record.settings)
        return is_recorded and all(is_present(file, each) for each in self._confiner.switches())

    def _add(self, record: MovedEntries, file: ClientFile, wanted: Sequence[AddedSetting]) -> None:
        """The record is saved first, so that an interruption leaves no setting that Remit does not know."""
        home = self._config.home
        before = record.model_copy(deep=True)
        missing = [each for each in wanted if not is_present(file, each)]
        shared = {each.place for each in wanted} - {each.place for each in record.settings}
        record.settings += [each for each in _settings_of_other_homes(home) if each.place in shared]
        record.unconfined = [each for each in record.unconfined if each is not file.client]
        for setting in missing:
            record.add_setting(file, setting)
        if record != before:
            record.save(home)
        try:
            if missing:
                _save(file)
        except FILE_ERRORS:
            before.save(home)
            raise
        self._outcome.added = missing

    def _report(self, file: ClientFile, *, with_sandbox: bool) -> Iterator[str]:
        confiner, added = self._confiner, self._outcome.added
        has_sandbox = all(is_present(file, each) for each in confiner.switches())
        if added and not has_sandbox and added == [*confiner.command_rules(), *confiner.path_rules(self._config.home)]:
            yield f"Added deny rules for the home, `remit approve` and `remit login` to {file.path}. {_RULES_ONLY}"
        elif added:
            yield f"Added to {file.path}:"
            yield from _listed(added)
            if not has_sandbox:
                yield _RULES_ONLY
        if with_sandbox:
            yield f"The sandbox is configured, and applies once {confiner.title} restarts. --no-confine removes it."
        if not added and not with_sandbox:
            return
        if problem := confiner.why_ignored(file):
            yield f"Warning: {problem}. Remove them, or these settings have no effect."
        for path, key in confiner.overrides(self._config.home, [Path.cwd()], has_sandbox=has_sandbox):
            yield f"Warning: {key} in {path} overrides these settings."


def release(home: Path, client: McpHost, *, is_lasting: bool) -> Outcome:
    """Take out what `confine` added. With `is_lasting`, a later installation does not put it back."""
    outcome = Outcome()
    try:
        with wrap_lock(home):
            record = MovedEntries.of(home)
            own = [each for each in record.settings if each.confines and each.client is client]
            for path in dict.fromkeys(each.file for each in own):
                forgotten = _remove(home, [each for each in own if each.file == path], outcome)
                record.settings = [each for each in record.settings if each not in forgotten]
            if is_lasting and client not in record.unconfined:
                record.unconfined.append(client)
            record.save(home)
    except FILE_ERRORS as error:
        outcome.lines.append(f"Cannot update the record of the settings that Remit added: {_cause(error)}")
        return outcome
    if is_lasting:
        outcome.lines.append(f"Remit adds no such settings to {CONFINERS[client].title} until you use --confine.")
    return outcome


def _remove(home: Path, settings: Sequence[AddedSetting], outcome: Outcome) -> list[AddedSetting]:
    """Edit one file, and return the settings that this home no longer has to remember."""
    path, client = settings[0].file, settings[0].client
    used_elsewhere = {each.place for each in _settings_of_other_homes(home)}
    leaving = [each for each in settings if each.place not in used_elsewhere]
    try:
        file = ClientFile(path, client)
        needed = {each.place for each in CONFINERS[client].shared_switches(file, leaving)}
        kept = [each for each in leaving if each.place in needed]
        removed = [each for each in leaving if each not in kept and is_present(file, each)]
        for setting in reversed(removed):
            remove_setting(file, setting)
        if removed:
            _save(file)
    except FILE_ERRORS as error:
        outcome.lines += [f"{path} was left alone: {_cause(error)}", "Remove this by hand:", *_listed(leaving)]
        return []
    outcome.removed += removed
    if removed:
        outcome.lines += [f"Removed from {path}:", *_listed(removed)]
    if staying := [each for each in settings if each not in removed and is_present(file, each)]:
        outcome.lines += [f"Kept in {path}, because another home or your own settings need it:", *_listed(staying)]
    return [each for each in settings if each not in kept]


def _settings_of_other_homes(home: Path) -> list[AddedSetting]:
    """Several homes share the switches and the rules for commands. The last of them to leave takes those out."""
    settings: dict[object, AddedSetting] = {}
    for other in existing_homes(state_folder(), CONFIG_NAME):
        if other != home.resolve():
            with suppress(*FILE_ERRORS):
                settings |= {each.place: each for each in MovedEntries.of(other).settings if each.confines}
    return list(settings.values())


def _why_no_paths(home: Path) -> str | None:
    if Path.cwd().is_relative_to(home.resolve()):
        return "that would also close the current folder. Run this from a project outside the home"
    return why_no_path(home)


def _save(file: ClientFile) -> None:
    """Saving replaces the file, which its mode would not prevent."""
    if file.path.exists() and not file.path.stat().st_mode & stat.S_IWUSR:
        raise CommandFailed("config_not_writable", "It is read-only.", "Make it writable.")
    file.save()


def _cause(error: Exception) -> str:
    return error.message if isinstance(error, CommandFailed) else f"{error}."


def _listed(settings: Sequence[AddedSetting]) -> list[str]:
    """Return one line for each key, with its values."""
    values: dict[str, list[str]] = {}
    for each in settings:
        values.setdefault(".".join(each.keys), []).append(each.value if each.is_item else json.dumps(each.value))
    return [f"  {key}: {', '.join(items)}" for key, items in values.items()]


def _as_written(settings: Sequence[AddedSetting]) -> str:
    """Return the settings in the syntax of their file."""
    document: dict[str, Any] = {}
    for each in settings:
        table = document
        for key in each.keys[:-1]:
            table = table.setdefault(key, {})
        if each.is_item:
            table.setdefault(each.keys[-1], []).append(each.value)
        else:
            table[each.keys[-1]] = each.value
    if PROFILES[settings[0].client].is_toml:
        return tomlkit.dumps(document).rstrip()
    return json.dumps(document, indent=2, ensure_ascii=False)
