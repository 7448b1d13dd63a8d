"""Remembers the client entries that `remit wrap --from` took out, and recognizes entries of wrapped servers."""

import os
import re
import shutil
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Literal
from urllib.parse import parse_qsl

from pydantic import BaseModel, Field, ValidationError

from _remit import platform
from _remit.urls import origin_of
from adapters.upstream.calls import with_query
from adapters.upstream.programs import current_program
from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.configuration.loader import Config, ConfigError
from server.exits import CommandFailed
from server.intents.loading import server_text
from server.setup.clients.documents import Table
from server.setup.clients.edits import AddedSetting, add_setting, with_shared_containers
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile

_PACKAGE_VERSION: Final = re.compile(r"(@|==)(latest|\d+(\.\d+){0,2})$")
RECORD: Final = "secrets/client-entries.json"
"""The entries contain the servers' secrets."""
ShellChoice = Literal["launcher", "sandbox", "open"]


class ClientTable(BaseModel, frozen=True):
    """A table of servers in a client's file."""

    client: McpHost
    file: Path
    table: Table


class MovedEntry(BaseModel, frozen=True):
    """The original entry of a wrapped server. `following` names the entries that came after it.

    with_comments: `written` has the comments around it. Releases up to 0.12.0 left those in the file.
    """

    server: str
    place: ClientTable
    name: str
    written: str = Field(repr=False)
    following: tuple[str, ...]
    with_comments: bool = False


class MovedEntries(BaseModel):
    """`remit_added` lists the tables in which Remit's entry was not there before, and `settings` its other edits.

    `unconfined` lists the clients for which the user has chosen --no-confine. `shells` has the answer to the
    question whether to confine a client's shell.
    """

    entries: list[MovedEntry] = Field(default_factory=list)
    remit_added: list[ClientTable] = Field(default_factory=list)
    settings: list[AddedSetting] = Field(default_factory=list)
    unconfined: list[McpHost] = Field(default_factory=list)
    shells: dict[McpHost, ShellChoice] = Field(default_factory=dict)

    @classmethod
    def of(cls, home: Path) -> MovedEntries:
        """Raises CommandFailed."""
        try:
            return cls.model_validate_json((home / RECORD).read_bytes()) if (home / RECORD).exists() else cls()
        except ValidationError:
            fix = "It holds your clients' original entries. Restore it from a backup, or move it away."
            raise CommandFailed("damaged", f"{home / RECORD} is damaged.", fix) from None

    def add_setting(self, file: ClientFile, setting: AddedSetting) -> None:
        """Add a setting to the file, and remember it. Neither is saved. Raises CommandFailed."""
        others = [each for each in self.settings if each.place != setting.place]
        self.settings = [*others, with_shared_containers(add_setting(file, setting), others)]

    def save(self, home: Path) -> None:
        if self.entries or self.remit_added or self.settings or self.unconfined or self.shells:
            (home / RECORD).parent.mkdir(mode=0o700, exist_ok=True)
            replace_file(home / RECORD, self.model_dump_json(indent=2).encode(), mode=PRIVATE_MODE)
        else:
            (home / RECORD).unlink(missing_ok=True)


@contextmanager
def wrap_lock(home: Path) -> Iterator[None]:
    """Exclude other commands that add or remove a server."""
    with (home / "wrap.lock").open("a") as lock:
        platform.lock_file(lock.fileno(), wait=True)
        yield


