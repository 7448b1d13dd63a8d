"""Accepts `initialize` from a client that gave up waiting for its `server/discover` probe.

The SDK fixes a connection's protocol version at its first request. If Remit starts slowly, it reads both the probe and
the handshake that the client fell back to, and would refuse the second. So the handshake gets a connection of its own,
and the probe gets no response, which Codex would mistake for that of its handshake.
"""

from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import anyio
from anyio.streams.memory import MemoryObjectReceiveStream, MemoryObjectSendStream
from mcp.server.lowlevel import Server
from mcp.server.models import InitializationOptions
from mcp.shared.message import SessionMessage
from mcp_types import JSONRPCRequest

from server.endpoints.mcp_server import DISCOVER

Incoming = SessionMessage | Exception


@dataclass
class _Connection:
    requests: MemoryObjectSendStream[Incoming]
    is_abandoned: bool = False

    async def forward(
        self, responses: MemoryObjectReceiveStream[SessionMessage], outgoing: MemoryObjectSendStream[SessionMessage]
    ) -> None:
        async with responses:
            async for response in responses:
                if not self.is_abandoned:
                    await outgoing.send(response)


async def run_with_late_handshake(
    server: Server[Any],
    incoming: MemoryObjectReceiveStream[Incoming],
    outgoing: MemoryObjectSendStream[SessionMessage],
    options: InitializationOptions,
) -> None:
    """Like `Server.run`, but a probe does not commit the client to its protocol version."""
    async with incoming, outgoing, anyio.create_task_group() as group:
        with ExitStack() as inputs:

            def open_connection() -> _Connection:
                send, receive = anyio.create_memory_object_stream[Incoming](0)
                respond, responses = anyio.create_memory_object_stream[SessionMessage](0)
                opened = _Connection(inputs.enter_context(send))
                group.start_soon(server.run, receive, respond, options)
                group.start_soon(opened.forward, responses, outgoing)
                return opened

            connection = open_connection()
            has_probed = False
            has_chosen = False
            async for item in incoming:
                method = _request_method(item)
                if method == DISCOVER:
                    has_probed = True
                elif method is not None and not has_chosen:
                    has_chosen = True
                    if method == "initialize" and has_probed:
                        connection.is_abandoned = True
                        connection = open_connection()
                await connection.requests.send(item)


def _request_method(item: Incoming) -> str | None:
    if isinstance(item, SessionMessage) and isinstance(item.message, JSONRPCRequest):
        return item.message.method
    return None
