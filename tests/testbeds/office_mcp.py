"""A stdio MCP server for notes, documents and task lists: `office_mcp.py FOLDER`. Its state is FOLDER/state.json.

Its responses have the shapes of mcpvault 0.16, Office Word MCP server 1.1.11 and task-master 0.43.
"""

import json
import os
import sys
import uuid
from datetime import UTC, datetime
from pathlib import Path

REQUIRED = {
    "read_note": {"path": "string"},
    "write_note": {"path": "string", "content": "string"},
    "move_note": {"oldPath": "string", "newPath": "string"},
    "get_document_text": {"filename": "string"},
    "write_document": {"filename": "string", "text": "string"},
    "delete_paragraph": {"filename": "string", "which": "integer"},
    "replace_paragraph": {"filename": "string", "which": "integer", "wording": "string"},
    "get_task": {"id": "string"},
    "set_task_status": {"id": "string", "status": "string"},
    "remove_task": {"id": "string"},
}
OPTIONAL = {
    "write_note": {"frontmatter": "object", "notify": "boolean"},
    "move_note": {"overwrite": "boolean"},
}
READS = ("read_note", "get_document_text", "get_task")


def read(state, tool, arguments):
    if tool == "get_document_text":
        return "\n".join(state["paragraphs"])
    if tool == "read_note":
        note = state["notes"].get(arguments["path"])
        if note and "served" in state:
            note = note | {"ray": f"r-{uuid.uuid4()}"}
        return json.dumps(note) if note else "Error: note not found"
    task = state["lists"][state["tag"]].get(arguments["id"])
    if task is None:
        return "Error: task not found"
    response = {"data": task, "version": {"version": "0.43.1", "name": "office"}, "tag": state["tag"]}
    if "served" in state:
        response |= {"ray": f"r-{uuid.uuid4()}", "at": datetime.now(UTC).isoformat(), "served": state["served"]}
    return json.dumps(response)


def write(state, tool, arguments):
    state |= state.pop("before_write", {})
    match tool:
        case "write_note":
            state["notes"][arguments["path"]] = {
                "fm": arguments.get("frontmatter", {}),
                "content": arguments["content"],
            }
        case "move_note":
            state["notes"][arguments["newPath"]] = state["notes"].pop(arguments["oldPath"])
        case "write_document":
            state["paragraphs"] = arguments["text"].split("\n")
        case "delete_paragraph":
            del state["paragraphs"][arguments["which"]]
        case "replace_paragraph":
            state["paragraphs"][arguments["which"]] = arguments["wording"]
        case "set_task_status":
            state["lists"][state["tag"]][arguments["id"]]["status"] = arguments["status"]
        case "remove_task":
            del state["lists"][state["tag"]][arguments["id"]]


def call(office, tool, arguments):
    state = office.state()
    if tool in READS:
        return read(state, tool, arguments)
    write(state, tool, arguments)
    office.store(state)
    if state.get("exits_after_write"):
        sys.exit()
    return "Done"


def described(tool):
    types = REQUIRED[tool] | OPTIONAL.get(tool, {})
    properties = {name: {"type": kind} for name, kind in types.items()}
    schema = {"type": "object", "properties": properties, "required": list(REQUIRED[tool])}
    return {"name": tool, "inputSchema": schema, "annotations": {"readOnlyHint": tool in READS}}


def as_python_sdk_returns(value):
    text = value if isinstance(value, str) else json.dumps(value)
    return {"content": [{"type": "text", "text": text}], "structuredContent": {"result": value}, "isError": False}


def result(office, method, params):
    if method == "initialize":
        about = {"name": "office", "version": "1"}
        return {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": about}
    if method == "tools/call" and params["name"] not in READS and "wrapped_result" in office.state():
        return as_python_sdk_returns(office.state()["wrapped_result"])
    if method == "tools/call":
        return {"content": [{"type": "text", "text": call(office, params["name"], params["arguments"])}]}
    return {"tools": list(map(described, REQUIRED))} if method == "tools/list" else {}


class Office:
    """The state that the test and the server share."""

    def __init__(self, folder):
        self.folder = folder
        self.command = [sys.executable, "-S", os.path.abspath(__file__), str(folder)]

    def state(self):
        return json.loads((self.folder / "state.json").read_text())

    def store(self, state):
        (self.folder / "next.json").write_text(json.dumps(state))
        (self.folder / "next.json").replace(self.folder / "state.json")

    def set(self, **values):
        self.store(self.state() | values)


if __name__ == "__main__":
    for line in sys.stdin:
        if "id" in (request := json.loads(line)):
            body = result(Office(Path(sys.argv[1])), request["method"], request.get("params") or {})
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": body}), flush=True)
