"""Loads an API description from a file or URL, and resolves the references inside it."""

import asyncio
import json
import re
import unicodedata
from collections.abc import Iterable, Mapping
from contextlib import aclosing
from pathlib import Path
from typing import Any, ClassVar, Final
from urllib.parse import unquote, urljoin, urlsplit

import yaml

from _remit import files
from _remit.urls import origin_of
from adapters.http.addresses import path_and_query
from adapters.http.network import NetworkSettings
from adapters.http.responses import NoReply
from adapters.http.system import MALFORMED, HttpSystem
from execution.core.quiescence import Bounds
from server.exits import CommandFailed
from server.setup.authoring.workspace import check_address

BYTES_MAX: Final = 32 * 1024 * 1024
VALUES_MAX: Final = 2_000_000
DEPTH_MAX: Final = 100
DOWNLOAD_S: Final = 60.0
REDIRECTS_MAX: Final = 5
_SCALARS: Final = {
    "null": r"~|null|Null|NULL|",
    "bool": r"true|True|TRUE|false|False|FALSE",
    "int": r"-?(0|[1-9][0-9]*)",
    "float": r"-?(0|[1-9][0-9]*)(\.[0-9]*)?([eE][-+]?[0-9]+)?",
    "merge": r"<<",
}
_ODD_SPACE: Final = r"[\u00a0\u2000-\u200d\u202f\u205f\u2060\u3000\ufeff]"
_MISPLACED_SPACE: Final = re.compile(rf"^[ -]*(\t|{_ODD_SPACE})|^[^:]*?[:,] *{_ODD_SPACE}|{_ODD_SPACE}(?=:)")
_SafeLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


class UnsupportedOperation(Exception):
    """An operation cannot be wrapped. The message says why."""


class _JsonTypesLoader(_SafeLoader):  # type: ignore[misc]  # the C loader is chosen at run time
    """Reads only JSON's types, as OpenAPI requires. PyYAML would read `on` and `NO` as booleans, and parse dates."""

    yaml_implicit_resolvers: ClassVar[dict[Any, Any]] = {
        None: [(f"tag:yaml.org,2002:{tag}", re.compile(rf"({form})\Z")) for tag, form in _SCALARS.items()]
    }


class OpenApiDocument:
    """A parsed description. Raises CommandFailed if the text is not one."""

    def __init__(self, text: str) -> None:
        try:
            data = _parse_json_or_yaml(text)
        except (ValueError, TypeError, RecursionError, yaml.YAMLError) as error:
            cause = " ".join(str(error).replace('in "<unicode string>",', "at").split())[:300]
            fix = _invisible_cause(text, _error_lines(text, error)) or "Correct it, or use another copy."
            raise invalid_description_error(f"cannot be parsed: {cause}", fix) from None
        version = str(data.get("openapi") or data.get("swagger")) if isinstance(data, dict) else ""
        if not re.match(r"[23](\.|$)", version):
            lines = [at for at, line in enumerate(text.split("\n"), 1) if re.match(r"\W*(openapi|swagger)", line)]
            fix = _invisible_cause(text, lines) or 'It needs a top-level "openapi" or "swagger" version.'
            raise invalid_description_error("is neither OpenAPI 3 nor Swagger 2", fix)
        self.data: dict[str, Any] = data
        self.is_swagger = version.startswith("2")

    def target(self, reference: str) -> Any:
        """Return what a `$ref` points to. Raises UnsupportedOperation."""
        if not reference.startswith("#/"):
            raise UnsupportedOperation(f'it refers to "{reference[:100]}". Bundle the description into one file')
        node: Any = self.data
        try:
            for name in unquote(reference).split("/")[1:]:
                node = node[int(name) if isinstance(node, list) else name.replace("~1", "/").replace("~0", "~")]
        except LookupError, TypeError, ValueError:
            raise UnsupportedOperation(f'it refers to "{reference[:100]}", which does not exist') from None
        return node

    def resolve(self, node: Any) -> dict[str, Any]:
        """Follow references until an object is reached. Anything else counts as empty. Raises UnsupportedOperation."""
        for _ in range(DEPTH_MAX):
            if not isinstance(node, dict):
                return {}
            if not isinstance(node.get("$ref"), str):
                return node
            node = self.target(node["$ref"])
        raise UnsupportedOperation("its references form a loop")


def invalid_description_error(problem: str, fix: str) -> CommandFailed:
    """Return the error for a description that cannot be used."""
    return CommandFailed("invalid_description", f"The API description {problem}.", fix)


