"""Rebuilds the responses of an agent's earlier reads, so that a preview's own code can take the values from them."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from adapters.upstream.responses import CallResponse, parse_json

_DEPTH_MAX: Final = 8


def responses_of(result: Mapping[str, Any]) -> list[CallResponse]:
    """Reverse `CallResponse.for_agent`. That leaves out content which repeats the text, so there can be several."""
    is_error = bool(result.get("is_error"))
    if "status" in result:
        text = result.get("text") or (json.dumps(result["body"], ensure_ascii=False) if "body" in result else "")
        own = {"status": result["status"], "headers": result.get("headers", {}), "content": result.get("content", ())}
        return [CallResponse(text=text, body=result.get("body"), is_error=is_error, **own)]
    structured = result.get("structured")
    content = result.get("content")
    if content is None:
        content = [{"type": "text", "text": result.get("text", json.dumps(structured, ensure_ascii=False))}]
    text = "\n".join(block["text"] for block in content if block.get("type") == "text")
    body = parse_json(text) if structured is None else structured
    plain = CallResponse(text=text, body=body, is_error=is_error, content=content, structured=structured)
    if structured is not None:
        return [plain]
    return [plain, *(replace(plain, body=each, structured=each) for each in ({"content": text}, {"content": content}))]


def same_arguments(first: Mapping[str, Any], second: Mapping[str, Any], schema: Mapping[str, Any]) -> bool:
    """An argument at its default counts as omitted, and an ID may be sent as a number or as a text."""
    properties = schema.get("properties", {})
    defaults = {name: each.get("default") for name, each in properties.items() if isinstance(each, dict)}

    def given(arguments: Mapping[str, Any]) -> dict[str, Any]:
        kept = {name: value for name, value in arguments.items() if value not in (None, defaults.get(name))}
        return {name: str(value) if type(value) is int else value for name, value in kept.items()}

    return given(first) == given(second)


def objects_in(value: Any, depth: int = 0) -> Iterator[dict[str, Any]]:
    """Yield every JSON object in a result, also inside a text that is JSON."""
    if isinstance(value, str) and value.lstrip().startswith(("{", "[")):
        value = parse_json(value)
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list) and depth < _DEPTH_MAX:
        for member in value:
            yield from objects_in(member, depth + 1)
