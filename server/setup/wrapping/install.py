"""Saves a wrapped server in a home: its secrets, its file, and last its section of remit.toml.

Each file is replaced atomically, and all are put back if the home does not load afterwards.
"""

import asyncio
import os
import re
import stat
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import tomlkit

from _remit import files as _files
from _remit import platform
from _remit.error_codes import ErrorCode
from adapters.upstream.sign_ins import StoredSignIn
from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.intents.model import secret_fields
from server.configuration.loader import CONFIG_BYTES_MAX, CONFIG_NAME, Config, ConfigError, load_config
from server.configuration.secret_files import choose_secret_file, delete_unused_secret, needs_writing
from server.configuration.system_limits import check_intent_name
from server.exits import CommandFailed
from server.intents.declared.runtime import IntentRuntime
from server.intents.declared.schema import suggest_spelling
from server.intents.loading import SERVER_BYTES_MAX, load_file, load_server, load_server_file, server_text
from server.intents.registry import build_catalog
from server.intents.wrapped.compiler import WrappedServer
from server.intents.wrapped.file import parse_wrapped_file, with_history
from server.setup.authoring.workspace import check_name, usage_error
from server.setup.wrapping.containers import mounted_paths, runs_container
from server.setup.wrapping.directory import create_directory
from server.setup.wrapping.known_servers import KUBECONFIG_SECRET
from server.setup.wrapping.source import ToolSource, secret_key


def wrapped_server_file(config: Config | None, name: str) -> str:
    """Return the server's file, as remit.toml names it or will name it."""
    section = config.settings.intent.get(name) if config else None
    return (section.file or "") if section else f"intents/{name}.toml"


def current_text(config: Config | None, name: str) -> str | None:
    """Return the server's file, or None if it has none yet. Raises CommandFailed if another intent has the name."""
    if config is None or not (path := config.path(wrapped_server_file(config, name))).exists():
        return None
    if (text := server_text(config, name, path)) is None:
        raise CommandFailed("exists", f'"{name}" is already an intent of this home.', "Choose another name.")
    parse_wrapped_file(text, str(path))
    return text


def check_home_is_private(home: Path, command: Sequence[str]) -> None:
    """A server that is given a folder above the home could let agents read the keys that approve their proposals."""
    mounted = list(mounted_paths(command)) if runs_container(command) else []
    for path in (path for path in mounted if Path(path).resolve().is_relative_to(home.resolve())):
        problem = f'The container mounts "{path}", which is part of Remit\'s home.'
        raise usage_error(problem, "Mount a copy that is outside the home, or add --trust-folder.")
    named = [word.rpartition("=")[2] for word in command[1:] if not (mounted and "," in word)]
    for folder in map(os.path.expanduser, [*mounted, *named]):
        if os.path.isdir(folder) and home.resolve().is_relative_to(Path(folder).resolve()):
            problem = f'The server gets the folder "{folder}", which contains Remit\'s home {home} and its keys.'
            fix = "Choose a home outside it with --home DIR. If no tool can reach those files, add --trust-folder."
            raise usage_error(problem, fix)


def check_text(name: str, text: str) -> None:
    """Raise CommandFailed unless the file would load."""
    if len(text.encode()) > SERVER_BYTES_MAX:
        raise CommandFailed(
            ErrorCode.TOO_LARGE, f"The tools take more than {SERVER_BYTES_MAX} bytes.", "Wrap fewer tools."
        )
    try:
        WrappedServer(with_history(parse_wrapped_file(text, name), None), IntentRuntime()).intents()
    except ConfigError as error:
        fix = "Nothing was written. To wrap the server without that tool, add --off TOOL."
        if ".pair." in error.where:
            fix += " To choose its pair again, add --pair TOOL=READ."
        raise CommandFailed("invalid_tool", f"Cannot wrap {error}", fix) from None


def install(home: Path, name: str, source: ToolSource, text: str, before: str | None) -> Path:
    """Write everything and return the server's file. `before` is the text that `text` was made from."""
    with (home / "wrap.lock").open("a") as lock, ExitStack() as undo:
        platform.lock_file(lock.fileno(), wait=True)
        config = load_config(home)
        check_intent_name(config.settings, name)
        if current_text(config, name) != before:
            raise CommandFailed(
                ErrorCode.CONFLICT, f"The file of {name} was edited meanwhile.", "Run this command again."
            )
        replaced = _unused_secrets(config, name, source, text, before or "")
        keys = {"file": wrapped_server_file(config, name), **source.settings}
        for key, value in source.secrets.items():
            keys[f"{key}_file"] = _save_secret_with_undo(undo, home, name, key, value)
        write_with_undo(undo, config.path(keys["file"]), text)
        variables = source.system.get("env", {})
        used = " ".join(variables.values())
        now_plain = [f"{key}_file" for key in map(secret_key, variables) if f"${{secrets.{key}}}" not in used]
        removed = [*now_plain, *(f"{key}_file" for key in replaced)]
        write_with_undo(undo, home / CONFIG_NAME, _with_section(home, name, keys, removed))
        if source.directory:
            create_directory(source.directory)
        build_catalog(load_config(home))
        if tokens := source.sign_in:
            asyncio.run(StoredSignIn(home, source.system["sign_in"], tokens.url, config.network()).save(tokens))
        undo.pop_all()
        _delete_dropped_secrets(config, name, replaced)
    return config.path(keys["file"])


