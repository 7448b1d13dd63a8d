"""What a client's settings say about one server, and the files that say it."""

import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple

import yaml

from _remit import files
from server.exits import CommandFailed
from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientEntry, ClientFile

MODES: Final = ("read", "ask", "off")
"""From the least to the most strict."""
TEXT_BYTES_MAX: Final = 1024 * 1024
SYSTEM_FOLDER: Final = Path("/Library/Application Support" if sys.platform == "darwin" else "/etc")
"""Where administrators keep the settings of clients."""


class Tool(NamedTuple):
    """A tool, as its server names it."""

    name: str
    read_only: bool = False


ANY_REMIT_TOOL: Final = Tool("propose_plan")
"""A rule that matches this tool of Remit's entry still applies after the move."""


class Limit(NamedTuple):
    """The least strict mode that a tool may have, and the file that demands it."""

    mode: str
    source: str


@dataclass
class Restrictions:
    """The restrictions of one server.

    disabled: why the client does not use the server in this folder, if it does not.
    allow_lists: the lists of allowed servers to which Remit must be added, by file.
    needs_placeholder: whether another file extends the entry, and would be invalid without it.
    """

    disabled: str = ""
    allow_lists: dict[Path, tuple[str, ...]] = field(default_factory=dict)
    needs_placeholder: bool = False
    _limits: list[Callable[[Tool], Limit | None]] = field(default_factory=list)
    _obstacles: list[tuple[str, Callable[[Tool], object] | None]] = field(default_factory=list)

    def add_limit(self, mode: str, source: object, applies: Callable[[Tool], object]) -> None:
        self._limits.append(lambda tool: Limit(mode, str(source)) if applies(tool) else None)

    def add_policy(self, decide: Callable[[Tool], Limit | None]) -> None:
        """Add rules that override each other, and so must be evaluated together."""
        self._limits.append(decide)

    def add_obstacle(self, sentence: str, applies: Callable[[Tool], object] | None = None) -> None:
        """Record something that cannot be carried over. With `applies`, it counts only if it concerns a tool."""
        self._obstacles.append((sentence, applies))

    def limit_of(self, tool: Tool) -> Limit | None:
        """Return the strictest limit, because Remit has one mode for all projects."""
        limits = filter(None, (decide(tool) for decide in self._limits))
        return max(limits, key=lambda limit: MODES.index(limit.mode), default=None)

    def obstacles(self, tools: Sequence[Tool] = ()) -> list[str]:
        """Return what the move would lose. Rules about tools that will be off lose nothing."""
        offered = [tool for tool in tools if (limit := self.limit_of(tool)) is None or limit.mode != "off"]
        found = (sentence for sentence, applies in self._obstacles if applies is None or any(map(applies, offered)))
        return list(dict.fromkeys(found))


class Settings:
    """One file of settings. A value of the wrong type is an obstacle, because it may be meant as a restriction."""

    def __init__(self, source: Path | str, values: dict[str, Any], found: Restrictions) -> None:
        self.source = source
        self.values = values
        self._found = found

    def get(self, *keys: str) -> Any:
        return self.table(*keys[:-1]).get(keys[-1])

    def table(self, *keys: str) -> dict[str, Any]:
        if not keys:
            return self.values
        value = self.get(*keys)
        return value if isinstance(value, dict) else self._empty(value, keys, "an object", {})

    def items(self, *keys: str) -> list[Any]:
        value = self.get(*keys)
        return value if isinstance(value, list) else self._empty(value, keys, "a list", [])

    def names(self, *keys: str) -> list[str]:
        items = self.items(*keys)
        return items if all(isinstance(each, str) for each in items) else self._empty(items, keys, "a list of text", [])

    def tables(self, *keys: str) -> list[Settings]:
        items = self.items(*keys)
        if not all(isinstance(each, dict) for each in items):
            items = self._empty(items, keys, "a list of objects", [])
        return [Settings(self.source, each, self._found) for each in items]

    def within(self, *keys: str) -> Settings:
        return Settings(self.source, self.table(*keys), self._found)

    def _empty(self, value: object, keys: Sequence[str], expected: str, empty: Any) -> Any:
        if value is not None:
            self._found.add_obstacle(f"{'.'.join(keys)} in {self.source} is not {expected}, so its meaning is unknown.")
        return empty


