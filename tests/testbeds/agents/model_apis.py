"""The parts of four model APIs that a scripted model needs: offered tools, a tool's result, and a streamed reply."""

import json
import re
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Protocol

Json = dict[str, Any]


@dataclass(frozen=True)
class OfferedTool:
    name: str
    namespace: str | None = None
    is_deferred: bool = False
    """Claude Code only announces a server's tool until the model loads it with ToolSearch."""


@dataclass(frozen=True)
class ToolUse:
    id: str
    tool: OfferedTool
    arguments: Json


class ModelApi(Protocol):
    def tools(self, request: Json) -> list[OfferedTool]:
        """Return the tools that the model may call."""

    def result(self, request: Json, use: ToolUse) -> str:
        """Return the text that the client passes on as the result of a call."""

    def events(self, request: Json, reply: ToolUse | str) -> list[Json]:
        """Return the events of a streamed reply."""


class AnthropicMessages:
    def tools(self, request):
        loaded = [tool["name"] for tool in request.get("tools", [])]
        announced = re.findall(r"^mcp__\w+$", _text(request["messages"]), re.MULTILINE)
        deferred = [OfferedTool(name, is_deferred=True) for name in dict.fromkeys(announced) if name not in loaded]
        return [*map(OfferedTool, loaded), *deferred]

    def result(self, request, use):
        return _text([each.get("content") for each in _objects(request) if each.get("tool_use_id") == use.id])

    def events(self, request, reply):
        if isinstance(reply, str):
            block = {"type": "text", "text": ""}
            delta = {"type": "text_delta", "text": reply}
            reason = "end_turn"
        else:
            block = {"type": "tool_use", "id": reply.id, "name": reply.tool.name, "input": {}}
            delta = {"type": "input_json_delta", "partial_json": json.dumps(reply.arguments)}
            reason = "tool_use"
        usage = {"input_tokens": 1, "output_tokens": 1}
        message = {"id": f"msg_{len(request['messages'])}", "type": "message", "role": "assistant", "content": []}
        return [
            {"type": "message_start", "message": {**message, "model": request["model"], "usage": usage}},
            {"type": "content_block_start", "index": 0, "content_block": block},
            {"type": "content_block_delta", "index": 0, "delta": delta},
            {"type": "content_block_stop", "index": 0},
            {"type": "message_delta", "delta": {"stop_reason": reason}, "usage": usage},
            {"type": "message_stop"},
        ]


class OpenAiResponses:
    def tools(self, request):
        offered = []
        for holder in (request, *request.get("input", [])):
            for tool in holder.get("tools") or []:
                if "tools" in tool:
                    offered += [OfferedTool(inner["name"], tool["name"]) for inner in tool["tools"]]
                else:
                    offered.append(OfferedTool(tool.get("name", tool["type"])))
        return offered

    def result(self, request, use):
        return _text([each.get("output") for each in request["input"] if each.get("call_id") == use.id])

    def events(self, request, reply):
        if isinstance(reply, str):
            item = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": reply}]}
        else:
            item = {"type": "function_call", "call_id": reply.id, "name": reply.tool.name}
            item["arguments"] = json.dumps(reply.arguments)
            if reply.tool.namespace:
                item["namespace"] = reply.tool.namespace
        return [
            {"type": "response.created", "response": {"id": "response"}},
            {"type": "response.output_item.done", "item": item},
            {"type": "response.completed", "response": {"id": "response"}},
        ]

    def whole(self, request, reply):
        """Return the reply to a request that is not streamed."""
        item = self.events(request, reply)[1]["item"] | {"id": f"item_{uuid.uuid4().hex}", "status": "completed"}
        for part in item.get("content", []):
            part["annotations"] = []
        return {
            "id": f"resp_{uuid.uuid4().hex}",
            "object": "response",
            "created_at": 1,
            "model": request["model"],
            "status": "completed",
            "output": [item],
            "usage": {"input_tokens": 1, "output_tokens": 1, "total_tokens": 2},
        }


class OpenAiChat:
    def tools(self, request):
        return [OfferedTool(tool["function"]["name"]) for tool in request.get("tools", [])]

    def result(self, request, use):
        return _text([each["content"] for each in request["messages"] if each.get("tool_call_id") == use.id])

    def events(self, request, reply):
        if isinstance(reply, str):
            delta = {"content": reply}
            reason = "stop"
        else:
            function = {"name": reply.tool.name, "arguments": json.dumps(reply.arguments)}
            delta = {"tool_calls": [{"index": 0, "id": reply.id, "type": "function", "function": function}]}
            reason = "tool_calls"
        return [
            {"choices": [{"index": 0, "delta": delta}]},
            {"choices": [{"index": 0, "delta": {}, "finish_reason": reason}]},
        ]

    def whole(self, request, reply):
        """Return the reply to a request that is not streamed."""
        first, last = (event["choices"][0] for event in self.events(request, reply))
        return {"choices": [last | {"message": {"role": "assistant", **first["delta"]}}]}


class OpenAiChatWithCodeMode(OpenAiChat):
    """opencode 2 lists a server's tools in its messages, and the model calls them from JavaScript."""

    def tools(self, request):
        received = _text([each["content"] for each in request["messages"] if each["role"] != "assistant"])
        listed = dict.fromkeys(re.findall(r"tools\.(\w+)\.(\w+)\(", received))
        return [*super().tools(request), *(OfferedTool(f"{server}_{name}") for server, name in listed)]

    def events(self, request, reply):
        if not isinstance(reply, str) and reply.tool not in super().tools(request):
            code = f"return await tools.{reply.tool.name.replace('_', '.', 1)}({json.dumps(reply.arguments)})"
            reply = ToolUse(reply.id, OfferedTool("execute"), {"code": code})
        return super().events(request, reply)


class GeminiContent:
    def tools(self, request):
        declared = [each for tool in request.get("tools", []) for each in tool.get("functionDeclarations", [])]
        return [OfferedTool(each["name"]) for each in declared]

    def result(self, request, use):
        return _text(request["contents"][-1]["parts"])

    def events(self, request, reply):
        if isinstance(reply, str):
            part = {"text": reply}
        else:
            part = {"functionCall": {"name": reply.tool.name, "args": reply.arguments}}
        return [{"candidates": [{"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}]}]


def _objects(value: Any) -> Iterator[Json]:
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for child in value:
            yield from _objects(child)


def _text(parts: list[Any]) -> str:
    texts = [part for part in parts if isinstance(part, str)]
    for each in _objects(parts):
        texts += [each[key] for key in ("text", "content", "output", "error") if isinstance(each.get(key), str)]
    return "\n".join(texts)
