"""Adds a client's deny rules, launcher and sandbox settings, and takes out exactly those again.

Nothing here fails a command, because Remit's entry works without these settings. A file is saved whole or left alone.
"""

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
from server.setup.clients.edits import AddedSetting, add_setting, is_present, remove_setting
from server.setup.clients.moved_entries import MovedEntries, wrap_lock
from server.setup.clients.profiles import PROFILES, UNCONFINED_VARIABLE, McpHost
from server.setup.clients.servers import ClientFile
from server.setup.installing.database_files import sqlite_files
from server.setup.wrapping.confinement import launcher
from server.setup.wrapping.confinement.claude_code import ClaudeCode
from server.setup.wrapping.confinement.codex import Codex
from server.setup.wrapping.confinement.model import Confiner, is_hidden, why_no_path
from server.setup.wrapping.confinement.rules_only import RULES

CONFINERS: Final[Mapping[McpHost, Confiner]] = {McpHost.CLAUDE_CODE: ClaudeCode(), McpHost.CODEX: Codex()}
FILE_ERRORS: Final = (CommandFailed, FileError, KeyFileError, OSError)
_HIDDEN: Final = "The home is hidden from the shell of Claude Code once it restarts."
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


def confine(
    config: Config,
    client: McpHost,
    *,
    with_rules: bool,
    with_sandbox: bool,
    is_first: bool,
    entry_files: Sequence[Path],
) -> Outcome:
    """Add the settings that are missing. After --no-confine, only `with_sandbox` adds any.

    Args:
        with_rules: Whether Remit's entry was just installed. That also applies the user's answer about the shell.
        is_first: Whether the client had no entry for this home before, so that nobody relies on its shell's access.
        entry_files: The client's files that may have an entry for this home.
    """
    if isolation := isolated_home(config.home):
        note = f"Remit runs as {isolation.account}, so the client needs no settings to keep it from the home."
        return Outcome(lines=[note] if with_sandbox else [])
    if client in RULES:
        return _add_rules_only(config.home, client)
    addition = _Addition(config, CONFINERS[client], entry_files)
    return addition.run(with_rules=with_rules, with_sandbox=with_sandbox, is_first=is_first)


def sandbox_paths(config: Config, confiner: Confiner) -> list[AddedSetting]:
    """Return the paths that come with the sandbox. It would put a placeholder where a file is missing."""
    return confiner.sandbox_paths(config.home.resolve(), _databases(config))


def kept_settings(home: Path, record: MovedEntries, file: ClientFile) -> list[AddedSetting]:
    """Return the settings that must come with the sandbox. A user who has turned it on needs none."""
    confiner = CONFINERS[file.client]
    switch = confiner.switches()[0]
    is_added = any(each.place == switch.place for each in (*record.settings, *_settings_of_other_homes(home)))
    return confiner.kept_settings(home, file) if is_added or not is_present(file, switch) else []


def update_launcher(config: Config) -> None:
    """Tell the launcher which SQLite files are wrapped now."""
    with suppress(*FILE_ERRORS, RuntimeError):  # an account may have no folder for clients' settings
        launcher.update_databases(config.home, _databases(config))


def readable_database_notes(config: Config) -> list[str]:
    """Name the wrapped SQLite files that no confinement hides."""
    return [
        f"The agent's shell can open {path}, with any left-out columns, because it is in a Git work tree. "
        "To hide it from a confined shell, move it out and wrap it again."
        for path in _databases(config)
        if not is_hidden(path)
    ]


def _databases(config: Config) -> list[Path]:
    databases = [config.path(str(path)).resolve() for _, path in sqlite_files(config)]
    return [path for path in databases if path.is_file() and config.home.resolve() not in path.parents]


