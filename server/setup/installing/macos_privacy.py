"""Finds the folders and hosts for which macOS asks the user. A launchd job lacks the terminal's permissions."""

import ipaddress
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from server.configuration.loader import Config
from server.setup.clients.moved_entries import wrapped_connections

_IN_HOME: Final = ("Desktop", "Documents", "Downloads", "Library/Mobile Documents", "Library/CloudStorage")
_LOCAL_DOMAINS: Final = (".local", ".lan", ".home.arpa", ".internal")
_SETTINGS: Final = "under Privacy & Security in System Settings"


@dataclass(frozen=True)
class _Part:
    """A part of the installation, its settings or arguments, and the other paths that it opens."""

    subject: str
    values: Sequence[str] = ()
    paths: Sequence[Path] = ()


def privacy_warnings(config: Config) -> Iterator[str]:
    """Yield a warning for each permission that a part of the installation may need."""
    program = os.path.realpath(sys.executable)
    for part in _parts(config):
        if folders := _protected_folders(part):
            yield (
                f"{part.subject} uses {', '.join(folders)}. macOS does not give a service your terminal's access, so "
                f'it may fail with "Operation not permitted" (EPERM). Use another folder, or add {program} to Full '
                f"Disk Access {_SETTINGS}."
            )
        if hosts := sorted(set(filter(_may_be_on_local_network, _hosts(part.values)))):
            yield (
                f"{part.subject} uses {', '.join(hosts)}. macOS can deny a service the local network. If connections "
                f'fail with "No route to host", allow {program} for Local Network {_SETTINGS}.'
            )


def _parts(config: Config) -> Iterator[_Part]:
    settings = config.settings
    yield _Part("Remit's home", paths=(config.home, config.database, *config.credential_files()))
    servers = dict(wrapped_connections(config))
    for name, server in servers.items():
        values = (*server.command, *server.env.values(), server.url)
        yield _Part(f"The server {name}", values, [server.directory] if server.directory else [])
    for name, section in settings.intent.items():
        if name not in servers:
            yield _Part(f"The system {name}", list(_texts(section.model_dump())))
    for name, site in settings.site.items():
        yield _Part(f"The site {name}", [site.url])
    if settings.mail:
        yield _Part("Mail", [f"smtp://{settings.mail.host}"])


def _texts(table: Mapping[str, Any]) -> Iterator[str]:
    for value in table.values():
        if isinstance(value, Mapping):
            yield from _texts(value)
        elif isinstance(value, str):
            yield value


def _protected_folders(part: _Part) -> list[str]:
    """A folder that is named in a setting also counts if it contains a protected one."""
    words = (os.path.expanduser(value.rpartition("=")[2]) for value in part.values)
    named = [_real(word) for word in words if os.path.isabs(word) and word != "/"]
    opened = [*named, *map(_real, part.paths)]
    protected = [*(_real(Path.home()) / name for name in _IN_HOME), Path("/Volumes")]
    return [
        str(folder)
        for folder in protected
        if any(path.is_relative_to(folder) for path in opened) or any(map(folder.is_relative_to, named))
    ]


def _real(path: str | Path) -> Path:
    return Path(os.path.realpath(path))


def _hosts(values: Iterable[str]) -> Iterator[str]:
    for value in values:
        # A badly escaped password must not be taken for the host, which is printed.
        address = value.partition("://")[2].rpartition("@")[2]
        try:
            host = urlsplit(f"//{address}").hostname
        except ValueError:
            continue
        if host:
            yield host


def _may_be_on_local_network(host: str) -> bool:
    """Names are not resolved, because the result depends on the network that a laptop is in."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host.endswith(_LOCAL_DOMAINS) or ("." not in host and host != "localhost")
    return address.is_private and not address.is_loopback
