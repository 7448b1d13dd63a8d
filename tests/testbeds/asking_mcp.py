"""A stdio MCP server whose tools ask the client for something: `asking_mcp.py LOG PROTOCOL`.

The argument `ask` says what for. With the protocol `legacy`, the server sends a request during the call. With `modern`,
it returns that request as its result. It appends to LOG whenever a call goes ahead.
"""

import json
import sys
from pathlib import Path

QUESTION = "Really drop all 12 tables?"
_FORM = {"mode": "form", "message": QUESTION, "requestedSchema": {"type": "object", "properties": {}}}
_LINK = {"mode": "url", "message": QUESTION, "url": "https://example.invalid/confirm", "elicitationId": "1"}
_REQUESTS = {
    "question": {"method": "elicitation/create", "params": _FORM},
    "model": {"method": "sampling/createMessage", "params": {"messages": [], "maxTokens": 9}},
    "roots": {"method": "roots/list"},
}
_ERRORS = {
    "link": {"code": -32042, "message": "Open the link", "data": {"elicitations": [_LINK]}},
    "capability": {"code": -32021, "message": "No", "data": {"requiredCapabilities": {"elicitation": {}}}},
}
_DROP = {"name": "drop", "description": "Drops.", "inputSchema": {"type": "object", "properties": {"ask": {}}}}
_TOOLS = [_DROP, {**_DROP, "name": "show", "description": "Shows.", "annotations": {"readOnlyHint": True}}]


def command(log, protocol="legacy"):
    return [sys.executable, "-S", __file__, str(log), protocol]


def send(**message):
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def call(params, log, is_modern):
    wanted = params["arguments"].get("ask")
    if wanted == "overlap":  # it asks while a second call is open
        second = json.loads(sys.stdin.readline())
        response = call({"arguments": {"ask": "question"}}, log, is_modern)
        send(id=second["id"], result={"content": []})
        return response
    if wanted in _ERRORS:
        return {"error": _ERRORS[wanted]}
    answer = params.get("inputResponses", {}).get("only", {})
    if wanted and is_modern and not answer:
        return {"result": {"resultType": "input_required", "inputRequests": {"only": _REQUESTS[wanted]}}}
    if wanted and not is_modern:
        send(id="asked", **_REQUESTS[wanted])
        answer = json.loads(sys.stdin.readline()).get("result", {})
    if wanted == "question" and answer.get("action") != "accept":
        return {"result": {"content": [{"type": "text", "text": "Operation cancelled by user"}]}}
    with log.open("a") as file:
        file.write(f"{params['name']}\n")
    return {"result": {"content": [{"type": "text", "text": f"Done with {answer}"}]}}


def respond(request, log, is_modern):
    about = {"capabilities": {"tools": {}}, "serverInfo": {"name": "asking", "version": "1"}}
    uncached = {"ttlMs": 0, "cacheScope": "private"}
    match request["method"]:
        case "initialize" if not is_modern:
            return {"result": {"protocolVersion": "2025-11-25", **about}}
        case "server/discover":
            return {"result": {"supportedVersions": ["2026-07-28"], **about, **uncached}}
        case "tools/list":
            return {"result": {"tools": _TOOLS, **uncached}}
        case "tools/call":
            return call(request["params"], log, is_modern)
    return {"error": {"code": -32601, "message": "Method not found"}}


def serve(log, is_modern):
    for request in map(json.loads, sys.stdin):
        if "id" in request:
            response = respond(request, log, is_modern)
            if is_modern and "result" in response:
                response["result"].setdefault("resultType", "complete")
            send(id=request["id"], **response)


if __name__ == "__main__":
    serve(Path(sys.argv[1]), sys.argv[2] == "modern")
