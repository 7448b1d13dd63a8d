"""Bus messages over NATS. Needs the `cluster` extra.

Due sagas go through a JetStream work queue, which delivers each to one worker. Signals use a plain subject, which
reaches every process and stores nothing.
"""

import ssl
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import cache
from typing import Final
from urllib.parse import unquote, urlsplit

import anyio
from nats.aio.client import Client
from nats.aio.subscription import Subscription
from nats.errors import NoServersError, SecureConnWantedError
from nats.js import JetStreamContext
from nats.js.api import AckPolicy, ConsumerConfig, RetentionPolicy, StreamConfig
from nats.js.errors import NotFoundError, ServiceUnavailableError

from _remit.tls import client_tls_context

CONSUMER: Final = "workers"
AGE_MAX_S: Final = 60.0
"""Older messages are discarded, because a sweep finds their sagas."""
STREAM_BYTES_MAX: Final = 16 * 1024 * 1024
CLOSE_S: Final = 1.0
_tls_context: Final = cache(client_tls_context)


class _Client(Client):
    """Has Remit's TLS context. Passing it to `connect` would require TLS for a `nats://` URL too."""

    @property
    def ssl_context(self) -> ssl.SSLContext:
        return _tls_context()


@dataclass(frozen=True, slots=True)
class JetStreamChannel:
    """A connection to one installation's stream."""

    stream: JetStreamContext
    subject: str
    subscription: JetStreamContext.PullSubscription
    is_queue = True

    async def send(self, messages: Sequence[bytes]) -> None:
        """Add the messages to the stream."""
        for message in messages:
            await self.stream.publish(self.subject, message)

    async def receive(self, wait_s: float) -> Sequence[bytes]:
        """Take one message. It is acknowledged at once: leases, not redelivery, recover a crashed worker's sagas."""
        try:
            (message,) = await self.subscription.fetch(1, timeout=wait_s)
        except TimeoutError:
            await self.subscription.consumer_info()  # raises if the stream was deleted
            return ()
        await message.ack()
        return (message.data,)


@dataclass(frozen=True, slots=True)
class _ChannelWithSignals(JetStreamChannel):
    client: Client
    signals: Subscription

    async def broadcast(self, messages: Sequence[bytes]) -> None:
        await self.client.publish(self.signals.subject, b"\n".join(messages))

    async def receive_broadcast(self) -> Sequence[bytes]:
        return (await self.signals.next_msg(timeout=None)).data.splitlines()


@asynccontextmanager
async def connect(urls: Sequence[str], name: str) -> AsyncIterator[JetStreamChannel]:
    """Connect to one of a cluster's servers, and create the stream `name` and its consumer if they are missing."""
    servers = [urlsplit(url) for url in urls]
    client = _Client()
    user, password = (part and unquote(part) for part in (servers[0].username, servers[0].password))
    errors: deque[Exception] = deque(maxlen=len(servers))

    async def record_error(error: Exception) -> None:
        errors.append(error)

    async def on_disconnect() -> None:
        session.cancel()

    try:
        with anyio.CancelScope() as session:
            await client.connect(
                [f"{server.scheme}://{server.netloc.rpartition('@')[2]}" for server in servers],
                name="remit",
                user=user if password else None,
                password=password,
                token=None if password else user,
                allow_reconnect=False,  # the caller reconnects, which also recreates a lost stream
                max_reconnect_attempts=1,
                reconnect_time_wait=0,
                error_cb=record_error,
                closed_cb=on_disconnect,
            )
            yield await _open_channel(client, name)
        if session.cancelled_caught:
            raise ConnectionError("the server closed the connection")
    except NoServersError as error:
        raise min(errors, key=str, default=error) from None
    except SecureConnWantedError:
        raise ConnectionError("the URL starts with tls://, but the server does not offer TLS") from None
    except ServiceUnavailableError:
        raise ConnectionError("JetStream is not available; start nats-server with --jetstream") from None
    finally:
        with anyio.move_on_after(CLOSE_S, shield=True), suppress(OSError):
            await client.close()


async def _open_channel(client: Client, name: str) -> JetStreamChannel:
    stream, subject = client.jetstream(), f"remit.wake.{name}"
    signals = await client.subscribe(f"remit.signal.{name}")
    try:
        await stream.stream_info(name)  # an existing stream keeps its settings, such as replicas
    except NotFoundError:
        await stream.add_stream(
            StreamConfig(
                name=name,
                subjects=[subject],
                retention=RetentionPolicy.WORK_QUEUE,
                max_age=AGE_MAX_S,
                max_bytes=STREAM_BYTES_MAX,
            )
        )
    consumer = ConsumerConfig(ack_policy=AckPolicy.EXPLICIT)
    queue = await stream.pull_subscribe(subject, CONSUMER, name, consumer)
    return _ChannelWithSignals(stream, subject, queue, client, signals)
