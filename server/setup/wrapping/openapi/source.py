"""Chooses the operations of a description, and works out the API's URL and credentials."""

import base64
import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final
from urllib.parse import urljoin

from _remit.urls import origin_of
from adapters.http.network import NetworkSettings
from server.exits import CommandFailed
from server.intents.declared.schema import suggest_spelling
from server.setup.authoring.workspace import check_address, usage_error
from server.setup.wrapping.openapi.document import (
    OpenApiDocument,
    UnsupportedOperation,
    invalid_description_error,
    load_description,
)
from server.setup.wrapping.openapi.operations import PLACEHOLDER, ApiOperation, operations_of, reads_above
from server.setup.wrapping.openapi.tools import tool_for_operation
from server.setup.wrapping.source import (
    SourceTool,
    ToolSource,
    http_source,
    query_values,
    required_variable,
    with_query_secrets,
)
from server.setup.wrapping.suggestions import credential_risk

UNCHOSEN_MAX: Final = 100
"""A description with more operations needs a choice among them, because models handle only so many tools."""
LISTED_MAX: Final = 30
_REJECTED: Final = [403, 409, 412, 423]
"""These refusals go back to the agent. By default they would open a review or be retried for a day."""
_MALFORMED: Final = (AttributeError, LookupError, TypeError, ValueError, RecursionError)
"""What reading raises if a part of the description has the wrong type."""


@dataclass(frozen=True, kw_only=True)
class ApiOptions:
    """The command line's options. `known_url` and `known_tools` come from an earlier run for the same name.

    keeps_login: the earlier run's credentials may be sent to this URL.
    choose: asks which tools of a large API to keep, and returns their names, or None if nobody answers.
    """

    location: str
    patterns: Sequence[str] = ()
    url: str | None = None
    bearer_env: str | None = None
    basic_env: str | None = None
    header_env: Sequence[str] = ()
    query_env: Sequence[str] = ()
    known_url: str | None = None
    keeps_login: bool = True
    known_tools: Collection[str] = ()
    choose: Callable[[Sequence[SourceTool], Mapping[str, ApiOperation]], Collection[str] | None] | None = None

    @property
    def has_credentials(self) -> bool:
        return bool(self.bearer_env or self.basic_env or self.header_env or self.query_env)


def source_from_description(options: ApiOptions, network: NetworkSettings) -> ToolSource:
    """Return the system and its tools. Calls none of them. Raises CommandFailed."""
    url = options.url or options.known_url
    if options.url:
        check_address("--url", options.url)
    origin = origin_of(options.location)
    if re.match(r"\w+://", options.location):  # a URL without a valid origin must not pass for a file name
        check_address("--openapi", origin)
    headers = _source_and_headers(url or origin, options)[1] if origin else {}
    document = load_description(options.location, network, headers, origin_of(url or origin).lower())
    try:
        return _build_source(document, options)
    except UnsupportedOperation as error:
        raise invalid_description_error(f"cannot be used: {error}", "Nothing was written.") from None
    except _MALFORMED:
        raise invalid_description_error(
            "has malformed paths, tags, servers or security schemes", "Check it with a validator."
        ) from None


