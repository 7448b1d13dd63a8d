"""MCP over stdin and stdout.

The protocol is moved to private descriptors and descriptor 1 is redirected to stderr, so a stray print cannot corrupt
it. An invalid line gets an error response, and a line over 32 MiB closes the connection. On EOF or `stop`, the server
waits briefly for proposals that are being accepted and then exits.
"""

import asyncio
import json
import logging
import os
import stat
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable
from concurrent.futures import Future
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import anyio
from anyio.streams.memory import MemoryObjectReceiveStream, MemoryObjectSendStream
from mcp.server.lowlevel import NotificationOptions, Server
from mcp.shared.message import SessionMessage

from _remit import platform
from server.endpoints.late_handshake import run_with_late_handshake
from server.endpoints.mcp_server import MESSAGE_BYTES_MAX, error_body, parse_message
from server.gateway.errors import GatewayRefused

DRAIN_S: Final = 1.0
_CHUNK_BYTES: Final = 65_536

log = logging.getLogger("remit.mcp")

Incoming = SessionMessage | Exception


class LineTooLong(Exception):
    """The peer sent an oversized line, so the start of the next message cannot be found."""


@dataclass(frozen=True, slots=True)
class ProtocolStreams:
    """The protocol's input and output, moved off descriptors 0 and 1."""

    reads: int
    writes: int


def take_protocol_streams() -> ProtocolStreams:
    """Keep stdin and stdout for the protocol alone: from here on 0 reads nothing and 1 is stderr."""
    wire = ProtocolStreams(platform.duplicate(0), platform.duplicate(1))
    nothing = os.open(os.devnull, os.O_RDONLY)
    os.dup2(nothing, 0)
    os.close(nothing)
    os.dup2(2, 1)
    return wire


async def serve(
    server: Server[Any],
    wire: ProtocolStreams,
    stop: asyncio.Event,
    drained: Callable[[], Awaitable[None]] | None = None,
    *,
    tools_change: bool = False,
) -> None:
    """Serve one client until EOF or `stop`; sets `stop` at the end. `drained` waits for what must not be cut off."""
    no_more = asyncio.Event()
    session = asyncio.create_task(_run_session(server, wire, no_more, tools_change), name="mcp session")
    stopped = asyncio.create_task(stop.wait(), name="stop")
    silent = asyncio.create_task(no_more.wait(), name="end of input")
    try:
        await asyncio.wait({session, stopped, silent}, return_when=asyncio.FIRST_COMPLETED)
        if not stop.is_set():
            await asyncio.wait({session, stopped}, timeout=DRAIN_S, return_when=asyncio.FIRST_COMPLETED)
        if drained is not None:
            async with asyncio.timeout(DRAIN_S):
                await drained()
    except TimeoutError:
        log.warning("shutting down while a proposal was being accepted; run `remit ls` to see its outcome")
    finally:
        stop.set()
        await _cancel_tasks(session, stopped, silent)


async def _cancel_tasks(*tasks: asyncio.Task[Any]) -> None:
    for task in tasks:
        task.cancel()
    for ended in await asyncio.gather(*tasks, return_exceptions=True):
        if isinstance(ended, BaseException) and not isinstance(ended, asyncio.CancelledError):
            log.error("the connection ended with %s", type(ended).__name__, exc_info=ended)


async def _run_session(server: Server[Any], wire: ProtocolStreams, no_more: asyncio.Event, tools_change: bool) -> None:
    to_server, incoming = anyio.create_memory_object_stream[Incoming](0)
    outgoing, from_server = anyio.create_memory_object_stream[SessionMessage](0)
    out = await _line_writer(wire.writes)
    try:
        async with anyio.create_task_group() as group:
            group.start_soon(_read_messages, wire.reads, to_server, out, no_more)
            group.start_soon(_write_messages, from_server, out)
            options = server.create_initialization_options(NotificationOptions(tools_changed=tools_change))
            await run_with_late_handshake(server, incoming, outgoing, options)
            group.cancel_scope.cancel()
    except* BrokenPipeError:
        log.info("the client closed the connection")


