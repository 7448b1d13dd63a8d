"""Finds a call's object in the response of its read, without an output schema.

For the issue 2, each of these responses has the object `{"id": 2, "title": "Login fails"}`:

    {"ok": true, "data": {"issue": {"id": 2, "title": "Login fails"}}}
    {"results": [{"id": 1, "title": "Slow"}, {"id": 2, "title": "Login fails"}], "total": 2}
    Issue details: {"id": 2, "title": "Login fails"}
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import CallResponse, parse_json
from server.intents.declared.expressions import Scope, condition_holds, evaluate
from server.intents.declared.fields.references import (
    ID_KEYS,
    identity_of,
    ids_of,
    plain_name,
    snake_case,
    title_of,
    values_at,
)
from server.intents.declared.fields.steady import embeds_others
from server.intents.pairs.call import PairedCall
from server.intents.pairs.failures import is_error, says_not_found
from server.intents.pairs.lists import is_complete, matching_members, members_of
from server.intents.pairs.matching import Match, match_fields
from server.intents.pairs.naming import is_own, name_of

FAILED: Final = "the read returned an error"
_OTHER_OBJECT: Final = "the read returned another object"
_NO_OBJECT: Final = "the response does not show it"
_DEPTH_MAX: Final = 5
_ENVELOPES: Final = ("data", "result", "results", "item", "items", "record", "response", "node", "metadata")
_ABOUT_RESPONSE: Final = re.compile(
    r"ok|success|status(code)?|code|message|msg|meta|links|errors?|warnings|requestid|timestamp|took|count|total"
)
_JSON_BLOCK: Final = re.compile(r"(?:[^\n{\[]{0,200}:\s*)?(?:```(?:json)?\s*)?([{\[].*[}\]])\s*(?:```)?\s*", re.DOTALL)


class NotShown(Exception):
    """The response does not show the object. The message completes "because …"."""


class ReadFailed(NotShown):
    """The read returned an error, which may pass."""

    def __init__(self) -> None:
        super().__init__(FAILED)


@dataclass(frozen=True, slots=True)
class Found:
    """`item` is None if the server says that the object does not exist. `ObjectState` explains the other fields."""

    item: Any
    name: str
    ids: Mapping[str, Any] = field(default_factory=dict)
    list_length: int = 0
    beside: Mapping[str, Any] = field(default_factory=dict)


def find_object(call: PairedCall, response: CallResponse) -> Found:
    """Raises NotShown or BadValue."""
    pair = call.pair
    scope = response.add_to_template_scope({"args": call.arguments})
    if _is_absent(call, response, scope):
        return Found(None, name_of(call, None))
    if response.is_error or response.problem == ErrorCode.UNREADABLE_ANSWER:
        raise ReadFailed
    if pair.error and condition_holds(pair.error, scope):
        raise ReadFailed

    document = evaluate(pair.item, scope) if pair.item else _document(call, response)
    if pair.find:
        return _find_in_list(call, _decoded_result(document), response)
    if not pair.item:
        return _find_in_envelopes(call, document)
    if document is None:
        raise NotShown(_NO_OBJECT)
    # The neighbours of a bare value are its object's other fields.
    beside = dict(_values_beside(response.body, document)) if ids_of(document) and not ids_of(response.body) else {}
    return Found(document, name_of(call, document), ids_of(document), beside=beside)


def _is_absent(call: PairedCall, response: CallResponse, scope: Scope) -> bool:
    if call.pair.absent:
        return condition_holds(call.pair.absent, scope)
    return says_not_found(call, response, _decoded_result(response.body or response.text))


def _find_in_list(call: PairedCall, document: Any, response: CallResponse) -> Found:
    if is_error(call, document):
        raise ReadFailed
    if len(call.sought) < len(call.pair.find):
        raise NotShown("the call does not say which one it means")
    if isinstance(document, str):
        raise NotShown("the list is a text, in which Remit cannot tell one member from another")
    members = list(members_of(document))
    matches = matching_members(members, call.sought)
    if len(matches) > 1:
        raise NotShown("several members of the list match")
    if matches:
        item = matches[0]
        return Found(item, name_of(call, item), ids_of(item), len(members), dict(_values_beside(document, item)))
    if isinstance(document, dict | list) and is_complete(document, response, call.terms.list_length):
        return Found(None, name_of(call, None))
    raise NotShown("it is not in the list, which may be incomplete")


def _find_in_envelopes(call: PairedCall, document: Any) -> Found:
    """A deletion also loses what the response adds to the object, such as its comments, so that is kept."""
    with_additions = document
    item = document
    beside: dict[str, Any] = {}
    for _ in range(_DEPTH_MAX):
        if is_error(call, item):
            raise ReadFailed
        if isinstance(item, list) and (member := _own_member(call, item)) is not None:
            with_additions = member
            item = member
        elif isinstance(item, dict) and (key := _envelope_key(call, item)):
            inner = _decoded(item[key])
            if with_additions is item and _content_keys(item) == [key]:
                with_additions = inner
            beside |= _parts_beside(call, item, key)
            item = inner
        else:
            break

    if is_own(call, item) is False:
        raise NotShown(_OTHER_OBJECT)
    if item in (None, "", {}):
        raise NotShown(_NO_OBJECT)
    shown = item
    if call.pair.action == "delete":
        shown = with_additions
    elif isinstance(item, dict):
        shown = item | {name: value for name, value in beside.items() if name not in item}
    return Found(shown, name_of(call, item), ids_of(item), beside=dict(_values_beside(document, _payload(call, item))))


def _payload(call: PairedCall, item: Any) -> Any:
    """An object without an ID is shown with its envelope, whose other members are still only beside it."""
    if not (isinstance(item, dict) and call.pair.is_guarded) or identity_of(item) is not None:
        return item
    if match_fields(call, item).fields:
        return item
    inner = (value for name, value in item.items() if plain_name(name) in _ENVELOPES and isinstance(value, dict | list))
    return next(inner, item)


def _values_beside(envelope: Any, item: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    """Yield the texts and whole numbers outside the object and outside lists, by labels such as `meta.branch`."""
    if not isinstance(envelope, dict) or envelope == item or len(path) >= _DEPTH_MAX:
        return
    for name, member in envelope.items():
        value = _decoded(member)
        if value == item:
            continue
        if type(value) in (str, int):
            yield ".".join((*path, name)), value
        elif not values_at(value, ID_KEYS) or item in value.values():
            yield from _values_beside(value, item, (*path, name))
        elif embeds_others(name, value):  # such as a project, whose other fields do not matter
            yield ".".join((*path, name, "id")), identity_of(value)


def _parts_beside(call: PairedCall, envelope: dict[str, Any], key: str) -> dict[str, Any]:
    """Return the other members of an envelope that an update may change, such as `permissions` here:

    {"data": {"id": 2, "title": "Login fails"}, "permissions": {"read": ["ann"]}}
    """
    if call.pair.action != "update" or call.terms.is_former:
        return {}
    names = [name for name in _content_keys(envelope) if name != key]
    if not call.pair.part:
        arguments = {plain_name(path[-1]) for path in call.schema if path and call.is_stored(path)}
        names = [name for name in names if plain_name(name) in arguments]
    return {name: envelope[name] for name in names}


def _document(call: PairedCall, response: CallResponse) -> Any:
    """Return the JSON of a response wherever it is, or else its text."""
    resources = [block["resource"] for block in response.content if block.get("type") == "resource"]
    if resources and response.body is None:
        return _document_in_resources(call, resources)
    is_only_text = response.structured in (None, {"result": response.text})
    if "@" in call.pair.fields.values() and is_only_text:
        return response.text
    if response.body is not None or response.text.strip() == "null":
        return response.body

    texts = [block["text"] for block in response.content if block.get("type") == "text"] or [response.text]
    documents = [each for each in map(_json_in, texts) if each is not None]
    if not documents or looks_like_error(response.text, None):
        return response.text
    if len(documents) == 1:
        return documents[0]
    return documents


def _document_in_resources(call: PairedCall, resources: list[Mapping[str, Any]]) -> Any:
    if len(resources) > 1:
        return None
    text = resources[0].get("text")
    parsed = parse_json(text or "")
    # A file can hold JSON, and is still a text.
    return parsed if is_own(call, parsed) else text


def _json_in(text: str) -> Any:
    block = _JSON_BLOCK.fullmatch(text)
    return parse_json(block[1]) if block else None


def _decoded(value: Any) -> Any:
    """Return the JSON inside a text, or else the value itself."""
    if isinstance(value, str):
        return _json_in(value) or value
    return value


def _decoded_result(document: Any) -> Any:
    """FastMCP returns a tool's text or object as `{"result": …}`."""
    if not isinstance(document, dict) or document.keys() != {"result"}:
        return document
    result = document["result"]
    if not isinstance(result, str):
        return result if isinstance(result, dict) else document
    parsed = _json_in(result)
    return result if parsed is None else parsed


