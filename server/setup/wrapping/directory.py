"""Chooses the folder in which a stdio server runs.

Servers resolve relative file names in that folder, and many confine their tools to it. It must not contain the home,
or a tool could read the signing keys or overwrite the settings.
"""

import os
import re
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final

from server.configuration.isolation import isolated_home
from server.exits import CommandFailed

_LAUNCHER: Final = re.compile(r"bunx?|cargo|deno|docker|go|np[mx]|pipx|pnp[mx]|podman|poetry|python[\d.]*|uvx?|yarn")
_FOLDER_OPTIONS: Final = ("--cwd", "--dir", "--directory", "--prefix", "--project")


def contains_home(folder: Path, home: Path) -> bool:
    """Whether a server that runs in this folder has the home's files below it."""
    return home.resolve().is_relative_to(folder.resolve())


def separate_directory(home: Path, name: str) -> Path | None:
    """Return a folder beside the home if the server must not run in the current one, or the home is isolated."""
    if not (isolated_home(home) or contains_home(Path.cwd(), home) or Path.cwd().is_relative_to(home.resolve())):
        return None
    return own_directory(home, name)


def own_directory(home: Path, name: str) -> Path:
    """Return the server's folder beside the home."""
    return Path(f"{os.path.abspath(home)}-servers", name)


def create_directory(folder: Path) -> None:
    """Raises CommandFailed."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        problem = f"Cannot create {folder}, in which the server would run: {error.strerror}."
        fix = "Run this command in a folder that does not contain the home, with --home DIR."
        raise CommandFailed("folder_unusable", problem, fix) from None


def with_absolute_paths(command: Sequence[str]) -> list[str]:
    """Return a command's arguments with its relative paths made absolute, so that they also work from another folder.

    A launcher's first operand is a package, module or subcommand, even if a folder has the same name.
    """
    words, expects_name = [], bool(_LAUNCHER.fullmatch(os.path.basename(command[0])))
    for before, word in pairwise(command):
        option, equals, value = word.partition("=") if word.startswith("-") else ("", "", word)
        is_option_value = bool(equals) or before in _FOLDER_OPTIONS
        words.append(f"{option}{equals}{absolute_if_path(value, may_be_folder=is_option_value or not expects_name)}")
        expects_name = expects_name and (bool(option) or is_option_value)
    return words


def absolute_if_path(text: str, *, may_be_folder: bool = False) -> str:
    """Return an absolute path if the text is a relative one. A bare name must be that of an existing file."""
    if not text or os.path.isabs(text):
        return text
    exists = os.path.exists(text) and (may_be_folder or "." in text or "/" in text)
    return os.path.abspath(text) if exists or text.startswith(("./", "../")) else text
