"""Tells a read's error from its object, and an object that does not exist from any other error."""

import re
from typing import Any, Final

from adapters.upstream.error_shapes import looks_like_error
from adapters.upstream.responses import CallResponse
from server.intents.declared.fields.references import title_of
from server.intents.pairs.call import PairedCall
from server.intents.pairs.naming import is_own

_MESSAGE_CHARS_MAX: Final = 400
_NOT_FOUND: Final = re.compile(r"(?i)(?<![\w/#-])404\b(?!/)|not[ _]?found|does(n't| not) exist|no such|could not find")
_OTHER_CAUSE: Final = re.compile(
    r"(?i)\b(session|tool|method|host|token|credential|command|module|enotfound|5\d\d)s?\b"
)
"""What else can be missing, as in "Session not found"."""
_SDK_PREFIX: Final = re.compile(r"Error (executing|calling) tool '?[\w.-]+'?: ")
"""The Python SDK and FastMCP put this before a tool's own message."""


def says_not_found(call: PairedCall, response: CallResponse, result: Any) -> bool:
    """`result` is the response's JSON, or else its text."""
    if response.status is not None:
        return response.status in (404, 410)
    has_failed = response.is_error
    if not call.pair.item:  # a declared value may be any text, also one that reads like an error
        if isinstance(result, str) and _opens_with_not_found(call, result):
            return True
        has_failed = has_failed or is_error(call, result)
    return has_failed and (_means_absence(response.text) or _finds_none_of_its_kind(call, response.text))


def _finds_none_of_its_kind(call: PairedCall, text: str) -> bool:
    """From `get_task`, "No tasks found" is about the object, and "No project found" is not."""
    missing = re.search(r"\bno (\w+?)s? found\b", text[:_MESSAGE_CHARS_MAX].lower())
    return missing is not None and call.pair.read.removesuffix("s").endswith(f"_{missing[1]}")


def _opens_with_not_found(call: PairedCall, text: str) -> bool:
    """A long response with advice can begin `# Note Not Found: "Clients"`. The first line must name the object."""
    first_line = text.strip().partition("\n")[0][:_MESSAGE_CHARS_MAX]
    for value in call.identity.values():
        rest, count = re.subn(f"[\"'`]{re.escape(str(value))}[\"'`]", "", first_line)
        if count and _means_absence(rest):
            return True
    return False


def _means_absence(text: str) -> bool:
    message = _SDK_PREFIX.sub("", text[:_MESSAGE_CHARS_MAX])
    return _NOT_FOUND.search(message) is not None and _OTHER_CAUSE.search(message) is None


def is_error(call: PairedCall, value: Any) -> bool:
    """Whether a result that is not flagged as an error is one, such as `{"ok": false}` or "Error: no access"."""
    if isinstance(value, str):
        is_short_line = len(value) <= _MESSAGE_CHARS_MAX and "\n" not in value.strip()
        return looks_like_error(value, None) or (is_short_line and _NOT_FOUND.search(value) is not None)
    if not isinstance(value, dict):
        return False
    if title_of(value) and is_own(call, value):  # a record can describe a failure
        return False
    if value.get("error") or value.get("errors"):
        return True
    if value.get("ok") is False or value.get("success") is False:
        return True
    return value.keys() in ({"message"}, {"detail"}) or looks_like_error("", value)
