"""A TCP proxy on loopback that delays a server's responses, as a network would, and counts round trips.

`round_trips` counts the requests of PostgreSQL's unencrypted protocol. `turns` works for any protocol, also under TLS:
it counts each time that a client sends after the server has.
"""

import asyncio
import threading
from collections import deque
from contextlib import contextmanager, suppress

CHUNK_BYTES = 1 << 20
TLS_HANDSHAKE = b"\x16\x03"


class RoundTrips:
    """Finds the messages of one client that ask for a response: startup, password, Query, Sync and Flush.

    The order of reads and writes would not give a steady count, because a client that is delayed within a pipeline
    receives responses before it has finished writing.
    """

    def __init__(self):
        self._unread, self._previous = bytearray(), b""
        self._is_postgresql = None

    def count(self, data):
        if self._is_postgresql is None:
            self._is_postgresql = data.startswith(b"\0\0")
        if not self._unread and data.startswith(TLS_HANDSHAKE):
            self._is_postgresql = False
        if not self._is_postgresql:
            return 0
        self._unread += data
        found = 0
        while len(self._unread) >= 5:
            kind = bytes(self._unread[:1])
            start = 0 if kind == b"\0" else 1  # a startup message has no type, and begins with its length
            end = start + int.from_bytes(self._unread[start : start + 4])
            if len(self._unread) < end:
                break
            del self._unread[:end]
            # psycopg follows a Sync with a Flush unless the response has already arrived.
            found += kind in b"\0pQSH" and self._previous + kind != b"SH"
            self._previous = kind
        return found


class Cut:
    """Silences one connection inside a request. Neither side learns that the other has closed it.

    `selects` gets the first data of each request, and `kept` says how many of so many bytes still reach the server.
    With `is_outage`, no new connection works from then on, until the test resets that attribute. With
    `resets_client`, only the server is left waiting, as when a tunnel on the client's machine dies.
    """

    def __init__(self, selects, kept, *, is_outage=False, resets_client=False):
        self.selects = selects
        self.kept = kept
        self.is_outage = is_outage
        self.resets_client = resets_client
        self.has_happened = False

    def strikes(self, data):
        return not self.has_happened and self.selects(data)

    def apply(self, data, client_writer):
        """Return what still reaches the server."""
        self.has_happened = True
        if self.resets_client:
            client_writer.transport.abort()
        return data[: self.kept(len(data))]


class DelayProxy:
    def __init__(self, server_port, delay_s):
        self.delay_s, self.round_trips, self.port = delay_s, 0, 0
        self.turns = 0
        self.cut = None
        self._generation = 0
        self._server_port = server_port
        # asyncio holds neither a waiting task nor a half-closed connection, so the garbage collector could end them.
        self._relays, self._writers = set(), []

    def url(self, direct_url):
        """Return the URL that leads to the same database through the proxy."""
        return direct_url.replace(f":{self._server_port}/", f":{self.port}/")

    def silence(self):
        """Drop all data of the open connections, as after sleep or a change of network. New connections work."""
        self._generation += 1

    def accept(self, reader, writer):
        self._writers.append(writer)
        self._relays.add(task := asyncio.create_task(self._relay(reader, writer)))
        task.add_done_callback(self._relays.discard)

    async def close(self):
        """End every connection, also those with unsent data and those that are still being accepted."""
        while others := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in self._relays:
                task.cancel()
            await asyncio.wait(others, timeout=0.1)
        for writer in self._writers:
            writer.transport.abort()

    async def _connect(self):
        if self.cut and self.cut.has_happened and self.cut.is_outage:
            raise ConnectionRefusedError
        if isinstance(self._server_port, int):
            return await asyncio.open_connection("127.0.0.1", self._server_port)
        return await asyncio.open_unix_connection(self._server_port)

    async def _relay(self, client_reader, client_writer):  # noqa: PLR0915 - its closures share one connection's state
        loop, trips = asyncio.get_running_loop(), RoundTrips()

        generation = self._generation
        responses = deque()
        has_response = True
        is_cut = False

        def deliver():
            nonlocal has_response
            data = responses.popleft()
            if generation == self._generation and not is_cut and not client_writer.is_closing():
                has_response = True
                client_writer.write(data)

        async def requests():
            nonlocal has_response, is_cut
            with suppress(OSError):
                while data := await client_reader.read(CHUNK_BYTES):
                    if generation != self._generation or is_cut:
                        continue
                    if has_response and (cut := self.cut) and cut.strikes(data):
                        is_cut = True
                        data = cut.apply(data, client_writer)
                    self.round_trips += trips.count(data)
                    self.turns += has_response
                    has_response = False
                    server_writer.write(data)
            if not is_cut:
                server_writer.close()

        try:
            server_reader, server_writer = await self._connect()
            self._writers.append(server_writer)
            forwarding = asyncio.create_task(requests())
            try:
                while data := await server_reader.read(CHUNK_BYTES):
                    responses.append(data)
                    loop.call_later(self.delay_s, deliver)
                await asyncio.sleep(2 * self.delay_s)
            finally:
                forwarding.cancel()
                server_writer.close()
        except OSError, asyncio.CancelledError:
            pass
        finally:
            if not is_cut:
                client_writer.close()


@contextmanager
def delay_proxy(server_port, delay_s):
    """Yield a proxy to a port or a Unix socket of this machine. It runs on a thread of its own."""
    proxy, ready, running = DelayProxy(server_port, delay_s), threading.Event(), {}

    async def serve():
        server = await asyncio.start_server(proxy.accept, "127.0.0.1", 0)
        proxy.port = server.sockets[0].getsockname()[1]
        running.update(loop=asyncio.get_running_loop(), stop=asyncio.Event())
        ready.set()
        await running["stop"].wait()
        server.close()
        await proxy.close()

    thread = threading.Thread(target=asyncio.run, args=(serve(),), daemon=True)
    thread.start()
    ready.wait()
    try:
        yield proxy
    finally:
        running["loop"].call_soon_threadsafe(running["stop"].set)
        thread.join()
