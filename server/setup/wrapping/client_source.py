"""Lists the tools of a server that a client is configured with, and gives that server a valid name."""

import os
import re
import sys
import unicodedata
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import chdir
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any, Final
from urllib.parse import parse_qsl

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings
from execution.core.outcomes import Unprepared
from execution.secrets.names import may_name_secret
from server.configuration.validation import RESERVED_INTENTS
from server.exits import CommandFailed
from server.setup.wrapping import mcp_source
from server.setup.wrapping.client_entry import ClientServer
from server.setup.wrapping.client_losses import loss_notes
from server.setup.wrapping.client_roots import NO_ROOT, with_roots
from server.setup.wrapping.directory import own_directory, separate_directory
from server.setup.wrapping.environment import looks_secret
from server.setup.wrapping.install import check_home_is_private
from server.setup.wrapping.source import ToolSource, literal_template

NAME_CHARS_MAX: Final = 24
TIMEOUT_S_MAX: Final = 300
_LOOKS_RANDOM: Final = re.compile(r"(?=.*\d.*\d)(?=.*[A-Za-z])(?=.*[A-Za-z0-9]{16})[\w+=.:-]{20,}")


def server_name(written: str, taken: Collection[str] = ()) -> str:
    """Turn a name such as `sequential-thinking`, `My Notes` or `io.github.acme/tracker` into a free, valid one."""
    letters = unicodedata.normalize("NFKD", written.rstrip("/").rpartition("/")[2]).encode("ascii", "ignore").decode()
    name = "_".join(re.findall(r"[a-z0-9]+", letters.lower())) or "server"
    name = (name if name[0].isalpha() else f"mcp_{name}")[:NAME_CHARS_MAX].rstrip("_")
    name += "_mcp" * (len(name) < 3 or name in RESERVED_INTENTS)
    return next(each for number in count(1) if (each := name + f"_{number}" * (number > 1)) not in taken)


def secrets_of(server: ClientServer) -> set[str]:
    """Return the values of the entry that look like credentials."""
    connection = server.connection
    named = [*connection.env.items(), *connection.headers.items(), *_named_arguments(connection.command[1:])]
    named += parse_qsl(connection.url.partition("?")[2])
    found = {value for name, value in named if looks_secret(name, value) or _is_random(value)}
    found |= {value for _, value in named if any(secret in value for secret in server.secrets)}
    found |= {value for _, value in named if _random_path_segments(value)}
    found |= _random_path_segments(connection.url)
    found |= {secret for secret in server.secrets if secret in connection.url.partition("?")[0]}
    found.add(server.sign_in.client_secret or "")
    return {re.sub(r"(?i)^bearer +", "", value).strip() for value in found if value.strip()}


def _random_path_segments(url: str) -> set[str]:
    found = re.match(r"https?://[^/?#]+/([^?#]*)", url)
    return set(filter(_LOOKS_RANDOM.fullmatch, found[1].split("/"))) if found else set()


def _is_random(value: str) -> bool:
    return bool(_LOOKS_RANDOM.fullmatch(value)) and not os.path.exists(value)


