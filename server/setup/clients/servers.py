"""Lists the MCP servers in a client's configuration file, takes an entry out, and puts it back as it was written.

The rest of the text stays as it is. Every edit is parsed and compared with the intended result before it is saved.
"""

import glob
import json
import os
import re
import stat
import tomllib
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import tomlkit
from tomlkit.exceptions import TOMLKitError

from _remit import files
from _remit.error_codes import ErrorCode
from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.exits import CommandFailed
from server.setup.clients.documents import Table, list_at, table_at
from server.setup.clients.files import (
    _STRING,
    BYTES_MAX,
    _member_spans,
    _to_strict_json,
    _with_member,
    config_file_of,
)
from server.setup.clients.profiles import PROFILES, SERVER, McpHost, guess_client

TOML_HEADER: Final = re.compile(r"^[ \t]*\[.*\][ \t]*(#.*)?$", re.MULTILINE)
_COMMENT: Final = r"//[^\r\n]*|/\*.*?\*/"
_LINE_COMMENT: Final = re.compile(r"[ \t]*(?://[^\r\n]*|/\*(?:(?!\*/)[^\n])*\*/(?=[ \t]*\n))")
SCANNED_BYTES_MAX: Final = 64 * 1024 * 1024
SECRET_CHARS_MIN: Final = 8
"""A shorter value would be found by chance, and so would a path that was saved as a secret."""


@dataclass(frozen=True)
class ClientEntry:
    """One server of a client, with the values as they are written."""

    table: Table
    name: str
    values: Any = field(repr=False)
    is_enabled: bool

    @property
    def project(self) -> Path | None:
        """The only folder for which Claude Code uses this entry, if it has one."""
        return Path(self.table[1]) if self.table[0] == "projects" else None

    @property
    def command(self) -> list[str]:
        """The program and its arguments, as they are written. opencode has both in `command`."""
        program = self.values.get("command") if isinstance(self.values, dict) else None
        words = program if isinstance(program, list) else [program] if program else []
        return list(map(str, [*words, *list_at(self.values, ("args",))]))

    @property
    def is_remit(self) -> bool:
        words = self.command
        return self.name == SERVER or ("--token-file" in words and ("connect" in words or "serve" in words))


