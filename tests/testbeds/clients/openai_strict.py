"""Reads a tool list from stdin and prints the tools as the OpenAI Agents SDK offers them to a model in strict mode."""

import json
import sys

from agents.mcp import MCPServerStdio, MCPUtil
from mcp_types import Tool

server = MCPServerStdio({"command": "never-started"})
tools = [MCPUtil.to_function_tool(Tool.model_validate(tool), server, True) for tool in json.load(sys.stdin)]
print(json.dumps({tool.name: {"strict": tool.strict_json_schema, "schema": tool.params_json_schema} for tool in tools}))
