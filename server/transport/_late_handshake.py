"""Accepts `initialize` from a client that gave up waiting for its `server/discover` probe.

The SDK fixes a connection's protocol version at its first request. If Remit starts slowly, it reads both the probe and
the handshake that the client fell back to, and would refuse the second. So the handshake gets a connection of its own.
"""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

import anyio
from anyio.streams.memory import MemoryObjectReceiveStream, MemoryObjectSendStream
from mcp.server.lowlevel import Server
from mcp.server.models import InitializationOptions
from mcp.shared.message import SessionMessage
from mcp_types import JSONRPCRequest

from server.transport.mcp_server import DISCOVER

Incoming = SessionMessage | Exception


async def run_with_late_handshake(
    server: Server[Any],
    incoming: MemoryObjectReceiveStream[Incoming],
    outgoing: MemoryObjectSendStream[SessionMessage],
    options: InitializationOptions,
) -> None:
    """Like `Server.run`, but a probe does not commit the client to its protocol version."""
    async with incoming, outgoing, anyio.create_task_group() as group:
        with ExitStack() as inputs:

            def open_connection() -> MemoryObjectSendStream[Incoming]:
                send, receive = anyio.create_memory_object_stream[Incoming](0)
                group.start_soon(server.run, receive, outgoing.clone(), options)
                return inputs.enter_context(send)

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
                        connection = open_connection()
                await connection.send(item)


def _request_method(item: Incoming) -> str | None:
    if isinstance(item, SessionMessage) and isinstance(item.message, JSONRPCRequest):
        return item.message.method
    return None