class ClientFile:
    """A client's configuration. Edits take effect with `save`. Its methods raise CommandFailed, FileError, OSError."""

    def __init__(self, path: Path, client: McpHost | None = None) -> None:
        self.path = path
        self.is_toml = (client is not None and PROFILES[client].is_toml) or path.suffix.lower() == ".toml"
        self.is_disposable = False
        """Whether `save` deletes the file if it is empty, because Remit created it."""
        self._saved = files.read_bytes(path, bytes_max=BYTES_MAX) if path.exists() else b""
        self._encoding = json.detect_encoding(self._saved)
        try:
            text = self._saved.decode(self._encoding)
            self._has_crlf = 0 < text.count("\r\n") == text.count("\n")
            self.text = text.replace("\r\n", "\n") if self._has_crlf else text
            self.document = self._parse(self.text)
        except (ValueError, RecursionError) as error:
            raise self._invalid(f"Cannot read {path}: {error}.") from None
        self.client = client or guess_client(path.absolute(), self.document)
        self.profile = PROFILES[self.client]

    def entries(self) -> list[ClientEntry]:
        """Return the servers, including Remit's own entry and disabled ones."""
        return [
            ClientEntry(table, name, values, self._is_enabled(table, name, values))
            for table, name, values in self.profile.servers(self.document)
        ]

    @property
    def project(self) -> Path | None:
        """The project whose configuration this file is."""
        path = self.path.absolute()
        for relative in reversed(project_files(self.client)):
            if path.parts[-len(relative.parts) :] == relative.parts:
                is_users = path.parent == config_file_of(self.client).parent and path.name != ".mcp.json"
                return None if is_users else path.parents[len(relative.parts) - 1]
        return None

    def take_out(self, table: Table, name: str, *, with_comments: bool = False) -> str:
        """Remove an entry, and return its text. `with_comments` includes the comments just above it and beside it."""
        expected = deepcopy(self.document)
        values = table_at(expected, table).pop(name)
        if not self.is_toml:
            text, written = _without_member(self.text, table, name, with_comments=with_comments)
            self._accept([text], expected, table)
            return written
        text, written = _without_toml_tables(self.text, (*table, name), with_comments=with_comments)
        if self._accept([text, self._edited_toml(table, name, None)], expected, table) is text:
            return written
        return tomlkit.dumps({table[0]: {name: values}})

    def put(
        self, table: Table, name: str, written: str, before: Sequence[str] = (), *, with_comments: bool = False
    ) -> None:
        """Add an entry from the text that `take_out` returned, ahead of the first of `before` that exists.

        Unless it was taken out `with_comments`, the comments above that other entry may be its own.
        """
        expected = servers = deepcopy(self.document)
        for key in table:
            servers = servers.setdefault(key, {})
        servers[name] = values = self.values_of(table, name, written)
        if self.is_toml:
            ahead = (start for each in before for start, _ in _toml_tables(self.text, (*table, each)))
            start = next(ahead, None)
            if start is not None and with_comments:
                start = _start_of_toml_comments(self.text, start)
            appended = f"{self.text.rstrip()}\n\n{written.strip()}\n".lstrip()
            text = appended if start is None else f"{self.text[:start]}{written.strip()}\n\n{self.text[start:]}"
            self._accept([text, self._edited_toml(table, name, values)], expected, table)
        else:
            text = _with_written_member(self.text, table, written, before, with_comments=with_comments)
            self._accept([text], expected, table)

    def written(self, table: Table, name: str, values: Any) -> str:
        """Return the text of a new entry, for `put`."""
        if self.is_toml:
            return tomlkit.dumps({table[0]: {name: values}})
        unit = indent_unit(self.text)
        value = json.dumps(values, indent=unit, ensure_ascii=False).replace("\n", "\n" + unit * (len(table) + 1))
        return f"{json.dumps(name)}: {value}"

    def values_of(self, table: Table, name: str, written: str) -> Any:
        """Parse the text of one entry."""
        return table_at(self._parse(written), table)[name] if self.is_toml else self._parse(f"{{{written}\n}}")[name]

    def save(self) -> None:
        """Replace the file atomically. A link into a dotfiles repository stays intact."""
        file, text = self.path.resolve(), self.text.replace("\n", "\r\n") if self._has_crlf else self.text
        if (file.read_bytes() if file.exists() else b"") != self._saved:
            raise CommandFailed(
                ErrorCode.CONFLICT, f"{file} was changed meanwhile.", "Quit the client and run this again."
            )
        if self.is_disposable and not re.search(r"[^\s{}]", text):
            file.unlink(missing_ok=True)
            return
        file.parent.mkdir(parents=True, exist_ok=True)
        content = text.encode(self._encoding)
        replace_file(file, content, mode=stat.S_IMODE(file.stat().st_mode) if file.exists() else PRIVATE_MODE)
        self._saved = content

    def _parse(self, text: str) -> dict[str, Any]:
        if self.is_toml:
            return tomllib.loads(text)
        strict = _to_strict_json(text)
        if not isinstance(document := json.loads(strict) if strict.strip() else {}, dict):
            raise ValueError("it must contain an object")
        return document

    def _accept(self, candidates: Sequence[str], expected: dict[str, Any], table: Table) -> str:
        for text in candidates:
            with suppress(ValueError):
                document = self._parse(text)
                emptied: dict[str, Any] = {key: {} for key in table[:1]}  # TOML drops a table that became empty
                if emptied | document == emptied | expected:
                    self.text, self.document = text, document
                    return text
        raise self._invalid(f"Cannot edit {'.'.join(table)} in {self.path} safely.")

    def _edited_toml(self, table: Table, name: str, values: Any) -> str:
        """Edit an entry that is written as an inline table or with dotted keys."""
        with suppress(TOMLKitError, KeyError, ValueError):
            document: Any = tomlkit.parse(self.text)
            if values is None:
                del document[table[0]][name]
            else:
                document[table[0]][name] = inline = tomlkit.inline_table()
                inline.update(values)
            return tomlkit.dumps(document)
        return self.text

    def _invalid(self, problem: str) -> CommandFailed:
        return CommandFailed("client_config_invalid", problem, "The file was not changed. Correct it and try again.")

    def _is_enabled(self, table: Table, name: str, values: Any) -> bool:
        if isinstance(values, dict) and (values.get("disabled") is True or values.get("enabled") is False):
            return False
        if name in list_at(self.document, (*table[:-1], "disabledMcpServers")):
            return False
        return not self.profile.disables(name, self.path, self.document)


