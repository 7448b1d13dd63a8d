"""Works out how a client starts or reaches one of its servers. Each client has its own keys and variables."""

import getpass
import os
import re
import shlex
import shutil
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from _remit import files
from server.configuration.loader import _variable_or_none
from server.exits import CommandFailed
from server.setup.clients.documents import list_at
from server.setup.clients.moved_entries import Connection
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_sign_in import ClientSignIn, read_sign_in
from server.setup.wrapping.environment import looks_secret

ENV_FILE_BYTES_MAX: Final = 1024 * 1024
_ENV_LINE: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?([\w.]+)[ \t]*=[ \t]*(?:"([^"]*)"|'([^']*)'|(.*?)(?:[ \t]+#.*)?[ \t]*$)""", re.MULTILINE
)
_UNSUPPORTED: Final = {
    "headersHelper": "it gets its headers from a program",
    "http_headers_helper": "it gets its headers from a program",
    "sandboxEnabled": "the client runs it in a sandbox, which it would lose",
    "authProviderType": "the client signs in for it in its own way",
}


@dataclass(frozen=True, kw_only=True)
class ClientServer:
    """An entry with its variables filled in.

    secrets: the values that came from variables or prompts for credentials.
    kept_in: where those values also stay, such as a variable of the shell.
    only, without: the tools that the client offers, and those that it hides.
    root: the folder that the client offers as a root, if it offers one.
    """

    connection: Connection
    secrets: frozenset[str] = field(repr=False)
    kept_in: tuple[str, ...]
    only: list[str] | None
    without: list[str]
    timeout_s: float | None
    sign_in: ClientSignIn
    root: Path | None

    def hides(self, tool: str) -> bool:
        return tool in self.without or (self.only is not None and tool not in self.only)


def resolve_entry(file: ClientFile, entry: ClientEntry) -> ClientServer:
    """Raises CommandFailed, FileError or OSError."""
    if not isinstance(entry.values, dict):
        raise _unusable("its entry is not an object")
    for key in (key for key in _UNSUPPORTED if entry.values.get(key) not in (None, False, "dynamic_discovery")):
        raise _unusable(f"{_UNSUPPORTED[key]} ({key})", "Wrap it by hand with `remit wrap NAME`.")
    reader = _EntryReader(file, entry)
    connection = reader.hosted() if entry.values.get("command") in (None, "") else reader.local()
    only = next((reader.names(key) for key in ("includeTools", "enabled_tools") if key in entry.values), None)
    sign_in = read_sign_in(file, entry.values, reader.expand) if connection.url else ClientSignIn()
    return ClientServer(
        connection=connection,
        secrets=frozenset(reader.secrets),
        kept_in=tuple(dict.fromkeys(reader.kept_in)),
        only=None if only is None else [name.partition("(")[0] for name in only],
        without=[name for key in ("excludeTools", "disabled_tools", "disabledTools") for name in reader.names(key)],
        timeout_s=reader.timeout_s(),
        sign_in=sign_in,
        root=(entry.project or file.project or Path.cwd()) if file.profile.sends_roots else None,
    )


def _unusable(problem: str, fix: str = "Correct the entry and run this again.") -> CommandFailed:
    return CommandFailed("client_entry_unusable", f"{problem[0].upper()}{problem[1:]}.", fix)


