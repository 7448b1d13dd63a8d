"""A stdio MCP server for issues, without output schemas: `tracker_mcp.py FOLDER`. Its state is FOLDER/state.json.

Like real servers, its read embeds other objects, has values that change by themselves and strips HTML comments. Its
update takes names and IDs, and cannot remove a milestone.
"""

import json
import os
import re
import sys
import time
from pathlib import Path

LABELS = ["bug", "urgent", "docs"]
NUMBER = {"issue_number": {"type": "integer"}}
TYPES = {"body": "string", "state": "string", "note": "string", "labels": "array", "milestone_id": "integer"}
FIELDS = {name: {"anyOf": [{"type": kind}, {"type": "null"}], "default": None} for name, kind in TYPES.items()}
TOOLS = {
    "get_issue": NUMBER,
    "update_issue": NUMBER | FIELDS,
    "delete_issue": NUMBER,
    "add_comment": NUMBER | {"body": {"type": "string"}},
}


def shown(state, number):
    issue = state["issues"][number]
    milestone = issue["milestone_id"]
    members = sum(each["milestone_id"] == milestone for each in state["issues"].values())
    return {
        "id": issue.get("id", 900 + int(number)),
        "number": int(number),
        "title": issue["title"],
        "state": issue["state"],
        "body": re.sub("<!--.*?-->", "", issue["body"]),
        "labels": [{"id": LABELS.index(name) + 1, "name": name} for name in issue["labels"]],
        "milestone": milestone and {"id": milestone, "title": f"v{milestone}", "open_issues": members},
        "commentsList": [{"id": at, "body": text} for at, text in enumerate(issue["comments"], 1)],
        "created": f"{time.time_ns() % 10**9} seconds ago",
        "viewCount": time.time_ns(),
        **issue.get("other", {}),
        **({"load": time.time_ns()} if state.get("has_load") else {}),
    }


def call(tracker, name, arguments):
    state = tracker.state()
    number = str(arguments.pop("issue_number"))
    if number not in state["issues"]:
        return "Error: issue not found"
    if name == "get_issue" and state.get("failing_reads"):
        tracker.set(failing_reads=state["failing_reads"] - 1)
        return "Error: 502 Bad Gateway"
    if name == "get_issue":
        return state.get("read_result") or json.dumps({"success": True, "issue": shown(state, number)})
    if state.get("exit") == "before":
        sys.exit()
    if name == "delete_issue" and state.get("keeps_deleted"):
        state["issues"][number]["state"] = "deleted"
    elif name == "delete_issue":
        del state["issues"][number]
    elif name == "add_comment":
        state["issues"][number]["comments"].append(arguments["body"])
    else:
        state["issues"][number] |= {key: value for key, value in arguments.items() if value not in (None, 0)}
    for other, values in state.pop("edits_during_write", {}).items():
        state["issues"][other] |= values
    tracker.store(state)
    if state.get("exit") == "after":
        sys.exit()
    return state.get("write_result", "Done")


def result(tracker, method, params):
    if method == "initialize":
        about = {"name": "tracker", "version": "1"}
        return {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": about}
    if method == "tools/call":
        with (tracker.folder / "calls").open("a") as log:
            print(params["name"], file=log)
        return {"content": [{"type": "text", "text": call(tracker, params["name"], params["arguments"])}]}
    tools = [
        {
            "name": name,
            "inputSchema": {"type": "object", "properties": properties, "required": list(NUMBER)},
            "annotations": {"readOnlyHint": name == "get_issue"},
        }
        for name, properties in TOOLS.items()
    ]
    return {"tools": tools} if method == "tools/list" else {}


class Tracker:
    """The state that the test and the server share."""

    def __init__(self, folder):
        self.folder = folder
        self.command = [sys.executable, "-S", os.path.abspath(__file__), str(folder)]

    def state(self):
        return json.loads((self.folder / "state.json").read_text())

    def store(self, state):
        (self.folder / "next.json").write_text(json.dumps(state))
        (self.folder / "next.json").replace(self.folder / "state.json")

    def set(self, **options):
        self.store(self.state() | options)

    def issue(self, number):
        return self.state()["issues"].get(str(number))

    def edit(self, number, **values):
        self.set(issues=self.state()["issues"] | {str(number): self.issue(number) | values})

    def calls(self):
        return (self.folder / "calls").read_text().split()


if __name__ == "__main__":
    for line in sys.stdin:
        if "id" in (request := json.loads(line)):
            body = result(Tracker(Path(sys.argv[1])), request["method"], request.get("params") or {})
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": body}), flush=True)