def _unused_secrets(config: Config, name: str, source: ToolSource, text: str, before: str) -> list[str]:
    """Return the secrets that the file no longer uses, except those that a waiting call or an undo may still need."""
    if not source.system:
        return []
    used_before, used = (set(re.findall(r"\bsecrets\.(\w+)", each)) for each in (before, text))
    earlier = [key for key in _secret_files_of(config, name) if key in used_before or key.startswith(KUBECONFIG_SECRET)]
    replaced = [key for key in earlier if key not in used and key not in source.secrets]
    server = load_server(config, name) if replaced else None
    tools = (*server.file.tools, *server.file.older) if server else ()
    needed = {reference[1] for tool in tools if not tool.is_read for reference in tool.used}
    return [key for key in replaced if key not in needed]


def _secret_files_of(config: Config, name: str) -> dict[str, str]:
    """Return the file of each secret that `[intent.NAME]` sets with `KEY_file`."""
    section = config.settings.intent.get(name)
    keys = section.model_dump() if section else {}
    return {key.removesuffix("_file"): file for key, file in keys.items() if key.endswith("_file")}


def _save_secret_with_undo(undo: ExitStack, home: Path, name: str, key: str, value: str) -> str:
    """Return the file that `KEY_file` must name."""
    text = f"{value}\n"
    file = choose_secret_file(home, ("intent", name, f"{key}_file"), f"secrets/{name}.{key}", text.encode())
    if needs_writing(home, file):
        write_with_undo(undo, home / file, text)
    return file


def _delete_dropped_secrets(before: Config, name: str, keys: Iterable[str]) -> None:
    files = _secret_files_of(before, name)
    for key in keys:
        delete_unused_secret(before.home, files.get(key), f"secrets/{name}.{key}")


def connector_of(config: Config | None, name: str) -> str | None:
    """Return the bundled connector that `[intent.NAME]` uses, if any."""
    return getattr(config.settings.intent.get(name), "connector", None) if config else None


def install_connector(
    home: Path, name: str, connector: str, settings: Mapping[str, Any], secret_values: Mapping[str, str | None]
) -> None:
    """Write a connector's secrets and section. None removes a setting or a secret."""
    keys = {"connector": connector, **settings}
    dropped_secrets = [key for key, value in secret_values.items() if value is None]
    removed = [key for key, value in keys.items() if value is None]
    removed += [f"{key}_file" for key in dropped_secrets]
    kept = {key: value for key, value in keys.items() if value is not None}
    with (home / "wrap.lock").open("a") as lock, ExitStack() as undo:
        platform.lock_file(lock.fileno(), wait=True)
        config = load_config(home)
        if name in config.settings.intent and connector_of(config, name) != connector:
            raise CommandFailed("exists", f'"{name}" is already an intent of this home.', "Choose another name.")
        for key, value in secret_values.items():
            if value is not None:
                kept[f"{key}_file"] = _save_secret_with_undo(undo, home, name, key, value)
        write_with_undo(undo, home / CONFIG_NAME, _with_section(home, name, kept, removed))
        build_catalog(load_config(home))
        undo.pop_all()
        _delete_dropped_secrets(config, name, dropped_secrets)


def _with_section(home: Path, name: str, keys: Mapping[str, Any], removed: Sequence[str] = ()) -> str:
    """Return the text of remit.toml with those keys in `[intent.NAME]`, and without the `removed` ones."""
    text = _files.read_text(home / CONFIG_NAME, bytes_max=CONFIG_BYTES_MAX)
    document: Any = tomlkit.parse(text)
    if name not in document.get("intent", ()):
        return f"{text.rstrip()}\n\n{tomlkit.dumps({'intent': {name: dict(keys)}})}"
    section = document["intent"][name]
    for key in removed:
        section.pop(key, None)
    for key in (key for key in keys if section.get(key) != keys[key]):
        section.pop(f"{key.removesuffix('_file')}_env", None)
        section[key] = keys[key]
    return tomlkit.dumps(document)


def intent_section(file: Path, settings: Sequence[str]) -> str:
    """Return the section that enables an intent's file with `KEY=VALUE` settings. Raises CommandFailed, ConfigError."""
    intent = load_server_file(None, file.stem, file) or load_file(None, file.stem, file)
    check_name(intent.name)
    values = {key: value for key, _, value in (each.partition("=") for each in settings)}
    valid: list[str] = []
    for name, info in intent.settings.model_fields.items() if intent.settings else ():
        keys = [f"{name}_file", f"{name}_env"] if name in secret_fields(intent.settings) else [info.alias or name]
        valid += keys
        if info.is_required() and not any(map(values.get, keys)):
            raise usage_error(f"{file.name} needs the setting {' or '.join(keys)}.", f"Add --set {keys[0]}=VALUE.")
    for key in values.keys() - valid:
        raise usage_error(f'{file.name} has no setting "{key}".', suggest_spelling(key, valid))
    values |= {key: os.path.abspath(value) for key, value in values.items() if key.endswith("_file")}
    return tomlkit.dumps({"intent": {intent.name: {"file": str(file), **values}}})


def write_with_undo(undo: ExitStack, path: Path, text: str) -> None:
    path, mode = path.resolve(), PRIVATE_MODE
    if path.exists():
        before, mode = path.read_bytes(), stat.S_IMODE(path.stat().st_mode)
        if before == text.encode():
            return
        undo.callback(replace_file, path, before, mode=mode)
    else:
        path.parent.mkdir(mode=0o700, exist_ok=True)
        undo.callback(path.unlink, missing_ok=True)
    replace_file(path, text.encode(), mode=mode)
