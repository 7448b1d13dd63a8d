"""Adds Remit's entry to an MCP client's configuration file, after saving a backup outside the project.

People edit these files by hand, so the rest of the text stays as it is, including comments, trailing commas, line
endings and the encoding. A file that cannot be parsed is not changed.
"""

import glob
import json
import re
import shutil
import stat
import sys
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any, Final

import tomlkit
from tomlkit.items import InlineTable

from _remit import files as _files
from _remit.error_codes import ErrorCode
from _remit.platform import POSIX
from capabilities.keyfile import PRIVATE_MODE, create_private_file, replace_file
from server.configuration.loader import folder_from_environment
from server.exits import CommandFailed, ExitCode
from server.setup.clients.config import _windows_launcher
from server.setup.clients.profiles import PROFILES, SERVER, McpHost, UserFolders
from server.setup.clients.wsl import windows_folder

BYTES_MAX: Final = 256 * 1024 * 1024
_STRING: Final = r'"(?>[^"\\]++|\\.)*+"'
_CONNECTION_KEYS: Final = frozenset(
    {"type", "command", "args", "url", "httpUrl", "headers", "headersHelper"}
    | {"bearer_token_env_var", "http_headers", "env_http_headers"}  # Codex
)
"""The keys of an existing entry that are replaced. The user's other settings, such as timeouts, stay."""


@dataclass(frozen=True, slots=True)
class InstalledConfig:
    """The client's file, and the copy of its previous content if that changed."""

    file: Path
    backup: Path | None
    created_folder: bool = False

    def summary(self) -> str:
        """Tell the user what happened and what to do next."""
        saved = f" (backup: {self.backup})" if self.backup else ""
        warning = (
            f" Warning: {self.file.parent} did not exist, so the client may not be installed or may read another "
            "file. Name that file with --install-in."
        )
        step = "Restart the client to load it."
        if self.file.name == "claude_desktop_config.json":
            step = (
                "Quit Claude Desktop first whenever you install, because it can overwrite the entry while it runs. If "
                "it is running now, quit it completely and run this command again. Then start it."
            )
        return f"Remit is configured in {self.file}{saved}. {step}{warning * self.created_folder}"


def config_file_of(host: McpHost) -> Path:
    """Return the client's configuration file for all of this user's projects. Raises CommandFailed."""
    if not PROFILES[host].has_user_file:
        raise CommandFailed(
            ErrorCode.USAGE, f"{host} has no standard configuration file.", "Add --install-in FILE.", ExitCode.USAGE
        )
    return PROFILES[host].user_file(_user_folders(host))


def _user_folders(host: McpHost) -> UserFolders:
    home = Path.home()
    xdg_config = folder_from_environment("XDG_CONFIG_HOME") or home / ".config"
    applications = home / "Library/Application Support" if sys.platform == "darwin" else xdg_config
    is_windows = bool(_windows_launcher(host))
    if is_windows:
        home = windows_folder("USERPROFILE")
        applications = windows_folder("APPDATA")
    elif not POSIX:
        is_windows = True
        applications = folder_from_environment("APPDATA") or home / "AppData/Roaming"
    return UserFolders(
        home=home,
        applications=applications,
        xdg_config=xdg_config,
        from_variable=folder_from_environment,
        is_windows=is_windows,
    )


def install(host: McpHost, configuration: Mapping[str, Any], file: Path, home: Path) -> InstalledConfig:
    """Merge the result of `config.client_configuration` into the file. Raises CommandFailed, OSError.

    The backup goes into `home`, because it holds the secrets of the client's other servers.
    """
    file = file.expanduser().resolve()  # keeps a link into a dotfiles repository intact
    before = _files.read_bytes(file, bytes_max=BYTES_MAX) if file.exists() else b""
    encoding = json.detect_encoding(before)
    try:
        text = before.decode(encoding)
        merge = _merged_toml if PROFILES[host].is_toml else _merged_json
        merged = merge(text, configuration)
    except (ValueError, RecursionError) as error:
        fix = "The file was not changed. Correct it, or run the command without --install to print the entry."
        raise CommandFailed("client_config_invalid", f"Cannot add Remit to {file}: {error}.", fix) from None
    collect_own_backups(home, file)
    if merged == text:
        return InstalledConfig(file, None)
    if 0 < text.count("\r\n") == text.count("\n"):
        merged = re.sub(r"\r?\n", "\r\n", merged)
    created_folder = not file.parent.exists()
    file.parent.mkdir(parents=True, exist_ok=True)
    backup = _new_backup_path(home, file) if before else None
    if backup is not None:
        create_private_file(backup, before)
    replace_file(file, merged.encode(encoding), mode=stat.S_IMODE(file.stat().st_mode) if before else PRIVATE_MODE)
    return InstalledConfig(file, backup, created_folder)


