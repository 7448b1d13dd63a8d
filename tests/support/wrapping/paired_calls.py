"""Builds a paired call, a response of its read and its saved state, without a server."""

import json

from adapters.upstream.responses import CallResponse, parse_json
from execution.core.calls.readings import CURRENT
from server.intents.pairs.call import paired_call
from server.intents.pairs.state import ObjectState
from server.intents.wrapped.file import parse_wrapped_file
from server.intents.wrapped.toml_text import toml_lines


def call_with(values, schemas=None, request=None, required=(), **keys):
    arguments = {"id": 2, **values}
    schema = {"type": "object", "properties": {name: {} for name in arguments} | (schemas or {})}
    schema["required"] = list(required)
    pair = {"read": "get", "action": "update", "noun": "issue", "arguments": {"id": "${args.id}"}, **keys}
    table = {"mode": "ask", "description": "", "input_schema": json.dumps(schema), "pair": pair}
    table |= {"request": request, "json": "${args.body}"} if request else {"tool": "edit"}
    file = {"name": "bugs", "systems": {"bugs": {"url": "https://bugs.example"}}, "tools": {"edit": table}}
    return paired_call(parse_wrapped_file("\n".join(toml_lines(file)), "bugs.toml").tools[0], arguments)


def response(value, resource=None):
    text = value if isinstance(value, str) else json.dumps(value)
    content = [{"type": "text", "text": text}]
    content += [{"type": "resource", "resource": {"text": resource}}] if resource else []
    return CallResponse(text=text, body=parse_json(text), is_error=False, content=content)


def saved(call, item):
    return ObjectState.of(call, ObjectState(call, item).readings()[CURRENT])
