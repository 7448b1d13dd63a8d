"""A proxy that disturbs writes to the API server, and a gateway whose worker can be killed."""

import asyncio
import contextlib
import queue
import socket
import ssl
import subprocess
import sys

from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.support.administration import issue
from tests.support.connectors import ConnectorAgent
from tests.testbeds.fault_proxy import FaultProxy


class WriteProxy(FaultProxy):
    """Speaks TLS to the API server, and applies faults to the writes with given numbers."""

    def __init__(self, cluster):
        super().__init__(cluster.server)
        self._tls = ssl.create_default_context(cafile=cluster.ca_file)
        self.expect({})

    def expect(self, faults):
        self._writes = 0
        self._faults_by_write = faults
        self._seen.clear()

    def stored_writes(self):
        return sum(_is_write(each.line) and each.status == 200 for each in self.seen)

    def _take(self, line):
        self._writes += _is_write(line)
        return self._faults_by_write.get(self._writes) if _is_write(line) else None

    def _forward(self, request):
        head, _, body = request.partition(b"\r\n\r\n")
        kept = [line for line in head.split(b"\r\n") if not line.lower().startswith(b"connection:")]
        with self._tls.wrap_socket(socket.create_connection(self._upstream), server_hostname="127.0.0.1") as server:
            server.sendall(b"\r\n".join([*kept, b"Connection: close", b"", body]))
            return b"".join(iter(lambda: server.recv(65_536), b""))


def _is_write(line):
    return not line.startswith("GET") and "dryRun" not in line


class Worker:
    def __init__(self, home):
        self._command = [sys.executable, "-m", "server", "worker", "--home", str(home)]
        self._killed = queue.Queue()
        self.start()

    def start(self):
        self._process = subprocess.Popen(self._command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def kill(self):
        self._process.kill()
        self._killed.put(self._process.wait())

    async def restart_once_killed(self):
        assert await asyncio.to_thread(self._killed.get, timeout=60) == -9
        self.start()


@contextlib.asynccontextmanager
async def gateway(desk):
    await issue(desk, "--intent", "prod", "--uses", "200")
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as installation:
        tools = installation.tools()

        async def send(name, given):
            incoming = IncomingToolCall(name=name, arguments=given, caller=installation.token_file(), envelope=given)
            return (await tools.call(incoming)).result.model_dump(mode="json", exclude_none=True)

        yield ConnectorAgent(desk, send, {})
