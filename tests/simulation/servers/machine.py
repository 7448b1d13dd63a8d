"""Runs Remit and a generated server on one thread, with a clock that skips every wait.

Only the connection to the server, the clock and the journal's threads are replaced. All limits keep their defaults.
"""

import asyncio
import contextlib
import socket
import time
from functools import partial

import anyio
import httpcore
import pytest
from mcp.shared.message import SessionMessage
from mcp_types import jsonrpc_message_adapter

from adapters.http import system as http
from adapters.upstream import mcp_client
from adapters.upstream.mcp_stdio import ProcessExit
from execution.intents.reads.runner import PURGE_S, ReadRunner
from execution.store.batches.executors import InlineExecutor
from execution.store.opening import open_store
from server.machine import SystemClock, SystemJitter
from server.runtime.connections import journal
from tests.simulation.servers.api import Api, ApiStream, ConnectionWithoutSocket
from tests.simulation.servers.server import CALL_S, Disconnected


class Clock:
    def __init__(self):
        self.started_s = time.time()
        self.elapsed_s = 0.0

    def now_s(self):
        return self.started_s + self.elapsed_s

    def run(self, coroutine):
        with asyncio.Runner(loop_factory=partial(SkippingLoop, self)) as runner:
            return runner.run(coroutine)


class SkippingLoop(asyncio.SelectorEventLoop):
    def __init__(self, clock):
        super().__init__()
        self.clock = clock
        self._selector.select = self._skip

    def _skip(self, seconds):
        assert seconds is not None, "every task waits, and no timer is set"
        self.clock.elapsed_s += seconds
        return []

    def time(self):
        return self.clock.elapsed_s

    def run_in_executor(self, executor, function, *arguments):
        future = self.create_future()
        try:
            future.set_result(function(*arguments))
        except Exception as error:  # noqa: BLE001  # the caller gets it, as from a thread
            future.set_exception(error)
        return future


@contextlib.contextmanager
def simulated(server, clock):
    """Within this, every stdio server and every API is `server`, and Remit takes the time from `clock`."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time", clock.now_s)
        patch.setattr(SystemClock, "now_ms", lambda _: int(clock.now_s() * 1000))
        patch.setattr(SystemClock, "awake_s", lambda _: clock.elapsed_s)
        patch.setattr(SystemClock, "boot_s", lambda _: clock.elapsed_s)
        patch.setattr(SystemJitter, "uniform", lambda _: 0.5)
        patch.setattr(journal, "open_store", lambda path: open_store(path, executor=InlineExecutor(), readers=False))
        patch.setattr(mcp_client, "stdio_transport", partial(_transport, server))
        patch.setattr(httpcore.AnyIOBackend, "connect_tcp", staticmethod(partial(_connect, server)))
        patch.setattr(http, "HttpConnection", ConnectionWithoutSocket)
        patch.setattr(socket.socket, "connect", _refuse_connection)
        # Polling finds the reads that other processes have queued, and there are none. It took a sixth of the time.
        patch.setattr(ReadRunner, "_poll_interval_s", lambda _: PURGE_S)
        yield


async def _connect(server, _host, _port, **_options):
    return ApiStream(Api(server))


def _refuse_connection(_socket, _address):
    raise ConnectionRefusedError("the simulated machine has no network")


@contextlib.asynccontextmanager
async def _transport(server, _command, _env, _directory, _network, _stderr, on_exit):
    to_client, incoming = anyio.create_memory_object_stream()
    outgoing, from_client = anyio.create_memory_object_stream(100)

    def end_process():
        server.contexts.reset()
        server.end_process = None
        on_exit(ProcessExit(1, ""))
        to_client.close()

    server.contexts.reset()
    server.end_process = end_process
    with to_client, incoming, outgoing, from_client:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_serve, server, from_client, to_client)
            yield incoming, outgoing
            tasks.cancel_scope.cancel()


async def _serve(server, from_client, to_client):
    async for received in from_client:
        request = received.message.model_dump(mode="json", by_alias=True, exclude_unset=True)
        if "id" not in request:
            continue
        if request["method"] == "tools/call":
            await asyncio.sleep(CALL_S)
        try:
            response = {"jsonrpc": "2.0", "id": request["id"], "result": _respond(server, request)}
        except Disconnected:
            server.end_process()
            return
        await to_client.send(SessionMessage(jsonrpc_message_adapter.validate_python(response)))


def _respond(server, request):
    parameters = request.get("params", {})
    match request["method"]:
        case "initialize":
            info = {"name": "generated", "version": "1"}
            return {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}
        case "tools/list":
            return {"tools": server.listed_tools()}
        case "tools/call":
            return server.call(parameters["name"], parameters.get("arguments", {}))
    return {}
