"""Follows rotated PostgreSQL credentials: after a failed connection, the URL is read again from its source.

The login that last worked is tried first, so the file may be replaced before or after the server is changed. Only the
login and the TLS settings are adopted. The server, database and schema stay, so a process never uses two journals.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from sqlalchemy import URL

from execution.store.errors import StoreUnusable

_LOCATION: Final = frozenset({"host", "hostaddr", "port", "service", "options"})
log = logging.getLogger("remit.store")


@dataclass(slots=True)
class _UrlSource:
    read: Callable[[], URL | None]
    current: URL
    ignored: URL | None = None


_SOURCES: Final[dict[URL, _UrlSource]] = {}


def register_url_source(text: str, read: Callable[[], str | None], parse: Callable[[str], URL]) -> None:
    """Register where the URL `text` came from. `read` returns None while that source cannot be read."""

    def read_and_parse_url() -> URL | None:
        try:
            found = read()
            return None if found is None else parse(found)
        except StoreUnusable:  # the file may be half written
            return None

    url = parse(text)
    _SOURCES[url] = _UrlSource(read_and_parse_url, url)


def current_url(url: URL) -> URL:
    """Return `url` with the newest login known to this process."""
    source = _SOURCES.get(url)
    return url if source is None else source.current


def connect[T](url: URL, attempt: Callable[[], T]) -> T:
    """Call `attempt`, which connects to `current_url(url)`. If it fails and the login has changed, call it again."""
    from psycopg import OperationalError

    tried = current_url(url)
    try:
        return attempt()
    except OperationalError:  # a rejected login has no SQLSTATE, and its wording varies by language and pooler
        if _reread_url(url) == tried:
            raise
    return attempt()


async def connect_async[T](url: URL, attempt: Callable[[], Awaitable[T]]) -> T:
    """Like `connect`, for an asynchronous connection."""
    from psycopg import OperationalError

    tried = current_url(url)
    try:
        return await attempt()
    except OperationalError:
        if await asyncio.to_thread(_reread_url, url) == tried:  # the source may be a slow script
            raise
    return await attempt()


def _reread_url(url: URL) -> URL:
    source = _SOURCES.get(url)
    found = None if source is None else source.read()
    if source is None or found is None or found in (source.current, source.ignored):
        return current_url(url)
    if _database_location(found) == _database_location(url):
        source.current = found
        log.info("the database URL has changed; connecting with the new login")
    else:
        source.ignored = found
        log.warning("the database URL now names another server, database or schema; restart this process to use it")
    return source.current


def _database_location(url: URL) -> tuple[object, ...]:
    return url.database or url.username, {name: value for name, value in url.query.items() if name in _LOCATION}