def project_files(client: McpHost) -> list[Path]:
    """Return the files in which a project can define servers for that client, relative to the project."""
    return list(map(Path, PROFILES[client].project_files))


def files_with_secrets(file: Path, secrets: Collection[str]) -> Iterator[Path]:
    """Yield the client's file, and the copies of it that the client or an editor made, if they still hold a secret."""
    long = [secret for secret in secrets if len(secret) >= SECRET_CHARS_MIN and not os.path.exists(secret)]
    needles, pattern = [each.encode(code) for each in long for code in ("utf-8", "utf-16-le")], glob.escape(file.stem)
    for path in sorted({*file.parent.glob(f"*{pattern}*"), *file.parent.glob(f".claude/backups/*{pattern}*")}):
        with suppress(OSError):
            content = path.read_bytes() if path.is_file() and path.stat().st_size <= SCANNED_BYTES_MAX else b""
            if needles and any(needle in content for needle in needles):
                yield path


def indent_unit(text: str) -> str:
    return found[1] if (found := re.search(r'\n([ \t]+)"', text)) else "  "


def object_members(text: str, table: Table) -> tuple[int, list[tuple[str, int, int]]]:
    """Return where a JSON object opens, and each member's name, start and end."""
    strict = _to_strict_json(text)
    brace = strict.index("{")
    for key in table:
        brace = _member_spans(strict, brace)[key][0]
    members, end, key_pattern = [], brace + 1, re.compile(rf"[\s,]*({_STRING})\s*:\s*")
    while found := key_pattern.match(strict, end):
        _, end = json.JSONDecoder().raw_decode(strict, found.end())
        members.append((json.loads(found[1]), found.start(1), end))
    return brace, members


def comma_after(text: str, position: int) -> int | None:
    found = re.compile(r"(?>\s|//[^\r\n]*+|/\*.*?\*/)*+,", re.DOTALL).match(text, position)
    return found.end() - 1 if found else None


def _start_of_comments(text: str, start: int) -> int:
    """Return where the comments begin that fill the lines just above a JSON member, or else where it does."""
    masked = re.sub(rf"{_STRING}|{_COMMENT}", _masked, text[:start], flags=re.DOTALL)
    found = re.search(r"(?<=\n)[ \t]*((?:#++[ \t]*+\n?+[ \t]*+)++)\Z", masked)
    return found.start(1) if found else start


def _masked(found: re.Match[str]) -> str:
    return ('"' if found[0].startswith('"') else "#") * len(found[0])


def _comment_at(text: str, position: int) -> str:
    """Return the comment with which the line ends, if nothing else follows that position."""
    found = _LINE_COMMENT.match(text, position)
    return found[0] if found else ""


def with_last(text: str, end: int, addition: str, comment: str = "") -> str:
    """Add a member or an item after the one that ends there. That one keeps its comment and any trailing comma."""
    comma = comma_after(text, end)
    if comma is None:
        after = end + len(_comment_at(text, end))
        return f"{text[:end]},{text[end:after]}{addition}{comment}{text[after:]}"
    after = comma + 1 + len(_comment_at(text, comma + 1))
    return f"{text[:after]}{addition},{comment}{text[after:]}"


