"""Describes the access that remit.toml gives, and keeps each edit of it in a file until the journal has recorded it.

The file lets an edit name its author without an open journal. Without it, the change is recorded without an author.
"""

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from pydantic import BaseModel, ValidationError

from _remit import platform
from capabilities.errors import KeyFileError
from server.configuration.loader import CONFIG_NAME
from server.configuration.settings import Settings
from server.machine import SystemClock, UlidGenerator

PASSKEY: Final = "passkey "
"""Starts the name of a passkey's setting, which its code completes."""
TEAM: Final = "[team]"
_PREFIX: Final = ".access-edit"
_NOT_ACCESS: Final = {"host", "port", "backup_folder", "backups_kept"}
Access = dict[str, dict[str, str]]
"""Each setting as JSON, by person or by section. A section's name is in brackets."""


class AccessEdit(BaseModel, frozen=True):
    """One edit of remit.toml."""

    by: str
    at_ms: int
    before: Access
    after: Access


def configured_access(settings: Settings) -> Access:
    """Return the settings that give access. Defaults are left out, so that a release can add keys."""
    access = {TEAM: {"is_configured": "true", **_settings_of(settings.team, _NOT_ACCESS)}}
    if settings.sso is not None:
        access["[sso]"] = _settings_of(settings.sso)
    if policy := _settings_of(settings.policy):
        access["[policy]"] = policy
    for name, client in settings.client.items():
        access[f"[client.{name}]"] = _settings_of(client)
    for name, webhook in settings.webhook.items():
        secret_files = {"url_file", "secret_file", "old_secret_file", "header_file"}
        access[f"[webhook.{name}]"] = _settings_of(webhook, secret_files)
    for name, person in settings.operator.items():
        passkeys = {PASSKEY + each.passkey().code: json.dumps(each.origin) for each in person.passkeys}
        rights = _settings_of(person, {"passkeys", "invited_by"})
        access[name] = {**rights, "roles": json.dumps(sorted(person.roles)), **passkeys}
    return access


def is_person(subject: str) -> bool:
    """Whether a key of `Access` names a person."""
    return not subject.startswith("[")


def _settings_of(section: BaseModel, left_out: set[str] | None = None) -> dict[str, str]:
    values: Mapping[str, Any] = section.model_dump(mode="json", exclude_defaults=True, exclude=left_out)
    return {name: json.dumps(value, sort_keys=True) for name, value in values.items()}


@contextmanager
def config_lock(home: Path) -> Iterator[None]:
    """Keep other processes from editing remit.toml. Raises OSError."""
    lock = os.open((home / CONFIG_NAME).resolve().with_name(f".{CONFIG_NAME}.lock"), os.O_CREAT | os.O_RDWR, 0o600)
    try:
        platform.lock_file(lock, wait=True)
        with suppress(PermissionError):  # root's lock must not shut out the file's owner
            owner = (home / CONFIG_NAME).stat()
            os.chown(lock, owner.st_uid, owner.st_gid)
        yield
    finally:
        os.close(lock)


def save_edit(home: Path, by: str, before: Access, after: Access) -> None:
    """Keep an edit for the journal. The caller holds `config_lock`."""
    from server.configuration.sso.memberships import write_private_file  # most commands edit nothing

    clock = SystemClock()
    edit = AccessEdit(by=by, at_ms=clock.now_ms(), before=before, after=after)
    with suppress(OSError, KeyFileError):  # the edit has been made, and comparing the file still reveals it
        write_private_file(home, UlidGenerator(clock).new(_PREFIX), edit.model_dump_json().encode())


def has_edits(home: Path) -> bool:
    """Whether an edit waits for the journal."""
    return any(home.glob(f"{_PREFIX}_*"))


def take_edits(home: Path) -> list[AccessEdit]:
    """Return the waiting edits, oldest first, and delete their files. The caller holds `config_lock`."""
    edits = []
    for file in sorted(home.glob(f"{_PREFIX}_*")):
        with suppress(OSError, ValidationError):
            content = file.read_bytes()
            file.unlink()
            edits.append(AccessEdit.model_validate_json(content))
    return edits
