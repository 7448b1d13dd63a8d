"""Says which folders, repositories and sites may be offered for a rule that covers a whole server."""

import os
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import Final
from urllib.parse import urlsplit

from execution.policy.rule_folders import enclosing_folders, is_folder, is_under
from execution.policy.rule_sites import site_of
from server.configuration.listeners import CONSOLE_NAME, ListenerSection
from server.configuration.loader import Config

_HOMES_OF_USERS: Final = ("/home", "/home/*", "/users", "/users/*", "/root")
"""Remit may run under an account of its own, and then does not know the home folder of its user."""


def offered_folders(config: Config, paths: Sequence[object], *, hides_home: bool) -> list[str]:
    """Return the folders around the first path that has any, innermost first.

    If some of them also contain all other paths, only those are returned.
    """
    around_each = []
    for path in paths:
        folders = [each for each in enclosing_folders(path) if may_offer_folder(config, each, hides_home=hides_home)]
        if folders:
            around_each.append(folders)
    if not around_each:
        return []
    shared = [folder for folder in around_each[0] if all(folder in folders for folders in around_each)]
    return shared or around_each[0]


def may_offer_folder(config: Config, folder: str, *, hides_home: bool) -> bool:
    """Whether it is an absolute path that is not hidden, and keeps an agent away from the user's and Remit's homes."""
    if not is_folder(folder) or not is_under(folder.removesuffix("/"), "/"):
        return False
    user_homes = list(_spellings(os.path.expanduser("~")))
    remit_homes = list(_spellings(str(config.home.absolute())))
    for own in _spellings(folder):
        if any(map(own.match, _HOMES_OF_USERS)) or any(home.is_relative_to(own) for home in user_homes):
            return False
        if any(own.is_relative_to(home) for home in remit_homes):
            return False
        if not hides_home and any(home.is_relative_to(own) for home in remit_homes):
            return False
    return True


def _spellings(path: str) -> Iterator[PurePosixPath]:
    """Yield it as given and with its links resolved. Some file systems ignore case, so both are in lower case."""
    yield PurePosixPath(path.casefold())
    yield PurePosixPath(os.path.realpath(path).casefold())


def offered_site(config: Config, url: object) -> str | None:
    """Return the URL's site, unless it may be Remit's own."""
    site = site_of(url)
    if site is None:
        return None
    settings = config.settings
    sections = [getattr(settings, name) for name in type(settings).model_fields]
    listeners = [each for each in sections if isinstance(each, ListenerSection)]
    # Many names and addresses lead to this machine, so Remit's ports are refused on every host.
    ports = {settings.team.port, *(listener.port for listener in listeners)}
    urls = [settings.team.url, *(getattr(section, "public_url", None) for section in sections)]
    hosts = {CONSOLE_NAME, *(urlsplit(each).hostname for each in urls if each)}
    hosts.update(host.partition(":")[0].lower() for listener in listeners for host in listener.allowed_hosts)
    try:
        parts = urlsplit(site)
    except ValueError:  # brackets without an IPv6 address
        return None
    port = parts.port or (443 if parts.scheme == "https" else 80)
    return None if port in ports or parts.hostname in hosts else site
