"""Chooses the command bus: the configured one, otherwise LISTEN/NOTIFY on PostgreSQL and a file on SQLite."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from hashlib import sha256
from typing import Final
from urllib.parse import urlsplit

from execution.bus import file
from execution.bus.memory import MemoryBus
from execution.bus.network import Channel, NetworkBus
from execution.bus.protocol import Bus
from execution.store.batches.jobs import PrefetchingWork
from execution.store.drivers.engine import database_path, database_url
from execution.store.errors import StoreUnusable
from execution.store.sql.statements import fetch_each
from server.configuration.loader import BUS_URL_VARIABLE, ConfigError
from server.runtime.connections.database_logins import follow_rotations
from server.runtime.installation import Installation

_WHERE: Final = f"{BUS_URL_VARIABLE} or [bus] in remit.toml"
_FORMS: Final = (
    "Use nats://USER:PASSWORD@HOST:PORT (separate several servers with commas) or a postgresql:// URL."
    " Percent-encode special characters in the password."
)


@asynccontextmanager
async def open_bus(at: Installation, *, consume: bool = True) -> AsyncIterator[Bus]:
    """Yield the bus without waiting for its server. Raises ConfigError."""
    server = _bus_connector(at, listen=True)
    if server is None:
        yield MemoryBus()
        return
    bus = NetworkBus(*server, consume=consume, head_start_s=at.engine.sweep_s)
    task = asyncio.create_task(bus.run(), name="bus")
    try:
        yield bus
        await bus.flush()
    finally:
        bus.close()
        await asyncio.wait({task})


async def send_once(at: Installation, messages: Sequence[bytes]) -> None:
    """Send messages from a process that keeps no bus connection."""
    if at.config.bus_url() is None and at.store.engine.dialect.name == "postgresql":
        from execution.store.drivers.notifications import notify_queries

        # A read is a transaction of its own, and may NOTIFY. A new connection would take several round trips.
        queries = notify_queries(_channel_name(at), messages)
        await at.store.read(PrefetchingWork(lambda conn: list(fetch_each(conn, queries))))
    elif (server := _bus_connector(at, listen=False)) is not None:
        connect, _ = server
        async with connect() as channel:
            await channel.send(messages)


def _bus_connector(
    at: Installation, *, listen: bool
) -> tuple[Callable[[], AbstractAsyncContextManager[Channel]], str] | None:
    """Like `bus_server`, but a SQLite journal without a server gets its file. Only one in memory gets None."""
    server, journal = bus_server(at, consume=listen), database_path(at.store.engine.url)
    if server is None and journal is not None:
        return partial(file.connect, journal, listen=listen), f"{journal.name}{file.SUFFIX}"
    return server


def bus_server(
    at: Installation, *, consume: bool
) -> tuple[Callable[[], AbstractAsyncContextManager[Channel]], str] | None:
    """Return a function that connects to the bus, and a name without credentials. Raises ConfigError."""
    url, journal = at.config.bus_url(), at.store.engine.url
    if url is None and journal.get_backend_name() == "sqlite":
        return None
    name = _channel_name(at)
    try:
        if url is None or url.value.startswith(("postgresql://", "postgres://", "postgresql+psycopg://")):
            from execution.store.drivers import notifications

            target = journal if url is None else database_url(url.value)
            if url is not None and target != journal:
                follow_rotations(url.value, at.config.bus_url)
            return partial(notifications.connect, target, name, listen=consume), "PostgreSQL LISTEN/NOTIFY"
        urls = [each.strip() for each in url.value.split(",")]
        hosts = ", ".join(map(_nats_host, urls))
        from execution.bus import jetstream

        return partial(jetstream.connect, urls, name), f"NATS at {hosts}"
    except ValueError, StoreUnusable:
        raise ConfigError(_WHERE, "the bus URL is invalid", _FORMS) from None
    except ImportError:
        raise ConfigError(_WHERE, "the bus client is not installed", "Install Remit's `cluster` extra.") from None


def _channel_name(at: Installation) -> str:
    return "remit_" + sha256(at.identity.installation.encode()).hexdigest()[:24]


def _nats_host(url: str) -> str:
    parts = urlsplit(url)
    if (
        parts.scheme not in ("nats", "tls")
        or not parts.hostname
        or parts.path.strip("/") + parts.query + parts.fragment
    ):
        raise ValueError
    return f"{parts.hostname}:{parts.port or 4222}"
