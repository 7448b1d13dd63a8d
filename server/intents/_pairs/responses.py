"""Finds a call's object in the response of its read, without an output schema."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import CallResponse, parse_json
from server.intents._pairs.call import PairedCall
from server.intents._pairs.lists import is_complete, matching_members, members_of
from server.intents._pairs.matching import FIELD_GROUPS, match_fields
from server.intents._pairs.reports import read_report
from server.intents.declared._fields.references import (
    ID_KEYS,
    NUMBER_KEYS,
    ids_of,
    is_empty,
    plain_name,
    snake_case,
    title_of,
    values_at,
)
from server.intents.declared.expressions import BadValue, condition_holds, evaluate

FAILED: Final = "the read returned an error"
_OTHER_OBJECT: Final = "the read returned another object"
_NO_OBJECT: Final = "the response does not show it"
_DEPTH_MAX: Final = 5
_MESSAGE_CHARS_MAX: Final = 400
_TITLE_CHARS_MAX: Final = 60
_ENVELOPES: Final = ("data", "result", "results", "item", "items", "record", "response", "node", "metadata")
_ABOUT_RESPONSE: Final = re.compile(
    r"ok|success|status(code)?|code|message|msg|meta|links|errors?|warnings|requestid|timestamp|took|count|total"
)
_NOT_FOUND: Final = re.compile(r"(?i)(?<![\w/#-])404\b(?!/)|not[ _]?found|does(n't| not) exist|no such|could not find")
_OTHER_CAUSE: Final = re.compile(
    r"(?i)\b(session|tool|method|host|token|credential|command|module|enotfound|5\d\d)s?\b"
)
_SDK_PREFIX: Final = re.compile(r"Error (executing|calling) tool '?[\w.-]+'?: ")
"""The Python SDK and FastMCP put this before a tool's own message."""
_JSON_BLOCK: Final = re.compile(r"(?:[^\n{\[]{0,200}:\s*)?(?:```(?:json)?\s*)?([{\[].*[}\]])\s*(?:```)?\s*", re.DOTALL)
_TITLE_LINE: Final = re.compile(r"(?im)^(?:#+ +|[-* ]{0,4}(?:title|name|summary|subject)\**:\** +)(.+)")
_TEXT_KEYS: Final = ("body", "text", "content", "description", "message", "path", "filename")


class NotShown(Exception):
    """The response does not show the object. The message completes "because …"."""


class ReadFailed(NotShown):
    """The read returned an error, which may pass."""

    def __init__(self) -> None:
        super().__init__(FAILED)


@dataclass(frozen=True, slots=True)
class Found:
    """`item` is None if the server says that the object does not exist."""

    item: Any
    name: str
    ids: Mapping[str, Any] = field(default_factory=dict)
    list_length: int = 0


def find_object(call: PairedCall, response: CallResponse) -> Found:
    """Raises NotShown or BadValue."""
    pair = call.pair
    scope = response.add_to_template_scope({"args": call.arguments})
    if condition_holds(pair.absent, scope) if pair.absent else _says_not_found(call, response):
        return Found(None, _name(call, None))
    if response.is_error or response.problem == "unreadable_answer":
        raise ReadFailed
    if pair.error and condition_holds(pair.error, scope):
        raise ReadFailed
    if pair.find:
        document = evaluate(pair.item, scope) if pair.item else _document(call, response)
        return _find_in_list(call, _decoded_result(document), response)
    if pair.item:
        whole = item = evaluate(pair.item, scope)
    else:
        whole, item = _unwrap(call, _document(call, response))
        if _is_own(call, item) is False:
            raise NotShown(_OTHER_OBJECT)
    if item is None or (not pair.item and item in ("", {})):
        raise NotShown(_NO_OBJECT)
    return Found(whole if pair.action == "delete" else item, _name(call, item), ids_of(item))


def _find_in_list(call: PairedCall, document: Any, response: CallResponse) -> Found:
    if _is_error(call, document):
        raise ReadFailed
    if len(call.sought) < len(call.pair.find):
        raise NotShown("the call does not say which one it means")
    members = list(members_of(document))
    matches = matching_members(members, call.sought)
    if len(matches) > 1:
        raise NotShown("several members of the list match")
    if matches:
        return Found(matches[0], _name(call, matches[0]), ids_of(matches[0]), len(members))
    if isinstance(document, dict | list) and is_complete(document, response, call.terms.list_length):
        return Found(None, _name(call, None))
    raise NotShown("it is not in the list, which may be incomplete")


