"""An MCP client that reaches a home's gateway as `remit connect` does. Everything runs in this process."""

import asyncio
import contextlib
import json
import socket
from typing import Any, Literal

from mcp import Client
from mcp.client.extension import ClientExtension, ResultClaim
from mcp_types import CallToolResult, Request, Result
from pydantic import ConfigDict

from server.app import open_installation
from server.configuration.loader import load_config
from server.endpoints.connect.stdio_proxy import open_remote_gateway
from server.hosting.processes.processes import http_transport

QUERY = "query_command_status"


class HttpGateway:
    """A gateway that can be stopped and started again on the same port."""

    def __init__(self, home):
        self.home, self.port = home, 0

    @contextlib.asynccontextmanager
    async def running(self):
        with socket.create_server(("127.0.0.1", self.port)) as listener:
            self.port, stop = listener.getsockname()[1], asyncio.Event()
            async with open_installation(load_config(self.home)) as at:
                front = http_transport(listener, "0", with_worker=False, metrics=None)
                serving = asyncio.create_task(front(at, at.tools(stop=stop), stop))
                try:
                    yield self
                finally:
                    stop.set()
                    await serving

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}/mcp"

    @contextlib.asynccontextmanager
    async def client(self, *, brief=False, agent="writer", **options):
        async with (
            open_remote_gateway(self.url, self.home / "tokens" / agent, "0") as remote,
            Client(remote.as_server(brief=brief), **options) as client,
        ):
            yield client


def line(result):
    """Return the status in a result's first block."""
    return json.loads(result.content[0].text)


async def propose(client, tool, arguments):
    status = line(await client.call_tool(f"propose_{tool}", {"arguments": arguments, "wait_seconds": 20}))
    while status.get("next_action") == "wait":
        status = line(await client.call_tool(QUERY, {"command_id": status["command_id"], "wait_seconds": 20}))
    return status


async def until_done(client, status, **options):
    return await client.call_tool(QUERY, {"command_id": status["command_id"], "until": "done", **options})


async def ended(desk, status):
    """Wait for the command to end, without delivering its result to the agent."""
    async with open_installation(load_config(desk.home)) as at, asyncio.timeout(120):
        while not (await at.status.view(status["command_id"])).done:  # noqa: ASYNC110 (waits for a worker)
            await asyncio.sleep(0.1)


class StartedTask(Result):
    model_config = ConfigDict(extra="allow")
    result_type: Literal["task"]


class TaskDocument(Result):
    model_config = ConfigDict(extra="allow")


class Tasks(ClientExtension):
    """Declares the extension, and returns a started task instead of polling it."""

    identifier = "io.modelcontextprotocol/tasks"

    def claims(self):
        async def resolve(task, context):
            return CallToolResult(content=[], structured_content=task.model_dump(by_alias=True))

        return [ResultClaim(result_type="task", model=StartedTask, resolve=resolve)]


async def ask_task(client, task_id, method="tasks/get"):
    request = Request[dict[str, Any], str](method=method, params={"taskId": task_id})
    return (await client.session.send_request(request, TaskDocument)).model_dump(by_alias=True)