class _Addition:
    def __init__(self, config: Config, confiner: Confiner, entry_files: Sequence[Path]) -> None:
        self._config = config
        self._confiner = confiner
        self._entry_files = entry_files
        self._outcome = Outcome()
        self._unasked_costs = ""

    def run(self, *, with_rules: bool, with_sandbox: bool, is_first: bool) -> Outcome:
        home, confiner, lines = self._config.home, self._confiner, self._outcome.lines
        no_paths = why_no_paths(home)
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
                has_own_sandbox = self._has_own_sandbox(record, file)
                if record.shells.get(confiner.client) == "sandbox" and not (has_own_sandbox or no_paths):
                    with_sandbox = True
                    sandbox = [*confiner.switches(), *paths]
                if sandbox and (obstacle := self._sandbox_obstacle(record, file)):
                    lines.append(f"The sandbox was not turned on. {obstacle}")
                    sandbox = []
                elif sandbox or has_own_sandbox:  # a SQLite file may have been wrapped since
                    sandbox = [*(sandbox or paths), *kept_settings(home, record, file)]
                if not sandbox and (not with_rules or confiner.client in record.unconfined):
                    return self._outcome
                may_start = is_first and not (with_sandbox or has_own_sandbox)
                prefix = [] if no_paths else self._install_launcher(record, file, may_start=may_start)
                self._outcome.added = _add(home, record, file, [*rules, *prefix, *sandbox])
        except FILE_ERRORS as error:
            if wanted := [*rules, *sandbox]:
                lines.append(f"{confiner.settings_file()} was left alone: {_cause(error)}")
                lines += ["To keep the agent from the home, add this by hand:", _as_written(wanted)]
            with suppress(*FILE_ERRORS):
                launcher.remove_if_unused()
            return self._outcome
        lines += self._report(file, with_sandbox=with_sandbox and bool(sandbox))
        return self._outcome

    def _install_launcher(self, record: MovedEntries, file: ClientFile, *, may_start: bool) -> list[AddedSetting]:
        """Return the setting that turns the launcher on, if it is wanted and works. Its files come first."""
        home, client, lines = self._config.home, self._confiner.client, self._outcome.lines
        if client is not McpHost.CLAUDE_CODE:
            return []
        is_chosen = record.shells.get(client) == "launcher" or is_present(file, launcher.setting())
        is_known = client in record.shells or any(each.confines and each.client is client for each in record.settings)
        if not is_chosen and (is_known or not may_start):
            return []
        trial = launcher.Launcher(home)
        if obstacle := trial.obstacle(file):
            lines.append(f"The home is not hidden from the shell of Claude Code. {obstacle}")
            return []
        if not is_chosen and trial.method != "mount":  # that costs too much to be turned on without a question
            return []
        try:
            changed = [path for path in self._entry_files if launcher.exempt_own_entries(home, path)]
            launcher.install(home, _databases(self._config))
        except FILE_ERRORS as error:
            lines.append(f"The home is not hidden from the shell of Claude Code: {_cause(error)}")
            return []
        lines += [f"Remit's entry in {path} now sets {UNCONFINED_VARIABLE}, to read its token." for path in changed]
        self._unasked_costs = "" if is_chosen else f" {trial.costs}"
        return [launcher.setting()]

    def _sandbox_obstacle(self, record: MovedEntries, file: ClientFile) -> str | None:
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
            wanted += kept_settings(self._config.home, record, file)
            return f"{error.message} Set this by hand:\n{_as_written(wanted)}"
        return None

    def _has_own_sandbox(self, record: MovedEntries, file: ClientFile) -> bool:
        is_recorded = any(each.purpose == "sandbox" and each.client is file.client for each in record.settings)
        return is_recorded and all(is_present(file, each) for each in self._confiner.switches())

    def _report(self, file: ClientFile, *, with_sandbox: bool) -> Iterator[str]:
        confiner, added = self._confiner, self._outcome.added
        has_sandbox = all(is_present(file, each) for each in confiner.switches())
        has_launcher = is_present(file, launcher.setting())
        rules = [*confiner.command_rules(), *confiner.path_rules(self._config.home)]
        others = [each for each in added if each != launcher.setting()]
        effect = f"{_HIDDEN}{self._unasked_costs} --no-confine undoes that." if has_launcher else _RULES_ONLY
        if others and not has_sandbox and others == rules:
            yield f"Added deny rules for the home, `remit approve` and `remit login` to {file.path}. {effect}"
        elif added:
            yield f"Added to {file.path}:"
            yield from _listed(added)
            if not has_sandbox:
                yield effect
        if with_sandbox:
            yield f"The sandbox is configured, and applies once {confiner.title} restarts. --no-confine removes it."
        if not added and not with_sandbox:
            return
        if has_sandbox or has_launcher:
            yield from readable_database_notes(self._config)
        if problem := confiner.why_ignored(file):
            yield f"Warning: {problem}. Remove them, or these settings have no effect."
        for path, key in confiner.overrides(self._config.home, [Path.cwd()], has_sandbox=has_sandbox):
            yield f"Warning: {key} in {path} overrides these settings."