def is_about_response(name: str) -> bool:
    """Whether a member of this name describes the response, and not what was asked for."""
    return _ABOUT_RESPONSE.fullmatch(plain_name(name)) is not None


def _content_keys(value: dict[str, Any]) -> list[str]:
    return [name for name in value if not is_about_response(name)]


def _envelope_key(call: PairedCall, value: dict[str, Any]) -> str | None:
    """Return the member that holds the object, or None if this is the object itself."""
    if title_of(value):
        return None
    keys = _content_keys(value)
    for key in keys:
        if plain_name(key) == plain_name(call.pair.noun) and isinstance(value[key], dict):
            return key
    if values_at(value, ID_KEYS):
        return None

    match = match_fields(call, value)
    written = {name for each in match.fields for name in each.sources}
    for key in keys:
        is_usual = plain_name(key) in _ENVELOPES
        if is_usual and is_own(call, value[key]):
            return key
        is_only_content = keys == [key] and key not in written
        if is_only_content and _is_map_key(call, match, key, _decoded(value[key])):
            return None
        if is_only_content and (is_usual or isinstance(value[key], dict | list)):
            return key
    if written or call.terms.is_former:
        return None
    return _key_of_only_record(call, value, keys)


def _is_map_key(call: PairedCall, match: Match, key: str, inner: Any) -> bool:
    """Whether a response's only key may be data. An envelope around a free-form map needs further evidence."""
    is_named_by_read = f"_{snake_case(key)}_" in f"_{snake_case(call.pair.read)}_"
    has_envelope_name = is_named_by_read or plain_name(key) in _ENVELOPES
    if call.pair.action == "delete":  # it sends nothing to judge by
        has_bare_values = isinstance(inner, list) and any(not isinstance(each, dict) for each in inner)
        return has_bare_values and not has_envelope_name
    if call.pair.action != "update" or not _sends_map(call, match, inner):
        return False
    if isinstance(inner, list):
        return not any(is_own(call, each, is_member=True) for each in inner)
    is_record = is_own(call, inner) or (values_at(inner, ID_KEYS) and match_fields(call, inner).fields)
    return not (has_envelope_name or is_record)


