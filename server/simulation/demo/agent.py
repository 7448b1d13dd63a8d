"""`python -m server.simulation.demo.agent SERVER …`: the demo's MCP client, connected to one server process over stdio.

It holds no credentials; the server reads the token file on every call. It reads one {"tool", "arguments"} JSON document
per line from stdin and writes one result per line to stdout.
"""

import asyncio
import contextlib
import json
import signal
import sys
from collections.abc import Sequence

from mcp import StdioServerParameters
from mcp.client.client import Client
from mcp.client.stdio import stdio_client

from server.configuration.loader import child_environment


async def relay_tool_calls(server: Sequence[str]) -> None:
    """Relay tool calls until end of input or SIGTERM, then stop the server."""
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    command, *arguments = server
    parameters = StdioServerParameters(command=command, args=arguments, env=child_environment())
    async with Client(stdio_client(parameters)) as client:
        while line := await asyncio.to_thread(sys.stdin.readline):
            call = json.loads(line)
            result = await client.call_tool(call["tool"], call["arguments"])
            sys.stdout.write(json.dumps({"refused": result.is_error, "answer": result.structured_content}) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(relay_tool_calls(sys.argv[1:]))