def _build_source(document: OpenApiDocument, options: ApiOptions) -> ToolSource:
    operations, schemes = _selected_operations(document, options), _security_schemes(document)
    url = (options.url or options.known_url or _base_url(document, options)).rstrip("/")
    credentials = {(each["in"], each["name"].lower()) for each in schemes if each.get("type") == "apiKey"}
    credentials |= {("header", each.partition("=")[0].lower()) for each in options.header_env}
    credentials |= {("query", each.partition("=")[0].lower()) for each in options.query_env}
    tools: list[SourceTool] = []
    skipped: dict[str, str] = {}
    for name, operation in operations.items():
        try:
            _check_server(operation, url)
            tools.append(replace(tool_for_operation(operation, credentials), name=name))
        except UnsupportedOperation as error:
            skipped[name] = f"Skipped {operation.line}: {error}."
        except _MALFORMED:
            skipped[name] = f"Skipped {operation.line}: its parameters or body are malformed."
    if not tools:
        raise invalid_description_error(
            "has no operation that can be wrapped", " ".join(list(skipped.values())[:3]) or 'Check its "paths".'
        )
    if len(operations) > UNCHOSEN_MAX and not (options.patterns or options.known_tools):
        if not (chosen := options.choose and options.choose(tools, operations)):
            raise _too_many_operations_error(operations)
        tools = [tool for tool in tools if tool.name in chosen]
        groups = {group for name in chosen for group in operations[name].groups}
        skipped = {name: note for name, note in skipped.items() if groups.intersection(operations[name].groups)}
    reads = _reads_for_pairs([operations[tool.name] for tool in tools], url, credentials)
    tools = [replace(tool, reader=_risky_reader(operations[tool.name], reads)) for tool in tools]
    reads = [read for read in reads if not credential_risk(read.name, read.description, read.line)]
    notes = list(skipped.values())
    notes += [f"{name} is not in this description." for name in options.known_tools if name not in operations]
    notes.append(f"Requests go to {url}.")
    if options.known_url and options.keeps_login and not options.has_credentials:  # keep the login that the file has
        settings = {"url": url} if options.url else {}
        return ToolSource(system={}, settings=settings, tools=tools, reads=reads, notes=notes)
    if schemes and not options.has_credentials:
        ways = " or ".join(dict.fromkeys(filter(None, map(_cli_option_for_auth_scheme, schemes))))
        advice = f"Run this again with {ways}." if ways else "Remit can send credentials only in headers and the query."
        notes.append(f"The API describes a login, but none was given. {advice}")
    source = _source_and_headers(url, options)[0]
    return replace(source, system={**source.system, "rejected": _REJECTED}, tools=tools, reads=reads, notes=notes)


def _reads_for_pairs(
    operations: Sequence[ApiOperation], url: str, credentials: Collection[tuple[str, str]]
) -> list[SourceTool]:
    """Return the GET operations on and above the paths of the writes, except those that look like a change."""
    writes = [each for each in operations if each.method not in ("GET", "HEAD")]
    found = {read.name: read for write in writes for read in reads_above(write)}
    reads = []
    for read in found.values():
        with suppress(UnsupportedOperation, *_MALFORMED):  # that only costs the pair
            _check_server(read, url)
            if _returns_json(read) and (tool := tool_for_operation(read, credentials)).read_only:
                reads.append(tool)
    return reads


def _returns_json(read: ApiOperation) -> bool:
    statuses = [str(status) for status in read.data.get("responses") or ()]
    if statuses and {"200", "2XX", "default"}.isdisjoint(statuses):
        return False
    types = read.response_types()
    return not types or any("json" in each or each == "*/*" for each in types)


def _risky_reader(write: ApiOperation, reads: Sequence[SourceTool]) -> str:
    """Return the name of the GET on a write's path, if Remit does not use it unasked."""
    own = [read for read in reads if read.line == f"GET {write.path}" and write.method in ("PUT", "PATCH", "DELETE")]
    return next((read.name for read in own if credential_risk(read.name, read.description, read.line)), "")


def _selected_operations(document: OpenApiDocument, options: ApiOptions) -> dict[str, ApiOperation]:
    """Return the operations by name. Those that share an ID get their method and path added."""
    if not (listed := operations_of(document)):
        return {}
    counts = Counter(each.name for each in listed)
    named = {each.name if counts[each.name] == 1 else f"{each.name} {each.line}": each for each in listed}
    patterns = [each.strip() for option in options.patterns for each in option.split(",")]
    tags = Counter(tag for each in listed for tag in each.tags)
    fix = _advice_on_choosing(named)
    for pattern in (pattern for pattern in patterns if not any(each.matches(pattern) for each in listed)):
        close = suggest_spelling(pattern.lower(), [*named, *tags])
        raise usage_error(f'--operation "{pattern}" matches no operation.', close if close.endswith("?") else fix)
    if patterns or options.known_tools:
        wanted = {*options.known_tools, *(name for name, each in named.items() if any(map(each.matches, patterns)))}
        return {name: each for name, each in named.items() if name in wanted}
    if len(named) > UNCHOSEN_MAX and options.choose is None:
        raise _too_many_operations_error(named)
    return named