def collect_own_backups(home: Path, file: Path) -> list[Path]:
    """Move the copies that releases up to 0.13.0 left beside the client's file into the home."""
    moved = []
    file = file.resolve()
    for backup in sorted(file.parent.glob(f"{glob.escape(file.name)}.before-remit*")):
        if backup.is_file() and not backup.is_symlink():
            moved.append(target := _new_backup_path(home, file))
            shutil.move(backup, target)
            target.chmod(PRIVATE_MODE)
    return moved


def _new_backup_path(home: Path, file: Path) -> Path:
    folder = home / "backups"
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    paths = (folder / f"{file.name}.before-remit{f'-{number}' * (number > 1)}" for number in count(1))
    return next(path for path in paths if not path.exists())


def _entry_to_write(document: object, section: str, new: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the entry to write, or None if the document already has it."""
    servers = document.get(section) or {} if isinstance(document, dict) else None
    if not isinstance(servers, dict):
        raise ValueError(f'the file and its "{section}" must be objects')
    old = servers[SERVER] if isinstance(servers.get(SERVER), dict) else {}
    entry = {**new, **{key: value for key, value in old.items() if key not in _CONNECTION_KEYS}}
    if "env" in new and isinstance(entry["env"], dict):
        entry["env"] = new["env"] | entry["env"]
    return None if entry == old else entry


def _merged_toml(text: str, configuration: Mapping[str, Any]) -> str:
    ((section, wanted),) = configuration.items()
    before = tomllib.loads(text)
    if (entry := _entry_to_write(before, section, wanted[SERVER])) is None:
        return text
    document: Any = tomlkit.parse(text)
    servers = document.get(section, {})
    if isinstance(servers, InlineTable):
        servers.setdefault(SERVER, tomlkit.inline_table())
    if SERVER in servers and isinstance(table := servers[SERVER], dict):
        table.update({key: value for key, value in entry.items() if table.get(key) != value})
        for key in set(table) - set(entry):
            del table[key]
        merged = tomlkit.dumps(document)
    else:
        merged = text + "\n" * bool(text) + tomlkit.dumps(configuration)
    if tomllib.loads(merged) != before | {section: {**before.get(section, {}), SERVER: entry}}:
        raise ValueError(f"the layout of {section} is not supported")
    return merged


def _merged_json(text: str, configuration: Mapping[str, Any]) -> str:
    ((section, wanted),) = configuration.items()
    if not _to_strict_json(text).strip():
        text += "\n" * bool(text) + "{}\n"
    strict = _to_strict_json(text)
    document = json.loads(strict)
    if (entry := _entry_to_write(document, section, wanted[SERVER])) is None:
        return text
    root = strict.index("{")
    if isinstance(document.get(section), dict):
        return _with_member(text, strict, _member_spans(strict, root)[section][0], SERVER, entry, depth=2)
    return _with_member(text, strict, root, section, {SERVER: entry}, depth=1)


def _to_strict_json(text: str) -> str:
    """Replace comments and trailing commas with spaces, which gives standard JSON with the same positions."""
    for extra in (r"//[^\r\n]*|/\*.*?\*/", r",(?=\s*[}\]])"):
        text = re.sub(
            f"({_STRING})|{extra}", lambda found: found[1] or re.sub(r"[^\r\n]", " ", found[0]), text, flags=re.S
        )
    return text


def _member_spans(strict: str, brace: int) -> dict[str, tuple[int, int]]:
    """Return where each value of the object that opens at `brace` starts and ends."""
    members, end, key = {}, brace + 1, re.compile(rf"[\s,]*({_STRING})\s*:\s*")
    while found := key.match(strict, end):
        _, end = json.JSONDecoder().raw_decode(strict, found.end())
        members[json.loads(found[1])] = (found.end(), end)
    return members


def _with_member(text: str, strict: str, brace: int, key: str, value: object, depth: int) -> str:
    """Replace the member's value, or insert it as the first member, where no neighbor needs a comma."""
    unit = found[1] if (found := re.search(r'\n([ \t]+)"', text)) else "  "
    written = json.dumps(value, indent=unit, ensure_ascii=False).replace("\n", "\n" + unit * depth)
    members = _member_spans(strict, brace)
    if key in members:
        return text[: members[key][0]] + written + text[members[key][1] :]
    after = "," if members else "\n" + unit * (depth - 1) if text[brace + 1] == "}" else ""
    return f'{text[: brace + 1]}\n{unit * depth}"{key}": {written}{after}{text[brace + 1 :]}'
