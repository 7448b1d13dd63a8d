"""Tests a shipped system with the operator's answers, and saves it in a home. The home changes only after the test."""

import asyncio
import tempfile
import tomllib
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from importlib.metadata import EntryPoint
from pathlib import Path
from typing import Any

import tomlkit

from _remit import files, platform
from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.core.outcomes import FailureClass, Unprepared
from execution.intents.excerpts import excerpt
from execution.intents.model import Intent
from execution.intents.redaction import secrets_of
from execution.ports import Severity
from server.configuration.loader import CONFIG_BYTES_MAX, CONFIG_NAME, Config, load_config, parse_settings
from server.configuration.secret_files import Setting, choose_secret_file, needs_writing
from server.exits import CommandFailed
from server.intents.declared.expressions import BadValue, Scope, condition_holds, evaluate, reads_any_name
from server.intents.declared.systems import SystemConnection
from server.intents.loading import load_intent, load_server
from server.intents.places import places_of
from server.intents.registry import build_catalog
from server.intents.shipped.setups import Setup, SetupTest, is_edited
from server.intents.wrapped.compiler import WrappedServer
from server.setup.wrapping.install import wrapped_server_file, write_with_undo

SaveSecret = Callable[[Setting, str], str]
"""Takes a secret's setting and its value, and returns the file that the setting must name."""


@dataclass
class Answers:
    """Values by the table of remit.toml that gets them, such as `("intent", "mail")`."""

    settings: dict[Setting, dict[str, Any]] = field(default_factory=dict)
    secrets: dict[Setting, dict[str, str]] = field(default_factory=dict)


def enable(home: Path, setup: Setup, answers: Answers) -> list[str]:
    """Test the answers with reads, save them, and return notes. Raises CommandFailed or ConfigError."""
    with (home / "wrap.lock").open("a") as lock, ExitStack() as undo:
        platform.lock_file(lock.fileno(), wait=True)
        config = load_config(home)
        file = wrapped_server_file(config, setup.name)
        text = setup.file_text()
        notes = []
        if text is not None and config.path(file).exists() and is_edited(own := config.path(file).read_text("utf-8")):
            notes.append(
                f"{file} has your edits, so it was kept. To get Remit's version, delete it and run this again."
            )
            text = own
        _test_in_temporary_folder(config, setup, answers, text)
        if text is not None:
            write_with_undo(undo, config.path(file), text)
        settings = _settings_text(home, setup, answers, file, partial(_save_in_home, undo, home))
        write_with_undo(undo, home / CONFIG_NAME, settings)
        build_catalog(load_config(home))
        undo.pop_all()
    return notes


def _save_in_home(undo: ExitStack, home: Path, setting: Setting, value: str) -> str:
    *_, section, key = setting
    text = f"{value}\n"
    file = choose_secret_file(home, setting, f"secrets/{section}.{key.removesuffix('_file')}", text.encode())
    if needs_writing(home, file):
        write_with_undo(undo, home / file, text)
    return file


def _save_in_folder(folder: Path, setting: Setting, value: str) -> str:
    path = folder / ".".join(setting)
    replace_file(path, f"{value}\n".encode(), mode=PRIVATE_MODE)
    return str(path)


def _settings_text(home: Path, setup: Setup, answers: Answers, file: str, save_secret: SaveSecret) -> str:
    """Return remit.toml with the answers."""
    tables: dict[Setting, dict[str, Any]] = {("intent", name): {} for name in setup.sections}
    if not setup.intents:
        tables["intent", setup.name]["file"] = file
    for table, settings in answers.settings.items():
        tables.setdefault(table, {}).update(settings)
    for table, values in answers.secrets.items():
        for key, value in values.items():
            tables.setdefault(table, {})[f"{key}_file"] = save_secret((*table, f"{key}_file"), value)
    text = files.read_text(home / CONFIG_NAME, bytes_max=CONFIG_BYTES_MAX)
    for table, keys in tables.items():
        text = _with_table(text, table, keys)
    return text