def _without_member(text: str, table: Table, name: str, *, with_comments: bool) -> tuple[str, str]:
    """Remove every member with that name. Clients use the last one, so its text is returned."""
    written = ""
    while name in (names := [member[0] for member in object_members(text, table)[1]]):
        members, index = object_members(text, table)[1], names.index(name)
        _, start, end = members[index]
        start = _start_of_comments(text, start) if with_comments else start
        written, comma = text[start:end], comma_after(text, end)
        head, tail = text[:start], text[end:] if comma is None else text[end:comma] + text[comma + 1 :]
        if with_comments and re.search(r"\n[ \t]*\Z", head):
            comment = _comment_at(tail, 0)
            written, tail = written + comment, tail[len(comment) :]
        if comma is None and index and (earlier := comma_after(text, members[index - 1][2])) is not None:
            head = head[:earlier] + head[earlier + 1 :]
        is_alone_on_line = re.match(r"[ \t]*\n", tail)
        text = (re.sub(r"\n[ \t]*\Z", "", head) if is_alone_on_line else head) + tail
    return text, written


def _with_written_member(text: str, table: Table, written: str, before: Sequence[str], *, with_comments: bool) -> str:
    value_end = object_members(f"{{{written}\n}}", ())[1][-1][2] - 1
    written, comment = written[:value_end], written[value_end:]
    if not _to_strict_json(text).strip():
        text += "\n" * bool(text) + "{}\n"
    for depth, key in enumerate(table):
        brace, members = object_members(text, table[:depth])
        if key not in (member[0] for member in members):
            text = _with_member(text, _to_strict_json(text), brace, key, {}, depth + 1)
    (brace, members), unit = object_members(text, table), indent_unit(text)
    line, starts = "\n" + unit * (len(table) + 1), {name: start for name, start, _ in members}
    if (start := next((starts[name] for name in before if name in starts), None)) is not None:
        start = _start_of_comments(text, start) if with_comments else start
        return f"{text[:start]}{written},{comment}{line}{text[start:]}"
    if not members:
        closing = "\n" + unit * len(table) if text[brace + 1] == "}" else ""
        return f"{text[: brace + 1]}{line}{written}{comment}{closing}{text[brace + 1 :]}"
    end = members[-1][2]
    is_line_shared = not re.compile(r",?[ \t]*(\n|//)").match(text, end)
    return with_last(text, end, line + written, f"{comment}\n" if comment and is_line_shared else comment)


def _toml_tables(text: str, keys: Table) -> Iterator[tuple[int, int]]:
    """Yield where each table at or below `keys` starts and ends. Comments above the next table belong to that one."""
    headers = []
    for found in TOML_HEADER.finditer(text):
        with suppress(ValueError):  # a line of an array
            headers.append((found.start(), tomllib.loads(found[0].strip())))
    for (start, header), (end, _) in zip(headers, [*headers[1:], (len(text), {})], strict=False):
        if keys[-1] in table_at(header, keys[:-1]):
            comments = re.search(r"^(?:[ \t]*#.*\n)+\s*\Z", text[start:end], re.MULTILINE)
            yield start, start + comments.start() if comments else end


def _start_of_toml_comments(text: str, start: int) -> int:
    """Return where the comments just above a table's header begin. That of the schema belongs to the file."""
    found = re.search(r"^(?:[ \t]*#(?!:schema).*\n)+\Z", text[:start], re.MULTILINE)
    return found.start() if found else start


def _without_toml_tables(text: str, keys: Table, *, with_comments: bool = False) -> tuple[str, str]:
    spans = list(_toml_tables(text, keys))
    if with_comments:
        spans = [(_start_of_toml_comments(text, start), end) for start, end in spans]
    written = "".join(text[start:end] for start, end in spans)
    for start, end in reversed(spans):
        text = text[:start] + text[end:] if text[end:] else f"{text[:start].rstrip()}\n".lstrip()
    return text, written
