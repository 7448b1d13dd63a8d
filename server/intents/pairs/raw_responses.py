"""Takes a read's response as it is, for a pair with `raw = true`."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import CallResponse, parse_json
from execution.core.calls.readings import Reading
from server.intents.declared.expressions import condition_holds
from server.intents.pairs.call import PairedCall
from server.intents.pairs.failures import is_error, says_not_found
from server.intents.pairs.naming import name_of
from server.intents.pairs.responses import Found, ReadFailed

_CAPTIONED_JSON: Final = re.compile(r"([^{\[]{1,200})([{\[].*[}\]])\s*(?:```\s*)?", re.DOTALL)
_DIGEST_CHARS: Final = 16


def whole_response(call: PairedCall, response: CallResponse) -> Found:
    """Agents see the name, so it comes from the call's own arguments. Raises ReadFailed or BadValue."""
    pair = call.pair
    name = name_of(call, None)
    scope = response.add_to_template_scope({"args": call.arguments})
    value = _contents(response)
    is_absent = condition_holds(pair.absent, scope) if pair.absent else _finds_nothing(call, response, value)
    if is_absent:
        return Found(None, name)
    has_failed = condition_holds(pair.error, scope) if pair.error else _reports_error(call, value)
    if has_failed or response.is_error or response.problem == ErrorCode.UNREADABLE_ANSWER:
        raise ReadFailed
    return Found(value, name)


def _finds_nothing(call: PairedCall, response: CallResponse, value: Any) -> bool:
    """A stored text can say "not found" too. A message is an error, or names what was asked for."""
    message = response.text
    for address in filter(None, map(str, call.identity.values())):
        # The words in a file's name, such as "session" or "404", say nothing about the cause.
        message = re.sub(rf"(?<!\w){re.escape(address)}(?!\w)", "", message)
    is_message = response.is_error or message != response.text or _reports_error(call, value)
    return is_message and says_not_found(call, replace(response, text=message), value)


def _reports_error(call: PairedCall, value: Any) -> bool:
    """A document of several lines may begin like an error. The approver sees it either way."""
    if isinstance(value, str):
        return "\n" not in value.strip() and looks_like_error(value, None)
    return is_error(call, value)


def _contents(response: CallResponse) -> Any:
    """Return the only part of a response, or a list of all its parts."""
    parts = [_block_value(block) for block in response.content]
    structured = response.structured
    if isinstance(structured, dict) and structured.keys() == {"result"}:  # the Python SDK wraps what a tool returns
        structured = structured["result"]
    if isinstance(structured, str):
        structured = _parsed(structured)
    if structured == parts:
        return parts
    if structured is not None and structured not in parts:
        parts.append(structured)
    if not parts:
        return _parsed(response.text)
    return parts[0] if len(parts) == 1 else parts


def _block_value(block: Mapping[str, Any]) -> Any:
    body = block.get("resource") or block
    if isinstance(body.get("text"), str):
        return _parsed(body["text"])
    if binary := body.get("data") or body.get("blob"):
        return f"({body.get('mimeType', 'binary data')}, digest {Reading.of(binary).digest[:_DIGEST_CHARS]})"
    return dict(body)


def _parsed(text: str) -> Any:
    document = parse_json(text)
    if isinstance(document, dict | list):
        return document
    captioned = _CAPTIONED_JSON.fullmatch(text)
    if captioned and (document := parse_json(captioned[2])):
        return {"text": captioned[1], "json": document}
    return text
