"""Connects the stdio proxy to scripted gateways that respond, refuse or fail."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from mcp.client.client import Client

from server.endpoints.connect import stdio_proxy
from server.endpoints.connect.stdio_proxy import open_remote_gateway
from server.endpoints.mcp_server import _new_server, error_body
from server.gateway.errors import standard_refusal
from server.gateway.tools import INSTRUCTIONS
from tests.adapters.raw_server import Behaviour, RawServer, answering, reply, reset
from tests.support.result_schemas import check_result

ARGUMENTS = {"article_id": "a", "version": 1, "site": "blog", "title": "T", "content": "C", "wait_seconds": 0}
RESULT = {"content": [], "structuredContent": {"code": "from_afar"}, "isError": True, "resultType": "complete"}
TOOLS = {"tools": [{"name": "query_files_read", "inputSchema": {"type": "object"}}], "resultType": "complete"}


def written(path: Path, content: bytes, mode: int = 0o600) -> Path:
    path.write_bytes(content)
    path.chmod(mode)
    return path


@asynccontextmanager
async def connected(url: str, token_file: Path, ca: str | None = None, mode: str = "auto") -> AsyncIterator[Client]:
    async with (
        open_remote_gateway(url, token_file, "0", None if ca is None else Path(ca)) as gateway,
        Client(_new_server("0", lambda _: gateway.list_tools(), gateway.call_tool, INSTRUCTIONS), mode=mode) as client,
    ):
        yield client


async def told(client: Client, tool: str = "propose_publish") -> dict[str, Any]:
    arguments = ARGUMENTS if tool == "propose_publish" else {"wait_seconds": 0}
    result = await client.session.call_tool(tool, arguments)  # the suite's validation would also list the tools
    assert result.is_error
    found: dict[str, Any] = result.structured_content
    if found != RESULT["structuredContent"]:
        check_result(tool, found)
    return found


def rpc(**members: Any) -> bytes:
    return json.dumps({"jsonrpc": "2.0", "id": 1, **members}).encode()


def failing(act: Callable[[asyncio.StreamWriter], None]) -> Behaviour:
    async def behave(server: RawServer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await server.request(reader)
        act(writer)

    return behave


UNANSWERED: dict[str, Behaviour] = {
    "closed": failing(lambda writer: writer.close()),
    "reset": failing(reset),
    "half an answer": failing(lambda writer: writer.write(reply(200, b"x" * 100)[:-50])),
    "half a head": failing(lambda writer: writer.write(b"HTTP/1.1 200 OK\r\nConte")),
    "no HTTP": failing(lambda writer: writer.write(b"hello\r\n\r\n")),
    "no JSON": answering(reply(200, b"<html>")),
    "another JSON": answering(reply(200, b"[1]")),
    "no result": answering(reply(200, rpc(result=7))),
    "a result of another form": answering(reply(200, rpc(result={"content": 7}))),
    "a failed gateway": answering(reply(200, rpc(error={"code": -32603, "message": "x"}))),
    "an error nobody knows": answering(reply(200, rpc(error={"code": 1, "message": "x"}))),
    "a bad gateway of a front": answering(reply(502, b"<html>")),
    "a time-out of a front": answering(reply(504, b"{}")),
    "an internal error of a front": answering(reply(500, b"")),
    "beyond every limit": answering(reply(200, b" " * (stdio_proxy.ANSWER_BYTES_MAX + 1))),
    "too deep": answering(reply(200, b"[" * 100_000)),
    "accepted without a word": answering(reply(202, b"")),
}
REFUSED: dict[str, tuple[bytes, str]] = {
    "expired": (reply(401, json.dumps(error_body(standard_refusal("expired"))).encode()), "expired"),
    "busy": (reply(503, json.dumps(error_body(standard_refusal("busy"))).encode()), "busy"),
    "moved": (reply(307, b"", "Location: http://127.0.0.1:1/mcp"), "gateway_elsewhere"),
    "too large for a proxy": (reply(413, b"<html>"), "too_large_for_proxy"),
    "not there": (reply(404, b"<html>"), "gateway_elsewhere"),
    "forbidden by a front": (reply(403, b"{}"), "gateway_elsewhere"),
    "a header is missing": (reply(400, rpc(error={"code": -32020, "message": "x"})), "gateway_elsewhere"),
    "not understood": (reply(400, rpc(error={"code": -32600, "message": "x"})), "gateway_elsewhere"),
}