@dataclass(frozen=True, kw_only=True)
class Connection:
    """How a server is reached, with its secrets filled in."""

    command: Sequence[str] = field(default=(), repr=False)
    env: Mapping[str, str] = field(default_factory=dict, repr=False)
    directory: Path | None = None
    url: str = field(default="", repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)

    def reaches_same_server(self, wrapped: Connection) -> bool:
        """Compare the program's name and arguments, or the URL. Wrapping makes paths absolute."""
        if self.url or wrapped.url:
            return _url_parts(self.url) == _url_parts(wrapped.url)
        ours, theirs = (_significant_words(each.command) for each in (self, wrapped))
        return len(ours) == len(theirs) and all(map(self._is_same_word, ours, theirs))

    def is_same(self, wrapped: Connection) -> bool:
        """Also compare the program's folder, the settings and the credentials."""
        ours, theirs = ({name.lower(): value for name, value in each.headers.items()} for each in (self, wrapped))
        same_env = self.env.keys() == wrapped.env.keys() and all(
            self._is_same_word(value, wrapped.env[name]) for name, value in self.env.items()
        )
        same_program = self._program_folder() == wrapped._program_folder()
        return self.reaches_same_server(wrapped) and same_program and ours == theirs and same_env

    def has_same_program_or_origin(self, wrapped: Connection) -> bool:
        """Whether this may get the other's secrets.

        A launcher such as npx names the real program among its arguments, so these may differ only in flags, in a
        package's version, or by additions at the end.
        """
        if self.url or wrapped.url:
            return origin_of(self.url).lower() == origin_of(wrapped.url).lower()
        if not (self.command and wrapped.command) or self._program_folder() != wrapped._program_folder():
            return False
        return all(map(self._is_same_word, _argument_values(self.command), _argument_values(wrapped.command)))

    def _program_folder(self) -> str | None:
        """The program's own link is not followed: two virtual environments link to one interpreter."""
        if not self.command:
            return None
        program = current_program(self.command[0], os.pathsep.join(os.get_exec_path()))
        found = os.path.join(self.directory or "", program) if "/" in program else shutil.which(program)
        return os.path.realpath(os.path.dirname(found)) if found else None

    def _is_same_word(self, ours: str, theirs: str) -> bool:
        option, equals, value = ours.partition("=") if ours.startswith("-") else ("", "", ours)
        return theirs in (ours.strip(), ours, option + equals + os.path.abspath(Path(self.directory or "", value)))


def _url_parts(url: str) -> tuple[str, list[tuple[str, str]]]:
    base, _, query = url.partition("?")
    return base.rstrip("/"), sorted(parse_qsl(query))


def _significant_words(command: Sequence[str]) -> list[str]:
    return [*map(os.path.basename, command[:1]), *(word for word in command[1:] if word not in ("-y", "--yes"))]


def _argument_values(command: Sequence[str]) -> list[str]:
    """Return the program's name, its arguments and the values of its options, without the versions of packages."""
    values = (word.partition("=")[2] if word.startswith("-") else word for word in _significant_words(command))
    return [_PACKAGE_VERSION.sub("", value) for value in values if value]


def wrapped_systems(config: Config) -> Iterator[tuple[str, dict[str, Any], dict[str, Any]]]:
    """Yield the name, the file and each `[systems]` table of the wrapped servers. Broken files are skipped."""
    for name, section in config.settings.intent.items():
        with suppress(ConfigError, ValueError, AttributeError):
            file = tomllib.loads(server_text(config, name, config.path(section.file or "")) or "")
            yield from ((name, file, system) for system in file.get("systems", {}).values() if isinstance(system, dict))


def wrapped_connections(config: Config) -> Iterator[tuple[str, Connection]]:
    """Yield how each wrapped server is reached."""
    for name, file, system in wrapped_systems(config):
        yield name, connection_of(config, name, file, system)


def connection_of(config: Config, name: str, file: Mapping[str, Any], system: Mapping[str, Any]) -> Connection:
    """Return how one system of a wrapped server is reached in its first place."""
    section = config.settings.intent[name]
    settings = next(iter(section.places().values())).model_dump()

    def value_of(found: re.Match[str]) -> str:
        if found[1] == "secrets":
            with suppress(ConfigError):
                sources = (settings.get(f"{found[2]}_{kind}") for kind in ("file", "env"))
                return config.secret(f"intent.{name}", found[2], *sources).value
        return str(settings.get(found[2], found[0])) if found[1] else "$"

    def render(template: object) -> str:
        return re.sub(r"\$\{(?:(secrets|settings)\.(\w+)|'\$')\}", value_of, str(template))

    headers = {**system.get("headers", {})}
    headers |= {"Authorization": f"Bearer {system['bearer']}"} if "bearer" in system else {}
    return Connection(
        command=list(map(render, system.get("command", ()))),
        env={key: render(value) for key, value in system.get("env", {}).items()},
        directory=config.path(section.file or "").parent / str(file.get("directory", "")),
        url=with_query(render(system.get("url", "")), {k: render(v) for k, v in system.get("query", {}).items()}),
        headers={key: render(value) for key, value in headers.items()},
    )
