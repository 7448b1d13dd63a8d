"""Adds single settings to a client's files, and takes them back without touching the rest of the text."""

from __future__ import annotations

import json
import re
from copy import deepcopy
from pathlib import Path
from typing import Any, Literal

import tomlkit
from pydantic import BaseModel

from _remit.error_codes import ErrorCode
from server._clients.config import McpHost
from server._clients.documents import Table, list_at, table_at
from server._clients.files import _member_spans, _to_strict_json
from server._clients.servers import ClientFile, _comma_after, _members
from server.exits import CommandFailed


class AddedSetting(BaseModel, frozen=True):
    """A value that Remit put into a client's file.

    purpose: `connect` lets the client start Remit, `allow` ends its prompts, and `placeholder` stands in for `server`.
    is_item: whether the value is an item of the list at `keys`.
    existing: how many of the keys were there before, or -1 if the file was not.
    """

    client: McpHost
    file: Path
    keys: Table
    value: Any
    purpose: Literal["connect", "allow", "placeholder"]
    is_item: bool = False
    server: str | None = None
    existing: int = 0


def is_present(file: ClientFile, setting: AddedSetting) -> bool:
    if setting.is_item:
        return setting.value in list_at(file.document, setting.keys)
    return bool(table_at(file.document, setting.keys[:-1]).get(setting.keys[-1]) == setting.value)


def add_setting(file: ClientFile, setting: AddedSetting) -> AddedSetting:
    """Return what to remember. A value that the user has set is never replaced. Raises CommandFailed."""
    keys = setting.keys
    existing = next((n for n, key in enumerate(keys) if key not in table_at(file.document, keys[:n])), len(keys))
    current = table_at(file.document, keys[: existing - 1]).get(keys[existing - 1]) if existing else {}
    if existing == len(keys) and setting.is_item and isinstance(current, list):
        _edit_list(file, keys, setting.value, is_added=True)
    elif existing == len(keys) or not isinstance(current, dict):
        problem = f"{file.path} already sets {'.'.join(keys[:existing])} to another value."
        raise CommandFailed(
            ErrorCode.CONFLICT, problem, f"Set {'.'.join(keys)} to {json.dumps(setting.value)} by hand."
        )
    else:
        value = [setting.value] if setting.is_item else setting.value
        for key in reversed(keys[existing + 1 :]):
            value = {key: value}
        _put(file, keys[:existing], keys[existing], value)
    return setting.model_copy(update={"existing": existing if file.path.exists() else -1})


def remove_setting(file: ClientFile, setting: AddedSetting) -> None:
    """Also remove what was created to hold it. A value that the user has changed stays. Raises CommandFailed."""
    if not is_present(file, setting):
        return
    keys = setting.keys
    if setting.is_item:
        _edit_list(file, keys, setting.value, is_added=False)
    else:
        _take_out(file, keys[:-1], keys[-1])
    for depth in reversed(range(max(setting.existing, 0), len(keys))):
        if table_at(file.document, keys[:depth]).get(keys[depth]) in ([], {}):
            _take_out(file, keys[:depth], keys[depth])
    file.is_disposable |= setting.existing < 0


def _put(file: ClientFile, table: Table, name: str, value: Any) -> None:
    if file.is_toml and len(table) > 1:
        _edit_toml_key(file, table, name, value)
    else:
        file.put(table, name, file.written(table, name, value))


def _take_out(file: ClientFile, table: Table, name: str) -> None:
    if file.is_toml and len(table) > 1:
        _edit_toml_key(file, table, name, None)
    else:
        file.take_out(table, name)
        if not file.is_toml:  # an object that was `{}` before is written that way again
            brace = _members(file.text, table)[0]
            text = file.text[:brace] + re.sub(r"\A\{\s+\}", "{}", file.text[brace:])
            file._accept([text], file.document, table)


def _edit_toml_key(file: ClientFile, table: Table, name: str, value: Any) -> None:
    expected = deepcopy(file.document)
    document = tomlkit.parse(file.text)
    for edited in (table_at(expected, table), table_at(document, table)):
        if value is None:
            del edited[name]
        else:
            edited[name] = value
    file._accept([tomlkit.dumps(document)], expected, table)


def _edit_list(file: ClientFile, keys: Table, item: str, *, is_added: bool) -> None:
    """The item goes first, where no neighbor needs a comma."""
    expected = deepcopy(file.document)
    items = list_at(expected, keys)
    text = file.text
    strict = _to_strict_json(text)
    start, end = _member_spans(strict, _members(text, keys[:-1])[0])[keys[-1]]
    written = json.dumps(item)
    if is_added:
        space = found[0] if (found := re.match(r"\n[ \t]*", text[start + 1 : end])) else ""
        addition = f"{space}{written},{'' if space else ' '}" if items else written
        items.insert(0, item)
        file._accept([text[: start + 1] + addition + text[start + 1 :]], expected, keys)
        return
    items.remove(item)
    position = strict.index(written, start, end)
    head = re.sub(r"\n[ \t]*\Z", "", text[:position])
    after = position + len(written)
    if (comma := _comma_after(text, after)) is not None:
        tail = text[after:comma] + text[comma + 1 :].removeprefix(" ")
    else:
        tail = text[after:]
        if items:
            earlier = strict.rindex(",", start, position)
            head = head[:earlier] + head[earlier + 1 :].rstrip(" ")
    file._accept([head + tail], expected, keys)