def _too_many_operations_error(named: Mapping[str, ApiOperation]) -> CommandFailed:
    problem = f"The API has {len(named)} operations. With more than {UNCHOSEN_MAX}, choose some."
    return usage_error(problem, _advice_on_choosing(named))


def _advice_on_choosing(named: Mapping[str, ApiOperation]) -> str:
    tags = Counter(tag for each in named.values() for tag in each.tags)
    examples = [f"{tag} ({count})" for tag, count in tags.most_common(LISTED_MAX)] or list(named)[:LISTED_MAX]
    return f"Pass --operation with an ID, a pattern such as 'GET /users/*', or one of: {', '.join(examples)}."


def _source_and_headers(url: str, options: ApiOptions) -> tuple[ToolSource, dict[str, str]]:
    source, headers = http_source(url, options.bearer_env, options.header_env)
    source = with_query_secrets(source, query_values(options.query_env))
    if not options.basic_env:
        return source, headers
    user, colon, password = (login := required_variable(options.basic_env)).partition(":")
    if not colon or options.bearer_env:
        raise usage_error(
            "Invalid use of --basic-env.", "Set the variable to USER:PASSWORD, and leave out --bearer-env."
        )
    basic = {"user": "${settings.user}", "password": "${secrets.login}"} if password else {"user": "${secrets.login}"}
    source = ToolSource(
        system={**source.system, "basic": basic},
        settings={**source.settings, **({"user": user} if password else {})},
        secrets={**source.secrets, "login": password or user},  # some APIs take their key as the user name
    )
    return source, {**headers, "Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}


def _base_url(document: OpenApiDocument, options: ApiOptions) -> str:
    """A downloaded description must not decide on its own that credentials go to another host."""
    data, origin = document.data, origin_of(options.location).lower()
    stated = _server_url(data)
    if document.is_swagger:
        scheme = "https" if "https" in (data.get("schemes") or ["https"]) else "http"
        other_host = data.get("host") and not origin.endswith(f"//{data['host']}")
        stated = (f"{scheme}://{data['host']}" if other_host else "") + (data.get("basePath") or "/")
    url = urljoin(options.location, stated) if origin else stated
    if not origin_of(url) or "{" in url:
        example = url if origin_of(url) else f"https://HOST{url.rstrip('/')}"
        raise usage_error(
            "The description does not say where the API runs.", f"Add its base URL, as in --url {example}."
        )
    check_address(f"The description's URL {url} (which --url replaces)", url)
    if options.has_credentials and origin and origin_of(url).lower() != origin:
        raise usage_error(
            "The description names another host for the API.", f"To send credentials there, add --url {url}."
        )
    return url


def _server_url(owner: dict[str, Any]) -> str:
    server = (owner.get("servers") or [{}])[0]
    values = server.get("variables") or {}
    return PLACEHOLDER.sub(lambda it: str(values.get(it[1], {}).get("default", it[0])), server.get("url") or "/")


def _check_server(operation: ApiOperation, url: str) -> None:
    owner = next((each for each in (operation.data, operation.item) if each.get("servers")), None)
    if owner and (own := _server_url(owner).rstrip("/")) not in (url, _server_url(operation.document.data).rstrip("/")):
        raise UnsupportedOperation(f"it has its own server. Wrap it under another name with --url {own}")


def _security_schemes(document: OpenApiDocument) -> list[dict[str, Any]]:
    data = document.data
    found = data.get("securityDefinitions") or (data.get("components") or {}).get("securitySchemes") or {}
    return [document.resolve(each) for each in found.values()]


def _cli_option_for_auth_scheme(scheme: dict[str, Any]) -> str:
    if scheme.get("type") == "apiKey":
        return f"--{scheme['in']}-env {scheme['name']}=VAR" if scheme["in"] in ("header", "query") else ""
    return "--basic-env VAR" if "basic" in (scheme.get("type"), scheme.get("scheme")) else "--bearer-env VAR"
