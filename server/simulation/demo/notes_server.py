"""`python -m server.simulation.demo.notes_server FOLDER`: a small MCP file server, so that the plan demo needs no npm.

It has those tools of the reference filesystem server that its profile uses. Every change adds a line to `FOLDER.log`.
If `FOLDER.hold` contains such a line, that change is made but gets no response.
"""

import asyncio
import errno
import os
import sys
from collections.abc import Awaitable, Callable
from functools import wraps
from pathlib import Path
from typing import Final

from mcp.server.mcpserver import MCPServer
from mcp_types import CallToolResult, TextContent, ToolAnnotations

HOLD_MAX_S: Final = 60.0


def build_server(folder: Path) -> MCPServer:
    """Return a server for the files in the folder."""
    server, log, hold = MCPServer("notes", log_level="ERROR"), folder.with_suffix(".log"), folder.with_suffix(".hold")

    def inside(path: str) -> Path:
        if not (found := (folder / path).resolve()).is_relative_to(folder):
            raise PermissionError(errno.EACCES, "outside the folder")
        return found

    def tool[**P](*, read_only: bool) -> Callable[[Callable[P, str]], Callable[P, Awaitable[CallToolResult]]]:
        def register(function: Callable[P, str]) -> Callable[P, Awaitable[CallToolResult]]:
            @wraps(function)
            async def run(*args: P.args, **kwargs: P.kwargs) -> CallToolResult:
                try:
                    text = function(*args, **kwargs)
                except OSError as error:
                    problem = f"{errno.errorcode[error.errno or errno.EIO]}: {error.strerror}"
                    return CallToolResult(content=[TextContent(text=problem)], is_error=True)
                if not read_only:
                    await record(text)
                return CallToolResult(content=[TextContent(text=text)])

            server.add_tool(run, annotations=ToolAnnotations(read_only_hint=read_only), structured_output=False)
            return run

        return register

    async def record(change: str) -> None:
        with log.open("a", encoding="utf-8") as lines:
            print(change, file=lines)
        if hold.exists() and hold.read_text("utf-8") == change:
            await asyncio.sleep(HOLD_MAX_S)

    _add_reads(tool(read_only=True), inside)
    _add_writes(tool(read_only=False), inside)
    return server


def _add_reads(tool: Callable[[Callable[..., str]], object], inside: Callable[[str], Path]) -> None:
    @tool
    def read_text_file(path: str) -> str:
        """Read a file."""
        return inside(path).read_bytes().decode()

    @tool
    def get_file_info(path: str) -> str:
        """Tell a file from a folder."""
        size, is_file = inside(path).stat().st_size, inside(path).is_file()
        return f"size: {size}\nisDirectory: {str(not is_file).lower()}\nisFile: {str(is_file).lower()}"


def _add_writes(tool: Callable[[Callable[..., str]], object], inside: Callable[[str], Path]) -> None:
    @tool
    def write_file(path: str, content: str) -> str:
        """Create or overwrite a file."""
        inside(path).write_bytes(content.encode())
        return f"wrote {path}"

    @tool
    def edit_file(path: str, edits: list[dict[str, str]], dryRun: bool = False) -> str:
        """Replace each oldText of a file with its newText."""
        text = inside(path).read_text("utf-8")
        for edit in edits:
            text = text.replace(edit["oldText"], edit["newText"], 1)
        if not dryRun:
            inside(path).write_bytes(text.encode())
        return f"edited {path}"

    @tool
    def move_file(source: str, destination: str) -> str:
        """Move a file."""
        if inside(destination).exists():
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST))
        inside(source).rename(inside(destination))
        return f"moved {source} to {destination}"

    @tool
    def create_directory(path: str) -> str:
        """Create a folder."""
        inside(path).mkdir(exist_ok=True)
        return f"created {path}/"


if __name__ == "__main__":
    build_server(Path(sys.argv[1]).resolve()).run()