def load_description(
    location: str, network: NetworkSettings, credentials: Mapping[str, str], api_origin: str
) -> OpenApiDocument:
    """Read a file or download a URL. The credential headers are sent only to `api_origin`. Raises CommandFailed."""
    if not origin_of(location):
        return OpenApiDocument(files.read_text(Path(location).expanduser(), bytes_max=BYTES_MAX))
    try:
        content = asyncio.run(_download_api_description(location, network, credentials, api_origin))
    except MALFORMED:
        raise invalid_description_error("has an invalid URL", "Check --openapi.") from None
    return OpenApiDocument(files.decode(content, "The API description"))


async def _download_api_description(
    url: str, network: NetworkSettings, credentials: Mapping[str, str], api_origin: str
) -> bytes:
    for _ in range(REDIRECTS_MAX + 1):
        check_address("--openapi", origin := origin_of(url).lower())
        headers = {"Accept": "application/json, */*;q=0.8", **(credentials if origin == api_origin else {})}
        limits: dict[str, Any] = {"bounds": Bounds(), "read_s": DOWNLOAD_S, "body_bytes_max": BYTES_MAX}
        async with aclosing(HttpSystem(origin, headers=headers, network=network, **limits)) as system:
            reply = await system.read("GET", path_and_query(url), b"", {})
        if isinstance(reply, NoReply) or reply.status not in (301, 302, 303, 307, 308):
            break
        url = urljoin(url, reply.headers.get("location", ""))
    if not isinstance(reply, NoReply) and reply.status == 200:
        return reply.body
    cause = reply.code if isinstance(reply, NoReply) else f"HTTP {reply.status}"
    fix = "Check the URL and the credentials, or download it yourself and pass the file."
    raise invalid_description_error(f"cannot be downloaded from {urlsplit(url).hostname} ({cause})", fix)


def _parse_json_or_yaml(text: str) -> Any:
    if text.lstrip().startswith("<"):
        raise invalid_description_error(
            "is an HTML or XML page", "Pass the JSON or YAML document that the page links to."
        )
    if re.match(r'\s*\{\s*"', text):
        return json.loads(text)
    _check_yaml_size(text)
    data = yaml.load(text, _JsonTypesLoader)  # noqa: S506 (a subclass of the safe loader)
    return json.loads(json.dumps(data, default=str))  # makes every key a string


def _error_lines(text: str, error: Exception) -> list[int]:
    """Return the lines that may have caused a syntax error. YAML often notices one only on the next line with text."""
    marks = filter(None, (getattr(error, name, None) for name in ("problem_mark", "context_mark")))
    found = [error.lineno] if isinstance(error, json.JSONDecodeError) else [mark.line + 1 for mark in marks]
    before = "\n".join(text.split("\n")[: found[0] - 1]).rstrip(" \n") if found else ""
    return [*found, before.count("\n") + 1] if before else found


def _invisible_cause(text: str, numbers: Iterable[int]) -> str:
    """Return a fix that names a tab or an unusual space where those lines need a plain one, or an empty string."""
    lines = text.split("\n")
    for number in (number for number in numbers if number <= len(lines)):
        if found := _MISPLACED_SPACE.search(lines[number - 1]):
            character = found[0][-1]
            name = "tab" if character == "\t" else unicodedata.name(character).lower()
            where = f"Line {number} has a {name} (U+{ord(character):04X}) in column {found.end()}."
            return f"{where} Use plain spaces there."
    return ""


def _check_yaml_size(text: str) -> None:
    """Count before building anything: aliases can expand exponentially, and deep nesting crashes the C loader."""
    total, sizes, opened = 0, dict[str | None, int](), list[tuple[str | None, int]]()
    for event in yaml.parse(text, _JsonTypesLoader):
        if isinstance(event, yaml.CollectionStartEvent):
            opened.append((event.anchor, total))
            total += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, start = opened.pop()
            sizes[anchor] = total - start
        elif isinstance(event, yaml.ScalarEvent):
            sizes[event.anchor] = 1 + len(event.value) // 64
            total += sizes[event.anchor]
        elif isinstance(event, yaml.AliasEvent):
            total += sizes.get(event.anchor, 0)
        if total > VALUES_MAX or len(opened) > DEPTH_MAX:
            raise ValueError(f"it has more than {VALUES_MAX:,} values or {DEPTH_MAX} levels")
