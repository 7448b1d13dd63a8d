"""Saves a site's settings and secrets in an existing home."""

import itertools
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from capabilities.keyfile import create_private_file
from server.configuration.secret_files import is_in_use
from server.configuration.settings import Settings
from server.operations.people.operator_config import edit_config


@dataclass(frozen=True, slots=True)
class TableChange:
    """New values for one table of remit.toml. A list is added to the existing one, and other keys stay.

    `secrets` maps a name such as `token` to its value. Each is saved in a file, which `token_file` then names.
    """

    path: tuple[str, ...]
    values: Mapping[str, Any]
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)


def save_changes(home: Path, changes: list[TableChange]) -> None:
    """Apply all changes or none. Raises CommandFailed, ConfigError or KeyFileError."""
    secret_files: dict[tuple[str, ...], str] = {}
    with ExitStack() as undo:
        for change in changes:
            for name, value in change.secrets.items():
                secret_files[*change.path, name] = _save_secret(home, f"{change.path[-1]}.{name}", value, undo)
        edit_config(home, partial(_apply, changes, secret_files))
        undo.pop_all()


def _save_secret(home: Path, name: str, value: str, undo: ExitStack) -> str:
    """No file is overwritten, because another table may name it, and the edit may still be refused."""
    folder = home / "secrets"
    content = f"{value}\n".encode()
    names = itertools.chain([name], (f"{name}.{number}" for number in itertools.count(2)))
    file = next(each for each in map(folder.joinpath, names) if _is_free_or_holds(home, each, content))
    if not file.exists():
        folder.mkdir(mode=0o700, exist_ok=True)
        create_private_file(file, content)
        undo.callback(file.unlink)
    return f"secrets/{file.name}"


def _is_free_or_holds(home: Path, file: Path, content: bytes) -> bool:
    if file.exists():
        return file.read_bytes() == content
    return not is_in_use(home, file)  # the table that names it would send this secret to its own system


def _apply(
    changes: list[TableChange], secret_files: Mapping[tuple[str, ...], str], document: Any, settings: Settings
) -> None:
    for change in changes:
        table = document
        for name in change.path:
            if name not in table:
                table[name] = {}
            table = table[name]
        for key, value in change.values.items():
            table[key] = list(dict.fromkeys([*table.get(key, ()), *value])) if isinstance(value, list) else value
        for name in change.secrets:
            table[f"{name}_file"] = secret_files[*change.path, name]
            table.pop(f"{name}_env", None)
