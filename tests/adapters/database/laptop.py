"""A database behind real Remit processes, set up with the two commands of the guide."""

import json
import os
import subprocess
import sys
from contextlib import asynccontextmanager, contextmanager

from mcp import Client
from mcp.client.stdio import StdioServerParameters, stdio_client

from tests.testbeds.child import Child

COMMAND_MAX_S = 180
WAITS_MAX = 30


class Laptop:
    """A user's folder. `variables` are added to the environment of every command."""

    def __init__(self, folder, **variables):
        self.folder = folder
        self.home = folder / "home"
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder), "REMIT_HOME": str(self.home), **variables}

    def remit(self, *words, **variables):
        command = [sys.executable, "-m", "remit", *map(str, words), "--json"]
        done = subprocess.run(command, env=self.env | variables, capture_output=True, input=b"", timeout=COMMAND_MAX_S)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    @property
    def operator_key(self):
        return next(self.home.glob("operators/*.pem"))

    @property
    def installed_command(self):
        entry = json.loads((self.folder / ".cursor/mcp.json").read_text())["mcpServers"]["remit"]
        return [entry["command"], *entry["args"]]

    @contextmanager
    def up(self):
        command = [sys.executable, "-m", "remit", "up", "--for", "cursor", "--install", "--json"]
        up = Child(command, self.folder / "up.log", stop_signal="TERM", env=self.env)
        try:
            up.wait_for(lambda: "\n}\n" in up.log.read_text())
            yield
        finally:
            up.stop()

    @asynccontextmanager
    async def client(self, command=None):
        """Yield an MCP client of that command, or of the entry that `remit up` installed."""
        program, *arguments = map(str, command or self.installed_command)
        server = StdioServerParameters(command=program, args=arguments, env=self.env)
        with (self.folder / "clients.log").open("a") as log:
            async with Client(stdio_client(server, errlog=log)) as client:
                await client.list_tools()
                yield client


async def call(client, tool, **arguments):
    result = await client.call_tool(tool, arguments)
    return result.structured_content or json.loads(result.content[0].text)


async def reach(client, status, state):
    """Wait for the command to reach the state, and return its status."""
    for _ in range(WAITS_MAX):
        if status["state"] == state or status.get("done"):
            break
        until = {"until": "done"} if state == "SUCCESS" else {}
        status = await call(client, "query_command_status", command_id=status["command_id"], wait_seconds=20, **until)
    assert status["state"] == state, status
    return status