class Search:
    """The search for the restrictions of one entry."""

    def __init__(self, file: ClientFile, entry: ClientEntry) -> None:
        self.file = file
        self.entry = entry
        self.found = Restrictions()
        self.user_file = config_file_of(file.client)
        self._own_project = entry.project or file.project
        self.here = self._own_project or Path.cwd()
        self._read: dict[Path, Settings] = {file.path: Settings(file.path, file.document, self.found)}

    def projects(self, known: Iterable[str]) -> list[Path]:
        """Return the folders in which the entry is used. `known` are those in which the client has run."""
        others = [] if self._own_project else [Path(each) for each in known if Path(each).is_absolute()]
        return list(dict.fromkeys([self.here, *others]))

    def read(self, path: Path) -> Settings:
        """Read a JSON or TOML file, or the front matter of a Markdown file. A missing file has no settings."""
        if path not in self._read:
            values: dict[str, Any] = {}
            try:
                values = _front_matter(path) if path.suffix == ".md" else ClientFile(path, _syntax_of(path)).document
            except CommandFailed as error:
                self.found.add_obstacle(f"{error.message} It may restrict this server.")
            except (files.FileError, OSError, yaml.YAMLError) as error:
                cause = error.strerror if isinstance(error, OSError) else "it is not valid"
                self.found.add_obstacle(f"Cannot read {path}: {cause}. It may restrict this server.")
            self._read[path] = Settings(path, values, self.found)
        return self._read[path]

    def files_in(self, folder: Path, suffix: str) -> list[Path]:
        """List a folder of settings. Unlike `glob`, this notices a folder that cannot be read."""
        try:
            return sorted(path for path in folder.iterdir() if path.suffix == suffix)
        except FileNotFoundError, NotADirectoryError:
            return []
        except OSError as error:
            self.found.add_obstacle(f"Cannot read {folder}: {error.strerror}. It may restrict this server.")
            return []

    def is_moved_file(self, settings: Settings) -> bool:
        return isinstance(settings.source, Path) and settings.source.resolve() == self.file.path.resolve()

    def note_disabled(self, project: Path, source: object) -> None:
        """Record that the client does not use the server in that folder."""
        if project == self.here:
            self.found.disabled = f"disabled in {source}"
        else:
            self.found.add_obstacle(f"{source} disables it in {project}, but Remit would offer it in every project.")

    def note_remit_blocked(self, source: object) -> None:
        self.found.add_obstacle(f'{source} would block the server "remit". Allow it there first.')

    def check_uncovered(self, layers: Sequence[Settings], *table: str) -> None:
        """An entry overrides those of the same name in earlier layers, which take effect once it is removed."""
        position = next((index for index, each in enumerate(layers) if self.is_moved_file(each)), 0)
        for layer in layers[:position]:
            if {"command", "url", "httpUrl"} & layer.table(*table, self.entry.name).keys():
                self.found.add_obstacle(f"Its entry overrides the one in {layer.source}, which would take its place.")


def folders_down_to(project: Path) -> Iterator[Path]:
    """Yield the folders from the root of the project's repository down to the project, or else only the project."""
    chain = [project, *project.parents]
    with suppress(OSError):
        depth = next((index for index, folder in enumerate(chain) if (folder / ".git").exists()), 0)
        yield from reversed(chain[1 : depth + 1])
    yield project


def matches_wildcard(pattern: str, name: str) -> bool:
    """Match a pattern in which only `*` and `?` are special."""
    return bool(re.fullmatch(re.escape(pattern).replace(r"\*", ".*").replace(r"\?", "."), name, re.DOTALL))


def identifier(name: str) -> str:
    """Return a name as clients write it in the name of a tool."""
    return re.sub(r"[^A-Za-z0-9_-]", "_", name)


def front_matter_text(path: Path) -> str:
    """Raises FileError or OSError."""
    text = files.read_text(path, bytes_max=TEXT_BYTES_MAX) if path.stat().st_size else ""
    found = re.match(r"---[ \t]*\n(.*?)\n---", text, re.DOTALL)
    return found[1] if found else ""


def _front_matter(path: Path) -> dict[str, Any]:
    """Clients accept a description with colons, which is not valid YAML."""
    text = re.sub(r"(?m)^description:.*(?:\n(?![\w-]+:).*)*", "", front_matter_text(path))
    values = yaml.safe_load(text)
    return values if isinstance(values, dict) else {}


def _syntax_of(path: Path) -> McpHost:
    return McpHost.CODEX if path.suffix.lower() == ".toml" else McpHost.CLAUDE_CODE