def _add_rules_only(home: Path, client: McpHost) -> Outcome:
    """Leave out a rule for which the user's settings have no place, as when one word decides about all commands."""
    outcome = Outcome()
    if no_paths := why_no_paths(home):
        return Outcome(lines=[f"{client} is not kept from the home {home}, because {no_paths}."])
    try:
        with wrap_lock(home):
            record = MovedEntries.of(home)
            if client in record.unconfined:
                return outcome
            rules = RULES[client](home)
            file = ClientFile(rules[0].file, client)
            fitting = [each for each in rules if _fits(file, each)]
            outcome.added = _add(home, record, file, fitting)
    except FILE_ERRORS as error:
        return Outcome(lines=[f"No deny rules were added for {client}: {_cause(error)}"])
    if outcome.added:
        outcome.lines.append(f"Added deny rules to {file.path}. A script can still read the home.")
    if others := [each for each in rules if each not in fitting]:
        outcome.lines += [f"These deny rules conflict with your settings in {file.path}:", _as_written(others)]
    return outcome


def _fits(file: ClientFile, setting: AddedSetting) -> bool:
    if is_present(file, setting):
        return True
    try:
        add_setting(ClientFile(file.path, file.client), setting)
    except CommandFailed:
        return False
    return True


def _add(home: Path, record: MovedEntries, file: ClientFile, wanted: Sequence[AddedSetting]) -> list[AddedSetting]:
    """Return those that were missing. The record is saved first, so that an interruption leaves none unknown."""
    before = record.model_copy(deep=True)
    missing = [each for each in wanted if not is_present(file, each)]
    shared = {each.place for each in wanted} - {each.place for each in record.settings}
    record.settings += [each for each in _settings_of_other_homes(home) if each.place in shared]
    record.unconfined = [each for each in record.unconfined if each is not file.client]
    for setting in missing:
        _remove_own_earlier_value(record, file, setting)
        record.add_setting(file, setting)
    if record != before:
        record.save(home)
    try:
        if missing:
            _save(file)
    except FILE_ERRORS:
        before.save(home)
        raise
    return missing


def _remove_own_earlier_value(record: MovedEntries, file: ClientFile, setting: AddedSetting) -> None:
    """A database's setting changes when it enters or leaves a Git work tree."""
    for each in list(record.settings):
        if (each.file, each.keys) == (setting.file, setting.keys) and not each.is_item and is_present(file, each):
            remove_setting(file, each)
            record.settings.remove(each)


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
            record.shells.pop(client, None)
            record.save(home)
        if client is McpHost.CLAUDE_CODE:
            with suppress(*FILE_ERRORS):  # the settings that stay were reported
                launcher.remove(home)
    except FILE_ERRORS as error:
        outcome.lines.append(f"Cannot update the record of the settings that Remit added: {_cause(error)}")
        return outcome
    if is_lasting and client in CONFINERS:
        outcome.lines.append(f"Remit adds no such settings to {CONFINERS[client].title} until you use --confine.")
    return outcome


def _remove(home: Path, settings: Sequence[AddedSetting], outcome: Outcome) -> list[AddedSetting]:
    """Edit one file, and return the settings that this home no longer has to remember."""
    path, client = settings[0].file, settings[0].client
    used_elsewhere = {each.place for each in _settings_of_other_homes(home)}
    leaving = [each for each in settings if each.place not in used_elsewhere]
    try:
        file = ClientFile(path, client)
        switches = CONFINERS[client].shared_switches(file, leaving) if client in CONFINERS else []
        needed = {each.place for each in switches}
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


def why_no_paths(home: Path) -> str | None:
    """Say why the client cannot be kept from this home."""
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
        is_text = each.is_item and isinstance(each.value, str)
        values.setdefault(".".join(each.keys), []).append(each.value if is_text else json.dumps(each.value))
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