def _decoded_result(document: Any) -> Any:
    """FastMCP returns a tool's text as `{"result": "…"}`."""
    if isinstance(document, dict) and document.keys() == {"result"} and isinstance(document["result"], str):
        parsed = _json_in(document["result"])
        return document["result"] if parsed is None else parsed
    return document


def _says_not_found(call: PairedCall, response: CallResponse) -> bool:
    if response.status is not None:
        return response.status in (404, 410)
    result = _decoded_result(response.body or response.text)
    if isinstance(result, str) and not call.pair.item and _opens_with_not_found(call, result):
        return True
    is_error = response.is_error or (not call.pair.item and _is_error(call, result))
    message = _SDK_PREFIX.sub("", response.text[:_MESSAGE_CHARS_MAX])
    return is_error and bool(_NOT_FOUND.search(message)) and not _OTHER_CAUSE.search(message)


def _opens_with_not_found(call: PairedCall, text: str) -> bool:
    """A long response with advice can begin `# Note Not Found: "Clients"`. The first line must name the object."""
    first_line = _SDK_PREFIX.sub("", text.strip().partition("\n")[0][:_MESSAGE_CHARS_MAX])
    for value in call.identity.values():
        rest, count = re.subn(f"[\"'`]{re.escape(str(value))}[\"'`]", "", first_line)
        if count and _NOT_FOUND.search(rest) and not _OTHER_CAUSE.search(rest):
            return True
    return False


def _is_error(call: PairedCall, value: Any) -> bool:
    if isinstance(value, str):
        is_message = len(value) <= _MESSAGE_CHARS_MAX and "\n" not in value.strip()
        return looks_like_error(value, None) or (is_message and bool(_NOT_FOUND.search(value)))
    if not isinstance(value, dict):
        return False
    if title_of(value) and _is_own(call, value):  # a record can describe a failure
        return False
    has_failed = value.get("error") or value.get("errors") or value.get("ok") is False or value.get("success") is False
    return bool(has_failed) or value.keys() in ({"message"}, {"detail"}) or looks_like_error("", value)


def _document(call: PairedCall, response: CallResponse) -> Any:
    """Return the JSON of a response wherever it is, or else its text."""
    resources = [block["resource"] for block in response.content if block.get("type") == "resource"]
    if resources and response.body is None:
        text = resources[0].get("text") if len(resources) == 1 else None
        parsed = parse_json(text or "")
        return parsed if _is_own(call, parsed) else text  # a file can hold JSON, and is still a text
    if "@" in call.pair.fields.values() and response.structured in (None, {"result": response.text}):
        return response.text
    if response.body is not None or response.text.strip() == "null":
        return response.body
    texts = [block["text"] for block in response.content if block.get("type") == "text"] or [response.text]
    documents = [each for each in map(_json_in, texts) if each is not None]
    if not documents or looks_like_error(response.text, None):
        return response.text
    return documents[0] if len(documents) == 1 else documents


def _json_in(text: str) -> Any:
    block = _JSON_BLOCK.fullmatch(text)
    return parse_json(block[1]) if block else None


def _unwrap(call: PairedCall, value: Any) -> tuple[Any, Any]:
    """Return the object with whatever the response adds to it, such as its comments, and the object alone."""
    whole = value
    for _ in range(_DEPTH_MAX):
        if _is_error(call, value):
            raise ReadFailed
        if isinstance(value, list) and (member := _own_member(call, value)) is not None:
            whole = value = member
        elif isinstance(value, dict) and (key := _envelope_key(call, value)):
            inner = (_json_in(value[key]) or value[key]) if isinstance(value[key], str) else value[key]
            if whole is value and _content_keys(value) == [key]:
                whole = inner
            value = inner
        else:
            break
    return whole, value


def _content_keys(value: dict[str, Any]) -> list[str]:
    return [name for name in value if not _ABOUT_RESPONSE.fullmatch(plain_name(name))]