async def _read_messages(
    descriptor: int, to_server: MemoryObjectSendStream[Incoming], out: Lines, no_more: asyncio.Event
) -> None:
    async with to_server, aclosing(read_lines(descriptor)) as lines:
        try:
            async for line in lines:
                try:
                    message = parse_message(line)
                except GatewayRefused as error:
                    await out(json.dumps(error_body(error.refusal, line)))
                else:
                    await to_server.send(SessionMessage(message))
        except LineTooLong:
            log.error("closed the connection because a line exceeded %d bytes", MESSAGE_BYTES_MAX)
        except anyio.BrokenResourceError:
            log.debug("the session ended while a message was being read")
        finally:
            no_more.set()


async def _write_messages(from_server: MemoryObjectReceiveStream[SessionMessage], out: Lines) -> None:
    async with from_server:
        async for message in from_server:
            await out(message.message.model_dump_json(by_alias=True, exclude_unset=True))


async def read_lines(descriptor: int, bytes_max: int = MESSAGE_BYTES_MAX) -> AsyncGenerator[bytes]:
    """Lines of a pipe, each at most `bytes_max` long. Cancellable, unlike a thread that reads. Raises LineTooLong."""
    reader = asyncio.StreamReader(limit=bytes_max)
    async with _feed_reader(descriptor, reader):
        while True:
            try:
                line = await reader.readuntil(b"\n")
            except asyncio.IncompleteReadError:
                return  # discard an incomplete last line
            except asyncio.LimitOverrunError:
                raise LineTooLong from None
            if line.strip():
                yield line


@asynccontextmanager
async def _feed_reader(descriptor: int, reader: asyncio.StreamReader) -> AsyncGenerator[None]:
    """Feed the reader from the event loop, or from a thread for what it cannot poll: files and Windows pipes."""
    mode = os.fstat(descriptor).st_mode
    if platform.POSIX and (stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode) or os.isatty(descriptor)):
        file = os.fdopen(os.dup(descriptor), "rb", 0)
        loop = asyncio.get_running_loop()
        transport, _ = await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), file)
        try:
            yield
        finally:
            transport.close()
    else:
        pump = asyncio.create_task(_copy_to_reader(descriptor, reader), name="read a file")
        try:
            yield
        finally:
            pump.cancel()


async def _copy_to_reader(descriptor: int, reader: asyncio.StreamReader) -> None:
    with suppress(OSError):  # a broken pipe ends the input
        while chunk := await _in_daemon_thread(partial(os.read, descriptor, _CHUNK_BYTES)):
            reader.feed_data(chunk)
    reader.feed_eof()


async def _in_daemon_thread[T](call: Callable[[], T]) -> T:
    """Run blocking I/O. Unlike with `asyncio.to_thread`, a call that never returns does not prevent exit."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def thread_main() -> None:
        try:
            result.set_result(call())
        except OSError as error:
            result.set_exception(error)

    threading.Thread(target=thread_main, name="remit-stdio", daemon=True).start()
    return await asyncio.wrap_future(result)


Lines = Callable[[str], Awaitable[None]]


async def _line_writer(descriptor: int) -> Lines:
    """A function that writes one whole line at a time, waiting for a slow reader without blocking the loop."""
    loop = asyncio.get_running_loop()
    if platform.POSIX:
        os.set_blocking(descriptor, False)
    turn = asyncio.Lock()

    async def write_line(line: str) -> None:
        async with turn:
            left = memoryview(line.encode() + b"\n")
            while left:
                try:
                    send = partial(os.write, descriptor, left)
                    left = left[send() if platform.POSIX else await _in_daemon_thread(send) :]
                except BlockingIOError:
                    await _wait_until_writable(loop, descriptor)

    return write_line


async def _wait_until_writable(loop: asyncio.AbstractEventLoop, descriptor: int) -> None:
    ready: asyncio.Future[None] = loop.create_future()
    loop.add_writer(descriptor, _resolve_future, ready)
    try:
        await ready
    finally:
        loop.remove_writer(descriptor)


def _resolve_future(ready: asyncio.Future[None]) -> None:
    if not ready.done():
        ready.set_result(None)
