"""A stdio MCP server that runs its calls at the same time: `gated_mcp.py FOLDER`.

A call of `work` logs its start in FOLDER/log, waits while FOLDER/NAME exists, and logs its end. A call of `show`
waits while FOLDER/show-NAME exists. FOLDER/reads has a line for each such call, and for each cancellation.
"""

import json
import sys
import threading
import time
from pathlib import Path

folder, writing = Path(sys.argv[1]), threading.Lock()
TOOL = {"name": "work", "description": "Works.", "inputSchema": {"type": "object", "properties": {"name": {}}}}
SHOW = {**TOOL, "name": "show", "annotations": {"readOnlyHint": True}}
RESULTS = {
    "initialize": {
        "protocolVersion": "2025-06-18",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "gated", "version": "1"},
    },
    "tools/list": {"tools": [TOOL, SHOW]},
    "tools/call": {"content": [{"type": "text", "text": "done"}]},
}


def log(line, name="log"):
    with (folder / name).open("a") as file:
        file.write(line + "\n")


def respond(request):
    if request["method"] == "tools/call" and request["params"]["name"] == "show":
        log("show", "reads")
        while (folder / f"show-{request['params']['arguments']['name']}").exists():
            time.sleep(0.02)
    elif request["method"] == "tools/call":
        log(f"start {(name := request['params']['arguments']['name'])}")
        while (folder / name).exists():
            time.sleep(0.02)
        log(f"end {name}")
    with writing:
        response = {"jsonrpc": "2.0", "id": request["id"], "result": RESULTS.get(request["method"], {})}
        print(json.dumps(response), flush=True)


for line in sys.stdin:
    if "id" in (message := json.loads(line)):
        threading.Thread(target=respond, args=(message,), daemon=True).start()
    elif message["method"] == "notifications/cancelled":
        log("cancelled", "reads")
