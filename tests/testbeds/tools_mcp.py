"""A stdio MCP server whose tools are in a JSON file: `tools_mcp.py FOLDER`. It needs no SDK, so it starts quickly.

It lists FOLDER/tools.json in pages, unless FOLDER/one_page exists, and appends each request to FOLDER/requests.
A call returns its arguments, or an error if they have `error`. With `exit`, the server exits instead of responding.
FOLDER/initialize.json can replace members of the handshake's result, and FOLDER/result.json is every call's result.
A call of TOOL first replaces that with FOLDER/after-TOOL.json.
"""

import json
import os
import sys
from pathlib import Path

PAGE = 50


def result(folder, method, params):
    if method == "initialize":
        about = {"name": "tools", "version": "1"}
        own = json.loads(file.read_text()) if (file := folder / "initialize.json").exists() else {}
        return {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": about} | own
    if method == "prompts/list":
        return {"prompts": [{"name": "summarize"}]}
    if method == "tools/list":
        tools, start = json.loads((folder / "tools.json").read_text()), int(params.get("cursor", 0))
        end = len(tools) if (folder / "one_page").exists() else start + PAGE
        return {"tools": tools[start:end]} | ({"nextCursor": str(end)} if tools[end:] else {})
    if method != "tools/call":
        return {}
    arguments = params["arguments"]
    if arguments.get("exit"):
        sys.exit()
    if (later := folder / f"after-{params['name']}.json").exists():
        later.replace(folder / "result.json")
    if (canned := folder / "result.json").exists():
        return json.loads(canned.read_text())
    text = arguments.get("error") or json.dumps(arguments)
    return {"content": [{"type": "text", "text": text}], "isError": "error" in arguments}


def serve(folder):
    for line in sys.stdin:
        if "id" in (request := json.loads(line)):
            with (folder / "requests").open("a") as log:
                log.write(line)
            body = result(folder, request["method"], request.get("params") or {})
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": body}), flush=True)


def tool(name, properties=None, *, read_only=False, **schema):
    listed = {"name": name, "description": f"Does {name}."}
    listed["inputSchema"] = {"type": "object", "properties": properties or {"text": {"type": "string"}}, **schema}
    return listed | ({"annotations": {"readOnlyHint": True}} if read_only else {})


class Upstream:
    """The test's side of the server."""

    def __init__(self, folder, *tools):
        folder.mkdir()
        self.folder, self.command = folder, [sys.executable, "-S", os.path.abspath(__file__), str(folder)]
        self.offer(*tools)

    def offer(self, *tools):
        (self.folder / "tools.json").write_text(json.dumps(tools))

    def answer_with(self, *content, **result):
        blocks = [{"type": "text", "text": each} if isinstance(each, str) else each for each in content]
        (self.folder / "result.json").write_text(json.dumps({"content": blocks, **result}))

    def answer_after(self, name, text):
        (self.folder / f"after-{name}.json").write_text(json.dumps({"content": [{"type": "text", "text": text}]}))

    def received(self, method="tools/call"):
        requests = map(json.loads, (self.folder / "requests").read_bytes().splitlines())
        return [request.get("params") for request in requests if request["method"] == method]


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
