"""An MCP server that, like kubectl, reads its kubeconfig on each call. Its tools report the context that they used."""

import json
import os
import sys
from pathlib import Path

import yaml


def current_context():
    named = sys.argv[sys.argv.index("--kubeconfig") + 1] if "--kubeconfig" in sys.argv else None
    config = yaml.safe_load(Path(named or os.environ.get("KUBECONFIG") or Path.home() / ".kube/config").read_text())
    (context,) = (each["context"] for each in config["contexts"] if each["name"] == config["current-context"])
    return f"used namespace {context['namespace']} of {len(config['contexts'])} context"


def result_of(request):
    if request["method"] == "initialize":
        server = {"name": "kubernetes", "version": "1"}
        return {
            "protocolVersion": request["params"]["protocolVersion"],
            "capabilities": {"tools": {}},
            "serverInfo": server,
        }
    if request["method"] == "tools/list":
        schema = {"type": "object", "properties": {"name": {"type": "string"}}}
        return {"tools": [{"name": "delete", "description": "Delete an object.", "inputSchema": schema}]}
    return {"content": [{"type": "text", "text": current_context()}]} if request["method"] == "tools/call" else {}


if __name__ == "__main__":
    for request in map(json.loads, sys.stdin):
        if "id" in request:
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result_of(request)}), flush=True)
