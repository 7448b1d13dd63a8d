"""Adds and removes operators and passkeys in remit.toml, the only list of operators.

Workers and consoles reload that list when the file changes. Comments, encoding and line endings are kept.
"""

import getpass
import os
import stat
import tomllib
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import tomlkit

from _remit import files
from capabilities.errors import KeyFileError
from capabilities.keyfile import replace_file
from capabilities.passkeys import Passkey
from execution.core.principals import PERSON
from server.configuration.access_edits import config_lock, configured_access, save_edit
from server.configuration.editor import edited_config
from server.configuration.loader import (
    CONFIG_BYTES_MAX,
    CONFIG_NAME,
    Config,
    ConfigError,
    environment_variable,
    load_config,
    load_settings_as_written,
    parse_settings,
)
from server.configuration.phones import phone_list, phone_owner
from server.configuration.removed_people import without_removed
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings
from server.exits import CommandFailed
from server.permissions.operators import named_operator, operator_with_key, operators_with_role


def is_writable(home: Path) -> bool:
    """Whether this process can replace remit.toml."""
    path = (home / CONFIG_NAME).resolve()
    return os.access(path, os.W_OK) and os.access(path.parent, os.W_OK)


def add_passkey(
    home: Path, name: str, passkey: Passkey, added: str, new: Mapping[str, Any] | None = None, *, by: str = ""
) -> None:
    """Add a passkey to an operator, or create the operator with the settings in `new`. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        for owner, section in settings.operator.items():
            if any(passkey.id == each.id or passkey.public_key == each.public_key for each in section.passkeys):
                raise CommandFailed("passkey_exists", f"This passkey already belongs to {owner}.")
        if new is None:
            named_operator(settings, name)
        elif name in settings.operator:
            fix = f"Run `remit people invite {name} --add-device`, or invite them under another name."
            raise CommandFailed("operator_exists", f"Operator {name} was added after this invitation.", fix)
        else:
            document.setdefault("operator", {})
            document["operator"][name] = dict(new)
        set_passkeys(document, name, [*_configured_passkeys(settings, name), {**asdict(passkey), "added": added}])

    edit_config(home, edit_document, by=by)


def remove_passkey(home: Path, name: str, code: str, *, by: str = "") -> None:
    """Remove the operator's passkey with that code. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        codes = [each.passkey().code for each in settings.operator[named_operator(settings, name)].passkeys]
        if code not in codes:
            raise CommandFailed(
                "unknown_passkey", f'{name} has no passkey "{code}".', "Run `remit people ls --passkeys`."
            )
        entries = zip(codes, _configured_passkeys(settings, name), strict=True)
        set_passkeys(document, name, [entry for its_code, entry in entries if its_code != code])

    edit_config(home, edit_document, by=by)


def remove_all_passkeys(home: Path, name: str, *, by: str = "") -> list[str]:
    """Remove the operator's passkeys, and return their codes. Raises CommandFailed."""
    codes: list[str] = []

    def edit_document(document: Any, settings: Settings) -> None:
        codes[:] = [each.passkey().code for each in settings.operator[named_operator(settings, name)].passkeys]
        set_passkeys(document, name, [])

    edit_config(home, edit_document, by=by)
    return codes


def require_passkey(home: Path, name: str, *, by: str = "") -> None:
    """Stop the operator's key file from approving. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        origin = settings.console.origin()
        if not any(
            origin in (None, each.origin) for each in settings.operator[named_operator(settings, name)].passkeys
        ):
            fix = f"Create one after `remit login`, or with `remit people invite {name} --add-device`."
            raise CommandFailed(
                "passkey_missing", f"{name} has no passkey for this console, so could not approve.", fix
            )
        document["operator"][name]["key_approves"] = False

    edit_config(home, edit_document, by=by)


def replace_key(home: Path, name: str, public_key: str) -> None:
    """Give an operator another key. What the old one signed is no longer valid. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        document["operator"][named_operator(settings, name)]["key"] = public_key

    edit_config(home, edit_document)


def remove_operator(home: Path, name: str, *, dry_run: bool = False, by: str = "") -> None:
    """Remove an operator, unless nobody else could issue tokens or approve. Raises CommandFailed."""
    fix = f"Add a replacement first. To block a device now, run `remit people remove {name} --passkey CODE`."

    def edit_document(document: Any, settings: Settings) -> None:
        if name not in document.get("operator", {}):  # `settings` lacks someone whose removal is on record
            named_operator(settings, name)
        for role in (OperatorRole.ISSUE, OperatorRole.APPROVE):
            if operators_with_role(settings, role) == (name,):
                raise CommandFailed("operator_needed", f"{name} is the only operator with the {role} role.", fix)
        del document["operator"][name]
        _drop_phone(document, settings, name)

    try:
        if dry_run and is_writable(home):
            _changed_config(home, edit_document)
        else:
            edit_config(home, edit_document, by=by)
    except ConfigError as error:
        raise CommandFailed("operator_needed", f"{name} was not removed: {error.problem}.", fix) from None