def _named_arguments(arguments: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the value in each argument, with the option or variable that it belongs to."""
    for before, word in zip(["", *arguments], arguments, strict=False):
        if found := re.fullmatch(r"(-{0,2}[\w-]+)(?:=|:(?!//) *)(.+)", word, re.DOTALL):
            yield ("", word) if not word.startswith("-") and not before.startswith("-") else (found[1], found[2])
        elif not word.startswith("-"):
            yield before if before.startswith("--") and "=" not in before else "", word


def source_from_client(
    name: str, server: ClientServer, home: Path, network: NetworkSettings, *, trust_folder: bool
) -> ToolSource:
    """Start or contact the server as the client would. Raises CommandFailed."""
    connection = server.connection
    if connection.url:
        source = _hosted_source(name, server, network)
        if server.root:
            source = replace(source, notes=[NO_ROOT, *source.notes])
    else:
        with chdir(connection.directory or Path.cwd()):
            if not trust_folder:
                check_home_is_private(home, connection.command)
            # An entry without a folder is used everywhere, so it must not depend on the one in which it is moved.
            choose_directory = separate_directory if connection.directory else own_directory
            source = mcp_source.source_from_command(
                connection.command,
                [f"{key}={value}" for key, value in connection.env.items()],
                network,
                None if trust_folder else choose_directory(home, name),
                secret_values=secrets_of(server),
                hidden=home,
                is_moved=True,
                roots=[server.root] if server.root else [],
            )
            if server.root:
                source = with_roots(source, connection.command, server.root, None if trust_folder else home)
    timeout_s = min(max(server.timeout_s or 0, source.system["timeout_s"]), TIMEOUT_S_MAX)
    source = replace(source, system={**source.system, "timeout_s": timeout_s})
    return replace(source, notes=[*source.notes, *loss_notes(name, server, source)])


def _hosted_source(name: str, server: ClientServer, network: NetworkSettings) -> ToolSource:
    url, headers = server.connection.url, server.connection.headers
    hidden = secrets_of(server)
    source, fields = mcp_source._hosted_source(url, None, (), (), hidden)
    has_credential = mcp_source.has_authorization(headers)
    if server.sign_in.is_configured and not has_credential:  # many servers list their tools to anyone
        return _signed_in_source(name, server, network)
    try:
        listed = mcp_source._ask_server(**fields | {"headers": headers, "secrets": hidden}, network=network)
    except Unprepared as error:
        if error.code != ErrorCode.NOT_AUTHENTICATED or has_credential:
            raise mcp_source._listing_error(error, "Check its URL and headers.") from None
        return _signed_in_source(name, server, network)
    system, secrets = _with_headers(source, headers, hidden)
    template, in_url = _url_template(source.settings["url"], hidden)
    system |= {"url": template} if in_url else {}
    return replace(listed, system=system, settings={} if in_url else source.settings, secrets=secrets | in_url)


def _with_headers(
    source: ToolSource, headers: Mapping[str, str], hidden: Collection[str]
) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the source's system and secrets, with the headers of a client's entry."""
    system, secrets = dict(source.system), dict(source.secrets)
    for header, value in headers.items():
        scheme, _, token = value.partition(" ")
        if header.lower() == "authorization" and scheme.lower() == "bearer" and token.strip():
            system["bearer"], secrets["token"] = "${secrets.token}", token.strip()
        elif value in hidden or may_name_secret(header):
            secrets[key := f"header_{re.sub(r'[^a-z0-9]', '_', header.lower())}"] = value
            system.setdefault("headers", {})[header] = f"${{secrets.{key}}}"
        else:
            system.setdefault("headers", {})[header] = literal_template(value)
    return system, secrets


def _signed_in_source(name: str, server: ClientServer, network: NetworkSettings) -> ToolSource:
    sign_in = server.sign_in
    headers = server.connection.headers
    if not sys.stdin.isatty():
        first = "Check its headers, run this in a terminal" if headers else "Run this in a terminal"
        fix = f"{first}, or sign in with `{sign_in.command(name, headers)}` and then run this again."
        raise CommandFailed(ErrorCode.NOT_AUTHENTICATED, "The server asks for a sign-in.", fix)
    source = mcp_source.source_from_sign_in(
        name,
        server.connection.url,
        network,
        sign_in.client_id,
        None,
        sign_in.options,
        client_secret=sign_in.client_secret,
        headers=headers,
    )
    system, secrets = _with_headers(source, headers, secrets_of(server))
    return replace(source, system=system, secrets=secrets)


def _url_template(url: str, secret_values: Collection[str]) -> tuple[str, dict[str, str]]:
    """Return a template for a URL, and the secrets before its query that the template refers to."""
    base, mark, query = url.partition("?")
    pattern = "|".join(map(re.escape, sorted(filter(None, secret_values), key=len, reverse=True)))
    template, secrets = "", dict[str, str]()
    for position, part in enumerate(re.split(f"({pattern})", base) if pattern else [base]):
        if position % 2:
            secrets[key := f"url_{len(secrets) + 1}"] = part
            template += f"${{secrets.{key}}}"
        else:
            template += literal_template(part)
    return template + literal_template(mark + query), secrets
