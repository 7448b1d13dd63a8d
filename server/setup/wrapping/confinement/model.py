"""What Remit must know about a client to keep its agent from the home."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Protocol

from _remit.files import FileError
from server.configuration.checkouts import checkout_around
from server.exits import CommandFailed
from server.setup.clients.documents import table_at
from server.setup.clients.edits import AddedSetting, is_present
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile

_NO_SPELLING: Final = re.compile(r"[*?\\{}\x00-\x1f\ud800-\udfff]")


class Confiner(Protocol):
    """The settings of one client. All of them go into the user's file, so that they apply in every project."""

    client: McpHost
    title: str
    costs: str
    """What the user gives up with the sandbox."""
    lost_settings: str
    """What the sandbox changes without `kept_settings`."""

    def settings_file(self) -> Path:
        """Return the user's file."""

    def command_rules(self) -> list[AddedSetting]:
        """Return the rules that refuse `remit approve` and `remit login`."""

    def path_rules(self, home: Path) -> list[AddedSetting]:
        """Return the settings for the home that every installation adds."""

    def switches(self) -> list[AddedSetting]:
        """Return the settings that turn the sandbox on."""

    def sandbox_paths(self, home: Path, databases: Sequence[Path]) -> list[AddedSetting]:
        """Return the paths that are added only with the sandbox."""

    def kept_settings(self, home: Path, file: ClientFile) -> list[AddedSetting]:
        """Return the settings that keep what the user has now, and would lose with the sandbox."""

    def sandbox_obstacle(self, file: ClientFile) -> str | None:
        """Say why the sandbox must not be turned on, and what to do about it."""

    def shared_switches(self, file: ClientFile, removed: Sequence[AddedSetting]) -> list[AddedSetting]:
        """Return the switches without which the rest of the file would be invalid."""

    def why_ignored(self, file: ClientFile) -> str | None:
        """Say why the client does not load a file that Remit can read."""

    def overrides(self, home: Path, projects: Sequence[Path], *, has_sandbox: bool) -> Iterator[tuple[Path, str]]:
        """Yield each file and key that weakens Remit's settings."""


def has_sandbox(confiner: Confiner, file: ClientFile, home: Path) -> bool:
    """Whether the user's file turns the sandbox on, and names the home."""
    wanted = [*confiner.switches(), *confiner.path_rules(home), *confiner.sandbox_paths(home, [])]
    return all(is_present(file, each) for each in wanted)


def allows(file: ClientFile, setting: AddedSetting) -> bool:
    """Whether the user has not given this key another value."""
    return setting.keys[-1] not in table_at(file.document, setting.keys[:-1]) or is_present(file, setting)


def is_hidden(database: Path) -> bool:
    """Whether a confined shell must not read this SQLite file. In a work tree, that would make Git's commands fail."""
    return checkout_around(database) is None


def hidden_files(databases: Sequence[Path]) -> list[Path]:
    """Return the SQLite files to hide, with their logs, which hold rows too."""
    return [Path(f"{path}{suffix}") for path in filter(is_hidden, databases) for suffix in ("", "-wal", "-journal")]


def why_no_path(path: Path) -> str | None:
    """Say why no rule can name this path. A wrong spelling would protect nothing, without any error."""
    if found := _NO_SPELLING.search(str(path.absolute()) + str(path.resolve())):
        return f"its path contains {found[0]!r}, which the client's rules cannot match reliably"
    return None


def escape_brackets(path: Path) -> str:
    return re.sub(r"[\[\]]", r"\\\g<0>", str(path))


def documents(paths: Iterable[Path], client: McpHost) -> Iterator[tuple[Path, dict[str, Any]]]:
    """Yield each file with its settings. One that cannot be read gives the client no settings either."""
    for path in dict.fromkeys(paths):
        with suppress(CommandFailed, FileError, OSError):
            yield path, ClientFile(path, client).document