def _with_table(text: str, table: Setting, keys: Mapping[str, Any]) -> str:
    document = tomlkit.parse(text)
    found: Any = document
    for name in table:
        if name not in found:
            return f"{text.rstrip()}\n\n[{'.'.join(table)}]\n{tomlkit.dumps(keys)}"
        found = found[name]
    for key, value in keys.items():
        if key.endswith("_file"):
            found.pop(f"{key.removesuffix('_file')}_env", None)
        found[key] = value
    return tomlkit.dumps(document)


def _test_in_temporary_folder(config: Config, setup: Setup, answers: Answers, text: str | None) -> None:
    """Running workers reread their secrets, so untested ones must not get into the home's own files."""
    with tempfile.TemporaryDirectory(dir=config.home, prefix=".setup-") as name:
        folder = Path(name)
        file = folder / f"{setup.name}.toml"
        replace_file(file, (text or "").encode(), mode=PRIVATE_MODE)
        settings = _settings_text(config.home, setup, answers, str(file), partial(_save_in_folder, folder))
        staged = replace(config, settings=parse_settings(settings, config.home / CONFIG_NAME))
        for section in setup.sections:
            asyncio.run(_test_places(staged, setup, section, tomllib.loads(text or ""), answers))


async def _test_places(config: Config, setup: Setup, name: str, document: Mapping[str, Any], answers: Answers) -> None:
    """Test each place of `[intent.NAME]`, and add the settings that the reads reveal to the answers."""
    intent = load_server(config, name) or load_intent(config, name)
    has_tables = bool(config.settings.intent[name].tables())
    for place, found in places_of(config, intent).items():
        await _run_probe(config, setup, found.settings)
        if not setup.tests:
            continue
        given = config.settings.intent[name].place(place).model_extra or {}
        scope = {"settings": {**document.get("settings", {}), **given}, "place": place}
        learned = await _run_tests(intent, setup, found.settings, scope, next(iter(document["systems"])))
        table = ("intent", name, place) if has_tables else ("intent", name)
        answers.settings.setdefault(table, {}).update(learned)


async def _run_probe(config: Config, setup: Setup, settings: Any) -> None:
    if setup.probe is None:
        return
    probe = EntryPoint(setup.name, setup.probe, "").load()
    for symptom in await probe(config, settings):
        if symptom.severity is Severity.PROBLEM:
            raise _failed_test(setup, excerpt(symptom.detail or symptom.code, secrets_of(settings)), symptom.fix)


async def _run_tests(
    intent: Intent | WrappedServer, setup: Setup, settings: Any, scope: Scope, first_system: str
) -> dict[str, Any]:
    assert intent.connect is not None, "every declared intent has systems"
    connections: Any = intent.connect(settings)
    learned: dict[str, Any] = {}
    try:
        for test in setup.tests:
            if test.when is not None and not condition_holds(test.when, scope):
                continue
            try:
                learned |= await _run_test(connections[test.system or first_system], test, scope)
            except Unprepared as error:
                said = error.reason if isinstance(error, BadValue) else error.message
                detail = excerpt(f"{error.code}: {said}".rstrip(": "), secrets_of(settings))
                raise _failed_test(setup, detail, test.message) from None
    finally:
        await connections.aclose()
    return learned


async def _run_test(connection: SystemConnection, test: SetupTest, scope: Scope) -> dict[str, Any]:
    """Return the settings that the response reveals. Raises Unprepared if the test fails."""
    response = await connection.read(test, scope)
    scope = response.add_to_template_scope(scope)
    is_usable = not response.is_error or reads_any_name(test.require, "status")
    if not (is_usable and condition_holds(test.require, scope)):
        code = response.problem or "unexpected_response"
        raise Unprepared(FailureClass.PERMANENT, code, message=response.failure_explanation)
    return {key: evaluate(source, scope) for key, source in test.result.items()}


def _failed_test(setup: Setup, detail: str, fix: str) -> CommandFailed:
    return CommandFailed("setup_failed", f"The test of {setup.title} failed: {detail}", f"{fix} Nothing was saved.")
