"""Chooses, writes and deletes the files of secrets, without damaging one that something else uses.

The usual name of a file proves nothing: `[github]` and a wrapped server named github both expect
`secrets/github.token`. So every value of the configuration counts as a possible reference, whatever its key is called.
"""

import itertools
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from _remit import files
from capabilities.keyfile import SCRIPT_START, is_script
from server.configuration.loader import (
    CONFIG_BYTES_MAX,
    DATABASE_URL_FILE_VARIABLE,
    TOKEN_FILE_VARIABLE,
    Config,
    ConfigError,
    environment_variable,
    load_settings_as_written,
)

type Setting = tuple[str, ...]
"""A key or a table of remit.toml, such as `("intent", "github", "token_file")`."""

_FILE_VARIABLES: Final = (DATABASE_URL_FILE_VARIABLE, TOKEN_FILE_VARIABLE)


def choose_secret_file(home: Path, setting: Setting, usual: str, content: bytes) -> str:
    """Return the file that may hold this setting's secret: `usual`, or else the first of `usual.2`, `usual.3`...

    If the setting names a script that prints this secret, that is returned, and the caller must not write to it.
    """
    named = dict(_configured_values(home)).get(setting)
    if named and is_script(home / os.path.expanduser(named)) and _prints(home, setting, named, content):
        return named
    numbered = (f"{usual}.{number}" for number in itertools.count(2))
    return next(name for name in itertools.chain([usual], numbered) if _may_write(home, setting, name, content))


def save_secret(home: Path, setting: Setting, usual: str, content: bytes) -> str:
    """Write the secret, and return the file that the setting must name. Raises KeyFileError."""
    from server.configuration.sso.memberships import write_private_file  # most commands save no secret

    name = choose_secret_file(home, setting, usual, content)
    if needs_writing(home, name):
        write_private_file(home, name, content)
    return name


def needs_writing(home: Path, name: str) -> bool:
    """A link or a script is chosen only if it already gives the secret."""
    file = home / os.path.expanduser(name)
    return not (file.is_symlink() or is_script(file))


def delete_unused_secret(home: Path, name: str | None, usual: str) -> None:
    """Delete a file that remit.toml no longer names. One that Remit did not choose for `usual` stays."""
    if name is None or not re.fullmatch(rf"{re.escape(usual)}(\.\d+)?", name):
        return
    if not is_script(home / name) and not is_in_use(home, home / name):
        (home / name).unlink(missing_ok=True)


def is_in_use(home: Path, file: Path, *, except_by: Setting | None = None) -> bool:
    """Whether the configuration refers to the file, under any spelling or through a link. Raises ConfigError."""
    for setting, value in _configured_values(home):
        if except_by is not None and setting[: len(except_by)] == except_by:
            continue
        if _is_same_file(home, value, file) or _mentions(home, value, file):
            return True
        is_intent_file = len(setting) == 3 and setting[0] == "intent" and setting[2] == "file"
        if is_intent_file and _mentions(home, _intent_text(home, value), file):
            return True
    return False


def _may_write(home: Path, setting: Setting, name: str, content: bytes) -> bool:
    file = home / name
    # Some writers keep a file's mode, so text from a form must not become the content of an executable one.
    if is_script(file) or (content.startswith(SCRIPT_START) and os.access(file, os.X_OK)):
        return False
    is_named_by_setting = _is_same_file(home, dict(_configured_values(home)).get(setting, ""), file)
    if is_named_by_setting and _holds(file, content):
        return True
    if is_in_use(home, file, except_by=setting):
        return False
    if file.is_symlink():  # it leads to a file that somebody keeps for another purpose too
        return False
    # Another program may read a file that nothing here names.
    return is_named_by_setting or not file.exists() or _holds(file, content)


def _prints(home: Path, setting: Setting, script: str, content: bytes) -> bool:
    config = Config(home=home, settings=load_settings_as_written(home), log_level="info", token_file=None)
    try:
        secret = config.secret(".".join(setting[:-1]), setting[-1].removesuffix("_file"), script, None)
    except ConfigError:
        return False
    return secret.value.encode() == content.strip()


def _holds(file: Path, content: bytes) -> bool:
    try:
        return file.read_bytes() == content
    except OSError:
        return False


def _configured_values(home: Path) -> Iterator[tuple[Setting, str]]:
    """Yield each text in the settings with its key. Defaults count, since they name files too."""
    yield from _texts_in((), load_settings_as_written(home).model_dump())
    for variable in _FILE_VARIABLES:
        if value := environment_variable(variable):
            yield (variable,), os.path.abspath(os.path.expanduser(value))


def _texts_in(setting: Setting, value: object) -> Iterator[tuple[Setting, str]]:
    if isinstance(value, str):
        yield setting, value
    elif isinstance(value, dict):
        for key, member in value.items():
            yield from _texts_in((*setting, key), member)
    elif isinstance(value, list | tuple):
        for member in value:
            yield from _texts_in(setting, member)


def _is_same_file(home: Path, value: str, file: Path) -> bool:
    with suppress(OSError, ValueError):  # most values are not paths
        named = home / os.path.expanduser(value)
        # The first test also covers a file that does not exist yet, and the second a disk that ignores case.
        return os.path.realpath(named) == os.path.realpath(file) or named.samefile(file)
    return False


def _mentions(home: Path, text: str, file: Path) -> bool:
    """Find the file inside a longer text, such as `--key=/srv/remit/secrets/shop.key` or a database URL."""
    name = Path(os.path.relpath(file, home)).as_posix()
    return re.search(rf"(?<![\w.-]){re.escape(name)}(?![\w.-])", text) is not None


def _intent_text(home: Path, name: str) -> str:
    """A server's command or environment can name a secret's file."""
    try:
        return files.read_text(home / os.path.expanduser(name), bytes_max=CONFIG_BYTES_MAX)
    except files.FileError, OSError:
        return ""
