"""Imitations of what managed PostgreSQL services document. No real provider is involved."""

import asyncio
import shutil
import ssl
import struct
import threading
from contextlib import contextmanager, suppress

from tests.adapters.raw_server import self_signed
from tests.testbeds.postgres_cluster import OWNER, private_postgres

TLS_REQUEST = struct.pack("!II", 8, 80877103)
NEON_REFUSAL = b""";
CREATE TEMP TABLE role_change (); CREATE FUNCTION pg_temp.refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
  RAISE USING errcode = 'XX000', message =
    'Received HTTP code 400 from control plane: {"error":"Neon only supports being given plaintext passwords"}'; END$$;
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON role_change INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION pg_temp.refuse();
INSERT INTO role_change DEFAULT VALUES\0"""
ACCESS = """
host all,replication remit 127.0.0.1/32 trust
host all +without_tls 127.0.0.1/32 scram-sha-256
hostssl all all 127.0.0.1/32 scram-sha-256
"""


@contextmanager
def managed_server():
    """Yield a server that requires TLS and logs every statement. `trusted` is the file of its certificate."""
    with private_postgres(wal_level="logical", log_statement="all") as server:
        server.tls, server.trusted = self_signed(server.folder)
        key = server.folder / "server.pem"
        key.chmod(0o600)
        if OWNER:
            shutil.chown(key, OWNER)
        (server.folder / "data/pg_hba.conf").write_text(ACCESS)
        with (server.folder / "data/postgresql.conf").open("a") as file:
            file.write(f"ssl = on\nssl_cert_file = '{key}'\nssl_key_file = '{key}'\n")
        server.restart()
        yield server


class Gateway:
    """A provider's proxy in front of a `managed_server`. It has the server's certificate, so channel binding works.

    Attributes:
        suffix: Every login must end with this, and the server gets the login without it.
        refuses_hashes: A transaction that sets a hashed password fails at its COMMIT.
    """

    def __init__(self, server, *, suffix="", refuses_hashes=False):
        self.server = server
        self.suffix = suffix.encode()
        self.refuses_hashes = refuses_hashes

    @contextmanager
    def running(self):
        """Yield the port. It has its own thread, because setup blocks the test's event loop."""
        loop = asyncio.new_event_loop()
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        listener = asyncio.run_coroutine_threadsafe(asyncio.start_server(self._serve, "127.0.0.1", 0), loop).result()
        try:
            yield listener.sockets[0].getsockname()[1]
        finally:
            asyncio.run_coroutine_threadsafe(self._stop(listener), loop).result()
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            loop.close()

    async def _stop(self, listener):
        listener.close()
        await asyncio.gather(*(asyncio.all_tasks() - {asyncio.current_task()}), return_exceptions=True)

    async def _serve(self, client, to_client):
        server, to_server = await asyncio.open_connection("127.0.0.1", self.server.port)
        try:
            with suppress(asyncio.IncompleteReadError, OSError):
                while (start := await _message(client)) != TLS_REQUEST[4:] and len(start) == 4:
                    to_client.write(b"N")  # no GSS encryption
                if start == TLS_REQUEST[4:]:
                    to_client.write(b"S")
                    await to_client.start_tls(self.server.tls)
                    to_server.write(TLS_REQUEST)
                    await server.readexactly(1)
                    context = ssl.create_default_context(cafile=self.server.trusted)
                    await to_server.start_tls(context, server_hostname="localhost")
                    start = await _message(client)
                if (start := self._without_suffix(start)) is None:
                    to_client.write(b"E" + _framed(b"SFATAL\0CXX000\0MTenant or user not found\0\0"))
                    return
                to_server.write(_framed(start))
                await asyncio.gather(self._requests(client, to_server), _responses(server, to_client))
        finally:
            to_client.transport.abort()
            to_server.transport.abort()

    def _without_suffix(self, start):
        """Also drop `options`, with which Neon's clients can name their endpoint."""
        words = start[4:].split(b"\0")[:-2]
        parameters = dict(zip(words[::2], words[1::2], strict=True))
        if not parameters[b"user"].endswith(self.suffix):
            return None
        parameters[b"user"] = parameters[b"user"].removesuffix(self.suffix)
        parameters.pop(b"options", None)
        return start[:4] + b"".join(name + b"\0" + value + b"\0" for name, value in parameters.items()) + b"\0"

    async def _requests(self, client, to_server):
        with suppress(OSError):
            while kind := await client.read(1):
                body = await _message(client)
                if self.refuses_hashes and kind == b"Q" and b"PASSWORD 'SCRAM" in body:
                    body = body.removesuffix(b"\0") + NEON_REFUSAL
                to_server.write(kind + _framed(body))
        to_server.close()


async def _responses(server, to_client):
    with suppress(OSError):
        while data := await server.read(65536):
            to_client.write(data)
    to_client.close()


async def _message(reader):
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4)) - 4)


def _framed(body):
    return (len(body) + 4).to_bytes(4) + body