class _EntryReader:
    def __init__(self, file: ClientFile, entry: ClientEntry) -> None:
        self._file, self._values, self._project = file, entry.values, entry.project or file.project
        self.secrets, self.kept_in, self._inputs = set[str](), list[str](), dict[str, str]()

    def local(self) -> Connection:
        directory = Path(self._project or "", os.path.expanduser(self._text("cwd"))).absolute()
        if not directory.is_dir():
            raise _unusable(f"its folder {directory} does not exist")
        env = self._env_file(directory) | self._mapping("env") | self._mapping("environment")
        for each in self._list("env_vars"):
            name = str(each.get("name") if isinstance(each, dict) else each)
            env |= {name: self._variable(name)} if name not in env and _variable_or_none(name) is not None else {}
        if self._file.profile.has_arguments_in_command:
            program, *arguments = [self.expand("command", word) for word in self._list("command")] or [""]
        else:
            program, arguments = self._text("command"), [self.expand("args", word) for word in self._list("args")]
        find = _program_finder(directory, env.get("PATH"))
        if not find(program) and " " in program.strip():  # Cursor accepts a whole command line
            try:
                program, *first = shlex.split(program)
            except ValueError:
                raise _unusable('its "command" has an unclosed quote') from None
            arguments = [*first, *arguments]
        if (found := find(program)) is None:
            raise _unusable(f'the program "{program}" was not found', "Install it, or give its path in the entry.")
        has_folder = bool(self._project or self._values.get("cwd"))
        return Connection(command=[found, *arguments], env=env, directory=directory if has_folder else None)

    def hosted(self) -> Connection:
        if not (url := self._text("httpUrl") or self._text("url") or self._text("serverUrl")):
            raise _unusable("it has neither a command nor a URL")
        headers = self._mapping("headers") | self._mapping("http_headers")
        headers |= {header: self._variable(name) for header, name in self._mapping("env_http_headers").items()}
        if name := self._text("bearer_token_env_var"):
            headers["Authorization"] = f"Bearer {self._variable(name)}"
        return Connection(url=url.strip(), headers={name: value.strip() for name, value in headers.items()})

    def timeout_s(self) -> float | None:
        in_ms = self._file.profile.has_timeout_in_ms and "timeout" in self._values
        key = "timeout" if in_ms else "tool_timeout_sec"
        written = self._values.get(key)
        if in_ms and isinstance(written, dict):  # opencode 2 also has limits for the start and the list of tools
            written = written.get("execution")
        if written is None:
            return None
        if not re.fullmatch(r"\d+(\.\d+)?", str(written).strip()):
            raise _unusable(f'its "{key}" is {written!r}, which is not a number')
        seconds = float(written) / (1000 if in_ms else 1)
        return int(seconds) if seconds.is_integer() else seconds

    def names(self, key: str) -> list[str]:
        return list(map(str, self._list(key)))

    def _list(self, key: str) -> list[Any]:
        if not isinstance(found := self._values.get(key) or [], list):
            raise _unusable(f'its "{key}" is not a list')
        return found

    def _text(self, key: str) -> str:
        return self.expand(key, self._values.get(key) or "")

    def _mapping(self, key: str) -> dict[str, str]:
        if not isinstance(found := self._values.get(key) or {}, dict):
            raise _unusable(f'its "{key}" is not an object')
        return {name: self.expand(key, value) for name, value in found.items() if value is not None}

    def _env_file(self, directory: Path) -> dict[str, str]:
        if not (name := self._text("envFile")):
            return {}
        text = files.read_text(path := directory / os.path.expanduser(name), bytes_max=ENV_FILE_BYTES_MAX)
        values = {found[1]: found[2] or found[3] or found[4] or "" for found in _ENV_LINE.finditer(text)}
        self.kept_in += [str(path)] if any(looks_secret(*each) for each in values.items()) else []
        return values

    def expand(self, key: str, value: object) -> str:
        if not isinstance(value, str | int | float) or "\0" in str(value):
            raise _unusable(f'its "{key}" has a value that is not text')
        text = str(value).lower() if isinstance(value, bool) else str(value)
        pattern = self._file.profile.variable_pattern
        return re.sub(pattern, lambda found: self._substitute(key, found), text) if pattern else text

    def _substitute(self, key: str, found: re.Match[str]) -> str:
        groups = found.groupdict()
        if name := groups.get("file"):
            return self._file_content(self._file.path.parent / os.path.expanduser(name))
        if name := groups.get("name") or groups.get("bare"):
            if not _variable_or_none(name) and groups.get("default") is not None:
                return str(groups["default"])
            is_for_server = key == "args" and _variable_or_none(name) is None and name in self._mapping("env")
            return found[0] if is_for_server else self._variable(name)  # mcp-remote expands its arguments itself
        kind, _, name = groups["editor"].partition(":")
        if kind in ("env", "input"):
            return self._variable(name) if kind == "env" else self._input(name)
        known = {"userHome": str(Path.home()), "pathSeparator": os.sep, "/": os.sep}
        if self._project:
            known |= dict.fromkeys(("workspaceFolder", "workspaceRoot"), str(self._project))
            known["workspaceFolderBasename"] = self._project.name
        if name or kind not in known:
            raise _unusable(f"only the client knows the value of {found[0]}", "Write the value into the entry.")
        return known[kind]

    def _file_content(self, path: Path) -> str:
        """People keep a value in a file of its own because it is a secret."""
        value = files.read_text(path, bytes_max=ENV_FILE_BYTES_MAX).strip()
        self.secrets.add(value)
        self.kept_in.append(str(path))
        return value

    def _variable(self, name: str) -> str:
        if (value := _variable_or_none(name)) is None:
            raise _unusable(f"it needs the variable {name}, which is not set", "Export it and run this again.")
        if looks_secret(name, value):
            self.secrets.add(value)
            self.kept_in.append(f"the variable {name}")
        return value

    def _input(self, name: str) -> str:
        """VS Code keeps the answers to its prompts in its own secret storage, so they are asked for again."""
        inputs = [*list_at(self._file.document, ("inputs",)), *list_at(self._file.document, ("mcp", "inputs"))]
        about: Mapping[str, Any] = next(
            (each for each in inputs if isinstance(each, dict) and each.get("id") == name), {}
        )
        variable = re.sub(r"\W", "_", name, flags=re.ASCII).upper()
        if name not in self._inputs:
            value = _variable_or_none(variable)
            if value is None and sys.stdin.isatty():
                value = getpass.getpass(f"Value of the input {variable}: ")
            self._inputs[name] = value or str(about.get("default", ""))
        if not (value := self._inputs[name]):
            raise _unusable(f'it needs the input "{name}"', f"Run this in a terminal, or export {variable}.")
        if about.get("password") or looks_secret(name, value):
            self.secrets.add(value)
        return value


def _program_finder(directory: Path, search_path: str | None) -> Callable[[str], str | None]:
    def find(program: str) -> str | None:
        program = os.path.expanduser(program)
        return shutil.which(directory / program) if "/" in program else shutil.which(program, path=search_path)

    return lambda program: str(found) if (found := find(program)) else None
