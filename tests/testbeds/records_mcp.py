"""A stdio MCP server whose one write creates or updates a record: `records_mcp.py FOLDER`."""

import json
import os
import sys
from pathlib import Path


def tools(fields):
    def tool(name, properties, **more):
        schema = {"type": "object", "properties": {"id": {"type": "string"}, **properties}, "required": ["id"]}
        return {"name": name, "description": f"Does {name}.", "inputSchema": schema, **more}

    written = {"title": {"type": "string"}} | {name: {"type": "integer"} for name in fields}
    read = tool("get_record", {}, annotations={"readOnlyHint": True})
    return [read, tool("put_record", written), tool("delete_record", {})]


def call(file, name, arguments):
    records = json.loads(file.read_text())
    key = arguments["id"]
    if name == "put_record":
        records[key] = records.get(key, {"updated_at": "2020-01-01T00:00:00Z", "etag": "a"}) | arguments
        file.write_text(json.dumps(records))
    elif name == "delete_record":
        del records[key]
        file.write_text(json.dumps(records))
        return "deleted"
    return json.dumps(records[key]) if key in records else "missing"


def result(folder, method, params):
    if method == "initialize":
        about = {"name": "records", "version": "1"}
        return {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": about}
    if method == "tools/list":
        return {"tools": tools(json.loads((folder / "fields.json").read_text()))}
    if method == "tools/call":
        text = call(folder / "records.json", params["name"], params["arguments"])
        return {"content": [{"type": "text", "text": text}]}
    return {}


class Records:
    """The test's side of the server. `fields` are the numbers that the write takes besides a title."""

    def __init__(self, folder, fields=()):
        folder.mkdir()
        self.command = [sys.executable, "-S", os.path.abspath(__file__), str(folder)]
        self._file = folder / "records.json"
        self._file.write_text("{}")
        (folder / "fields.json").write_text(json.dumps(fields))

    def stored(self):
        return json.loads(self._file.read_text())

    def edit(self, key, values):
        records = self.stored()
        records[key] = records.get(key, {"id": key}) | values
        self._file.write_text(json.dumps(records))


if __name__ == "__main__":
    for line in sys.stdin:
        if "id" in (request := json.loads(line)):
            body = result(Path(sys.argv[1]), request["method"], request.get("params") or {})
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": body}), flush=True)