def end_phone_alerts(home: Path, name: str) -> None:
    """Stop the alerts to this person's phone, if it gets any. A later phone gets a new topic. Raises CommandFailed."""
    config = load_config(home)
    is_alerted = phone_list(name) in (*config.settings.alerts.notify, *config.settings.audit.notify)
    if is_alerted and phone_owner(config, phone_list(name)):
        edit_config(home, lambda document, settings: _drop_phone(document, settings, name))


def _drop_phone(document: Any, settings: Settings, name: str) -> None:
    for section, lists in (("alerts", settings.alerts.notify), ("audit", settings.audit.notify)):
        if phone_list(name) in lists:
            document[section]["notify"] = [each for each in lists if each != phone_list(name)]


def _configured_passkeys(settings: Settings, name: str) -> list[dict[str, str]]:
    return [each.model_dump() for each in settings.operator[name].passkeys] if name in settings.operator else []


def set_passkeys(document: Any, name: str, entries: list[dict[str, str]]) -> None:
    array = tomlkit.array()
    array.extend(entries)
    document["operator"][name]["passkeys"] = array.multiline(bool(entries))


def administrator_name(config: Config, named: str | None) -> str:
    """Return the owner of the named or default key, or "" without one: changing access needs no key.

    Raises CommandFailed or KeyFileError if a key was named and cannot be used.
    """
    try:
        return operator_with_key(config, named).name
    except CommandFailed, KeyFileError:
        if named is not None:
            raise
        return ""


def possible_authors(config: Config) -> list[str]:
    """Return who runs this command, or everyone with a key file if their keys do not tell."""
    if name := administrator_name(config, None):
        return [name]
    return [name for name, person in config.settings.operator.items() if person.key and not person.is_locked_out]


def shell_author(config: Config, named: str | None = None) -> str:
    """Return who runs this command, for the audit trail: the owner of their key, or else their login."""
    if name := administrator_name(config, named):
        return PERSON + name
    with suppress(KeyError, OSError):  # a container's user may have no name
        return f"login:{environment_variable('SUDO_USER') or getpass.getuser()}"
    return "login:unknown"


def edit_config(home: Path, change: Callable[[Any, Settings], None], *, by: str = "") -> None:
    """Change remit.toml. The audit trail names `by`, or else whoever runs this command. Raises CommandFailed."""
    path = (home / CONFIG_NAME).resolve()
    unwritable = CommandFailed("config_not_writable", f"Cannot write {path}.", "Run this as the owner of that file.")
    if not is_writable(home):
        raise unwritable
    # Without the lock, a concurrent enrollment could write back an operator who was just removed.
    with config_lock(home):
        status, settings = path.stat(), load_settings_as_written(home)
        config = Config(home=home, settings=settings, log_level="info", token_file=None)
        try:
            replace_file(path, _changed_config(home, change), mode=stat.S_IMODE(status.st_mode))
        except KeyFileError:
            raise unwritable from None
        with suppress(PermissionError):  # workers may read the file as its owner or through its group
            os.chown(path, status.st_uid, status.st_gid)
        before, after = configured_access(settings), configured_access(load_settings_as_written(home))
        if before != after:
            save_edit(home, by or shell_author(config), before, after)


def preview_edit(home: Path, change: Callable[[Any, Settings], None]) -> Settings:
    """Return the settings that `edit_config` would write. Raises CommandFailed or ConfigError."""
    path = home / CONFIG_NAME
    return parse_settings(files.decode(_changed_config(home, change), path), path)


def _changed_config(home: Path, change: Callable[[Any, Settings], None]) -> bytes:
    path = (home / CONFIG_NAME).resolve()
    text = files.read_text(path, bytes_max=CONFIG_BYTES_MAX)
    settings = without_removed(parse_settings(text, path), home)
    changed = edited_config(path, lambda document: change(document, settings))
    expected = tomllib.loads(text)
    change(expected, settings)
    if tomllib.loads(changed.decode()) != expected:
        fix = "Write each operator as an [operator.NAME] section and try again."
        raise CommandFailed("config_not_writable", f"Cannot edit the operators in {path} safely.", fix)
    return changed
