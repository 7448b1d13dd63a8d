"""Keeps a restore from undoing the limits that were put on wrapped systems after the backup."""

import stat
import tomllib
from contextlib import suppress
from functools import partial
from typing import Any, Final

import tomlkit

from _remit import files
from capabilities.keyfile import replace_file
from server.configuration.loader import Config, ConfigError, load_settings_as_written
from server.configuration.settings import Settings
from server.configuration.tool_modes import stricter_modes
from server.exits import CommandFailed
from server.intents.loading import SERVER_BYTES_MAX
from server.operations.people.operator_config import edit_config

_LIMIT_KEYS: Final = {
    "database": (
        *("leave_out", "include", "only", "mask", "reasons", "schema_outline", "all_rows", "policy_settings"),
        *("mask_credentials", "mask_identifiers", "limit_functions", "unmasked_names", "settings_tables"),
        *("follow_migrations", "followed_schemas", "table_ids", "leave_out_patterns"),
    ),
    "kubernetes": ("namespaces", "cluster_wide", "mask_credentials"),
}
_IDENTITY_KEYS: Final = ("connector", "marker_schema", "read_only", "server")


def keep_system_limits(backup: Config, later: Config) -> list[str]:
    """Edit the unpacked backup, and return the names of the systems whose limits changed."""
    changed = []
    for name in sorted(backup.settings.intent.keys() & later.settings.intent.keys()):
        # `differing_systems` reports a system whose later settings are damaged.
        with suppress(ConfigError, CommandFailed, files.FileError, OSError, ValueError):
            if _keep_connector_limits(backup, later, name) or _keep_tool_modes(backup, later, name):
                changed.append(name)
    return changed


def differing_systems(backup: Config, replaced: Config) -> list[str]:
    """Return the restored systems that the replaced home lacks, or has with other settings."""
    restored = load_settings_as_written(backup.home)
    names = {name for name, site in restored.site.items() if site != replaced.settings.site.get(name)}
    for name, section in restored.intent.items():
        try:
            if section != replaced.settings.intent.get(name) or _file_text(backup, name) != _file_text(replaced, name):
                names.add(name)
        except files.FileError, OSError:
            names.add(name)
    return sorted(names)


def _keep_connector_limits(backup: Config, later: Config, name: str) -> bool:
    """Take the later limits as a whole, because the database's grants were made for them."""
    old = backup.settings.intent[name].model_extra or {}
    new = later.settings.intent[name].model_extra or {}
    if any(old.get(key) != new.get(key) for key in _IDENTITY_KEYS):
        return False
    keys = {key: new.get(key) for key in _LIMIT_KEYS.get(old.get("connector", ""), ()) if old.get(key) != new.get(key)}
    if keys:
        edit_config(backup.home, partial(_set_keys, name, keys))
    return bool(keys)


def _set_keys(name: str, keys: dict[str, Any], document: Any, settings: Settings) -> None:
    for key, value in keys.items():
        if value is None:
            del document["intent"][name][key]
        else:
            document["intent"][name][key] = value


def _keep_tool_modes(backup: Config, later: Config, name: str) -> bool:
    """Take only stricter modes, because a looser one may belong to a later definition of the tool."""
    file = backup.path(backup.settings.intent[name].file or "").resolve()
    if file.suffix != ".toml" or not file.is_relative_to(backup.home.resolve()):
        return False
    text = _file_text(backup, name)
    modes = stricter_modes(tomllib.loads(text), tomllib.loads(_file_text(later, name)))
    if modes:
        document: Any = tomlkit.parse(text)
        for tool, mode in modes.items():
            document["tools"][tool]["mode"] = mode
        replace_file(file, tomlkit.dumps(document).encode(), mode=stat.S_IMODE(file.stat().st_mode))
    return bool(modes)


def _file_text(config: Config, name: str) -> str:
    file = config.settings.intent[name].file
    return files.read_text(config.path(file), bytes_max=SERVER_BYTES_MAX) if file else ""