def _sends_map(call: PairedCall, match: Match, stored: Any) -> bool:
    """Whether the call's values have names that it chose, or an argument is a map of values like the stored one."""
    for path, value in match.unread.items():
        decoded = _decoded(value)
        members = decoded if isinstance(decoded, dict) else {}
        similar = [(*path, name) for name, each in members.items() if type(each) is type(stored)]
        if any(map(call.is_map_key, [path, *similar])):
            return True
    return False


def _key_of_only_record(call: PairedCall, value: dict[str, Any], keys: list[str]) -> str | None:
    """Whatever else a response has, such as Cloudflare's `messages`, only one member may hold an object with an ID."""
    records = [key for key in keys if values_at(value[key], ID_KEYS)]
    if len(records) != 1:
        return None
    key = records[0]
    if plain_name(key) in _ENVELOPES or match_fields(call, value[key]).fields:
        return key
    return None


def _own_member(call: PairedCall, members: list[Any]) -> Any:
    """Return None if the call concerns the list as a whole. Raises NotShown."""
    if _concerns_whole_list(call, members):
        return None
    verdicts = [is_own(call, each, is_member=True) for each in members]
    if verdicts.count(True) == 1:
        return members[verdicts.index(True)]
    if False in verdicts:
        raise NotShown(_OTHER_OBJECT)
    return None


def _concerns_whole_list(call: PairedCall, members: list[Any]) -> bool:
    pair = call.pair
    if pair.part or (call.method and pair.action == "delete"):
        return True
    if pair.action != "update" or not match_fields(call, members).fields:
        return False
    return not any(match_fields(call, each).fields for each in members if isinstance(each, dict))
