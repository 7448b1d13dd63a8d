"""Builds the `current` read for a file that an API takes and returns in Base64, which a pair would not decode.

The file is compared with the branch that the call names. No read is added if it may return credentials.
"""

from collections.abc import Mapping
from typing import Any, Final

from server.setup.wrapping.openapi.document import UnsupportedOperation
from server.setup.wrapping.openapi.operations import PLACEHOLDER, ApiOperation
from server.setup.wrapping.openapi.schemas import fields_of
from server.setup.wrapping.suggestions import credential_risk, suggests_change

_NO_FILE: Final = (
    "This file does not exist there now. If an earlier call creates its branch, this call may replace or delete "
    "lines that Remit cannot show."
)


def file_keys(operation: ApiOperation, call: Mapping[str, Any], body: Any) -> dict[str, Any]:
    """`call` has the keys of the tool's table, and `body` is the schema of its request body."""
    if not isinstance(operation.item.get("get"), dict):
        return {}
    try:
        return _keys(operation, ApiOperation(operation.document, "GET", operation.path, operation.item), call, body)
    except UnsupportedOperation, AttributeError, LookupError, TypeError:  # a malformed GET only costs the diff
        return {}


def _keys(operation: ApiOperation, get: ApiOperation, call: Mapping[str, Any], body: Any) -> dict[str, Any]:
    if (read := _read_call(get, call)) is None:
        return {}
    document = operation.document
    if not _returns_file(get, document.resolve(get.response_schema())):
        return {}
    sent = fields_of(document, body)[0] if "json" in call else {}
    if operation.method == "DELETE":
        names_file = bool(PLACEHOLDER.fullmatch(operation.path.rstrip("/").rpartition("/")[2]))
    else:
        names_file = "base64" in str(document.resolve(sent.get("content"))).lower()
    return _file_keys(operation, get, read, sent) if names_file else {}


def _read_call(get: ApiOperation, call: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the GET with the parameters that it shares with the write, or None if it is not safe or not possible."""
    summary = str(get.data.get("summary") or get.data.get("description") or "")
    if credential_risk(get.name, summary, get.line) or suggests_change(get.name, summary, in_api=True):
        return None
    statuses = [str(status) for status in get.data.get("responses") or ()]
    types = get.response_types()
    if (statuses and "200" not in statuses) or (types and not any("json" in each for each in types)):
        return None
    read: dict[str, Any] = {"request": f"GET {call['request'].partition(' ')[2]}"}
    for parameter in get.parameters("query", "header", "cookie"):
        table = {"query": "query", "header": "headers"}.get(parameter["in"], "")
        name = parameter["name"]
        if name in call.get(table, ()) and not name.lower().startswith("if-"):
            read.setdefault(table, {})[name] = call[table][name]
        elif parameter.get("required"):
            return None
    return read


def _returns_file(get: ApiOperation, returned: Mapping[str, Any]) -> bool:
    variants = [returned, *(each for name in ("oneOf", "anyOf") for each in returned.get(name) or ())]
    return any({"content", "encoding"} <= fields_of(get.document, each)[0].keys() for each in variants)


def _file_keys(
    operation: ApiOperation, get: ApiOperation, read: dict[str, Any], sent: Mapping[str, Any]
) -> dict[str, Any]:
    """The read has no other keys, so Remit does not read the file back: the write may go to a new branch."""
    if "branch" in sent and any(each["name"] == "ref" for each in get.parameters("query")):
        read = {**read, "query": {**read.get("query", {}), "ref": "${args.body.branch}"}}
    elif "branch" in sent:
        return {}
    has_text = "body.encoding == 'base64' && type(body.content) == 'string'"
    content = _as_text(f"{has_text} && body.content || ''")
    other = "join('', ['The API did not return a file in Base64, but: ', to_string(body)])"
    current = {**read, "value": f"!({has_text} || body.size == `0`) && {other} || {content}"}
    if operation.method != "DELETE":
        current["proposed"] = _as_text("args.body.content || ''")
    if operation.method == "POST":
        return {"current": current}
    when = "status == `404`" + (" && args.body.sha" if "sha" in sent else "")
    warn = {"warn": [{**read, "when": when, "message": _NO_FILE}]} if "branch" in sent else {}
    return {"current": {**current, "partial": True}, **warn}  # in a plan, a missing file follows from an earlier call


def _as_text(encoded: str) -> str:
    """A binary file stays in Base64, because a decoded one would look like text that was damaged."""
    text = f"from_base64({encoded})"
    return f"(contains({text}, `\"\\ufffd\"`) && join('', ['Not text. In Base64: ', {encoded}]) || {text})"
