"""Adds single settings to a client's files, and takes them back without touching the rest of the text."""

import json
from collections.abc import Iterable
from copy import deepcopy
from pathlib import Path
from typing import Any, Literal

import tomlkit
from pydantic import BaseModel

from _remit.error_codes import ErrorCode
from server.exits import CommandFailed
from server.setup.clients import setting_text
from server.setup.clients.documents import Table, list_at, table_at
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile


class AddedSetting(BaseModel, frozen=True):
    """A value that Remit put into a client's file.

    purpose: `connect` lets the client start Remit, `allow` ends its prompts, and `placeholder` stands in for `server`.
        `deny` and `sandbox` keep the agent from the home.
    is_item: whether the value is an item of the list at `keys`. It becomes the first, unless `is_last`.
    existing: how many of the keys were there before, or -1 if the file was not.
    was_blank: whether the JSON file had no object before.
    """

    client: McpHost
    file: Path
    keys: Table
    value: Any
    purpose: Literal["connect", "allow", "placeholder", "deny", "sandbox"]
    is_item: bool = False
    is_last: bool = False
    server: str | None = None
    existing: int = 0
    was_blank: bool = False

    @property
    def confines(self) -> bool:
        return self.purpose in ("deny", "sandbox")

    @property
    def place(self) -> tuple[Path, Table, Any]:
        """What tells this setting from the others. One list can hold several."""
        return self.file, self.keys, json.dumps(self.value) if self.is_item else None


def is_present(file: ClientFile, setting: AddedSetting) -> bool:
    if setting.is_item:
        return setting.value in list_at(file.document, setting.keys)
    return bool(table_at(file.document, setting.keys[:-1]).get(setting.keys[-1]) == setting.value)


def add_setting(file: ClientFile, setting: AddedSetting) -> AddedSetting:
    """Return what to remember. A value that the user has set is never replaced. Raises CommandFailed."""
    keys = setting.keys
    existing = next((n for n, key in enumerate(keys) if key not in table_at(file.document, keys[:n])), len(keys))
    current = table_at(file.document, keys[: existing - 1]).get(keys[existing - 1]) if existing else {}
    was_blank = not file.is_toml and not setting_text.has_json_object(file.text)
    expected = deepcopy(file.document)
    if existing == len(keys) and setting.is_last and current and isinstance(current, list):
        list_at(expected, keys).append(setting.value)
        file._accept([setting_text.with_last_item(file.text, keys, setting.value)], expected, keys)
    elif existing == len(keys) and setting.is_item and isinstance(current, list):
        list_at(expected, keys).insert(0, setting.value)
        file._accept([setting_text.with_item(file.text, keys, setting.value)], expected, keys)
    elif existing == len(keys) or not isinstance(current, dict):
        problem = f"{file.path} already sets {'.'.join(keys[:existing])} to another value."
        raise CommandFailed(
            ErrorCode.CONFLICT, problem, f"Set {'.'.join(keys)} to {json.dumps(setting.value)} by hand."
        )
    elif file.is_toml:
        _put_toml(file, keys, setting.value, existing)
    else:
        value = setting_text.nested(keys[existing + 1 :], [setting.value] if setting.is_item else setting.value)
        table_at(expected, keys[:existing])[keys[existing]] = value
        text = setting_text.with_empty_object(file.text) if was_blank else file.text
        file._accept([setting_text.with_member(text, keys[:existing], keys[existing], value)], expected, keys)
    return setting.model_copy(update={"existing": existing if file.path.exists() else -1, "was_blank": was_blank})


def with_shared_containers(setting: AddedSetting, earlier: Iterable[AddedSetting]) -> AddedSetting:
    """Note what earlier settings created to hold this one too. Whichever is removed last then removes that."""
    for other in earlier:
        depth = other.existing + 1
        is_shared = other.was_blank or other.keys[:depth] == setting.keys[:depth]
        if other.file == setting.file and is_shared:
            existing = min(setting.existing, other.existing)
            was_blank = setting.was_blank or other.was_blank
            setting = setting.model_copy(update={"existing": existing, "was_blank": was_blank})
    return setting


def remove_setting(file: ClientFile, setting: AddedSetting) -> None:
    """Also remove what was created to hold it. A value that the user has changed stays. Raises CommandFailed."""
    if not is_present(file, setting):
        return
    keys = setting.keys
    if setting.is_item:
        expected = deepcopy(file.document)
        list_at(expected, keys).remove(setting.value)
        file._accept([setting_text.without_item(file.text, keys, setting.value)], expected, keys)
    else:
        _take_out(file, keys)
    for depth in reversed(range(max(setting.existing, 0), len(keys))):
        if table_at(file.document, keys[:depth]).get(keys[depth]) in ([], {}):
            _take_out(file, keys[: depth + 1])
    if setting.was_blank and not file.document:
        file._accept([setting_text.without_empty_object(file.text), file.text], {}, ())
    file.is_disposable |= setting.existing < 0


def _put_toml(file: ClientFile, keys: Table, value: Any, existing: int) -> None:
    table, name = keys[:-1], keys[-1]
    if isinstance(value, dict):  # a server's entry
        file.put(table, name, file.written(table, name, value))
        return
    expected = deepcopy(file.document)
    table_at(expected, keys[:existing]).update(setting_text.nested(keys[existing:], value))
    if not table:
        text = setting_text.with_top_level_key(file.text, name, value)
    elif existing < len(table):
        text = setting_text.with_table(file.text, keys, value)
    else:
        document = tomlkit.parse(file.text)
        table_at(document, table)[name] = value
        text = tomlkit.dumps(document)
    file._accept([text], expected, keys)


def _take_out(file: ClientFile, keys: Table) -> None:
    table, name = keys[:-1], keys[-1]
    expected = deepcopy(file.document)
    value = table_at(expected, table).pop(name)
    if not file.is_toml:
        file._accept([setting_text.without_member(file.text, table, name)], expected, table)
    elif isinstance(value, dict) and value:  # a server's entry
        file.take_out(table, name)
    else:
        document = tomlkit.parse(file.text)
        del table_at(document, table)[name]
        texts = [setting_text.without_header(file.text, keys), tomlkit.dumps(document)]
        file._accept(texts, expected, table)