def _envelope_key(call: PairedCall, value: dict[str, Any]) -> str | None:
    keys = _content_keys(value)
    for key in keys:
        if plain_name(key) == plain_name(call.pair.noun) and isinstance(value[key], dict) and not title_of(value):
            return key
    if values_at(value, ID_KEYS) or title_of(value):
        return None
    written = {name for each in match_fields(call, value).fields for name in each.sources}
    for key in keys:
        is_known = plain_name(key) in _ENVELOPES
        if is_known and _is_own(call, value[key]):
            return key
        if keys == [key] and key not in written and (is_known or isinstance(value[key], dict | list)):
            return key
    if written or call.terms.is_former:
        return None
    # Whatever else the response has, such as Cloudflare's `messages`, only one member holds an object with an ID.
    records = [key for key in keys if values_at(value[key], ID_KEYS)]
    if len(records) == 1 and (plain_name(records[0]) in _ENVELOPES or match_fields(call, value[records[0]]).fields):
        return records[0]
    return None


def _own_member(call: PairedCall, members: list[Any]) -> Any:
    """Return None if the call concerns the list as a whole. Raises NotShown."""
    if call.pair.part or (call.method and call.pair.action == "delete"):
        return None
    matched = match_fields(call, members).fields if call.pair.action == "update" else []
    if matched and not any(match_fields(call, each).fields for each in members if isinstance(each, dict)):
        return None
    verdicts = [_is_own(call, each, is_member=True) for each in members]
    if verdicts.count(True) == 1:
        return members[verdicts.index(True)]
    if False in verdicts:
        raise NotShown(_OTHER_OBJECT)
    return None


def _own_argument(call: PairedCall, *, is_strict: bool = False) -> tuple[str, Any] | None:
    """Return the argument that identifies the object itself, as opposed to its project or owner."""
    scalars = sorted((snake_case(name), each) for name, each in call.identity.items() if type(each) in (str, int))
    noun = set(call.pair.noun.lower().split())
    for suffixes in (ID_KEYS, ("name", "slug", "title", "path", *noun)):
        for name, value in scalars:
            *prefix, suffix = name.split("_")
            if suffix in suffixes and (not prefix or not noun.isdisjoint(prefix)):
                return name, value
    with_id = [each for each in scalars if each[0].rpartition("_")[2] in ID_KEYS] or scalars
    return with_id[0] if len(with_id) == 1 and not is_strict else None


def _is_own(call: PairedCall, item: Any, *, is_member: bool = False) -> bool | None:
    """Whether the object has the ID that was asked for. None if it shows no comparable one."""
    # The only ID in a URL may be that of the object's owner, such as its zone.
    own = _own_argument(call, is_strict=is_member or bool(call.method))
    if own is None or not isinstance(item, dict):
        return None
    name, value = own
    wanted = plain_name(str(value))
    suffix = name.rpartition("_")[2]
    if not wanted.isdecimal() and any(isinstance(each, str) and plain_name(each) == wanted for each in item.values()):
        return True
    shown = values_at(item, [plain_name(name)])
    if not shown and suffix in NUMBER_KEYS:
        shown = values_at(item, NUMBER_KEYS)
    if not shown and not (is_member and suffix in NUMBER_KEYS):
        shown = values_at(item, ID_KEYS if suffix in ID_KEYS else [suffix])
    comparable = [each for each in (plain_name(str(each)) for each in shown) if each.isdecimal() == wanted.isdecimal()]
    return wanted in comparable if comparable else None


def _name(call: PairedCall, item: Any) -> str:
    """Return, for example, `2 “Login fails”`."""
    title = " ".join(_title(call, item).split())
    own = _own_argument(call)
    address = str(own[1]) if own else "/".join(str(call.identity[name]) for name in sorted(call.identity))
    if not title or title == address:
        return address
    is_telling = own is not None and len(address) < _TITLE_CHARS_MAX // 3 and plain_name(address) != plain_name(title)
    return f"{address} “{title}”" if is_telling else f"“{title}”"


def _title(call: PairedCall, item: Any) -> str:
    if call.pair.title:
        with suppress(BadValue):
            title = evaluate(call.pair.title, {"item": item, "args": call.arguments})
            return "" if is_empty(title) else str(title)
    if report := read_report(call, item):
        return report.title
    if isinstance(item, str) and not call.pair.item:
        line = _TITLE_LINE.search(item)
        return line[1] if line else ""
    if not isinstance(item, dict):
        return ""
    places = [item, *(item.get(name) for name in (*FIELD_GROUPS, "data", "metadata"))]
    noun = plain_name(call.pair.noun)
    others = (str(text) for each in places for text in values_at(each, (f"{noun}name", f"{noun}title", *_TEXT_KEYS)))
    return next(filter(None, map(title_of, places)), "") or next(others, "")
