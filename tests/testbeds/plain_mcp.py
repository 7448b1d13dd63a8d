"""A stdio MCP server without an SDK. `make` returns text of a given size, and `list` returns the environment."""

import json
import os
import sys


def text(content, **more):
    return {"result": {"content": [{"type": "text", "text": content}], **more}}


def handshake(message):
    """Respond to anything but a tool call."""
    if message["method"] == "initialize":
        info = {"name": "plain", "version": "1"}
        return {"result": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}}
    tools = [{"name": name, "inputSchema": {"type": "object"}} for name in ("make", "list")]
    return None if message["method"] == "tools/call" else {"result": {"tools": tools}}


if __name__ == "__main__":
    print("A banner that is not JSON")
    for request in filter(lambda message: "id" in message, map(json.loads, sys.stdin)):
        arguments = request.get("params", {}).get("arguments", {})
        body = handshake(request) or text("x" * arguments["size"] if arguments else json.dumps(dict(os.environ)))
        head = {"jsonrpc": "2.0", "id": request["id"]}
        print(json.dumps(head | body if arguments.get("id_first") else body | head), flush=True)
