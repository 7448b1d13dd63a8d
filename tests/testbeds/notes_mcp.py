"""An MCP server that appends notes to a file. Usage: notes_mcp.py FILE"""

import asyncio
import os
import sys
from pathlib import Path

from mcp.server import MCPServer
from mcp.server.mcpserver.exceptions import ToolError


def notes_server(file):
    server = MCPServer("notes", log_level="CRITICAL")

    @server.tool()
    async def add_note(text: str, reference: str) -> str:
        if text == "forbidden":
            raise ToolError("not allowed")
        with file.open("a") as out:
            print(reference, text, os.environ.get("NOTES_TOKEN"), os.environ.get("OTHER_SECRET"), file=out)
        if text == "exit":
            os._exit(1)
        if text == "error":
            raise ToolError("failed after writing")
        if text == "hang":
            await asyncio.Event().wait()
        return "Added"

    @server.tool()
    def list_notes() -> str:
        return file.read_text()

    return server


if __name__ == "__main__":
    notes_server(Path(sys.argv[1])).run()
