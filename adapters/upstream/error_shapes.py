"""Recognizes the errors that servers return as ordinary results, without `isError` or an HTTP error status."""

import re
from typing import Any, Final

_START_CHARS: Final = 200
_ERROR_TEXT: Final = re.compile(
    r"""\s*(?:[#*\[❌✗⚠️]+\s*)?(?:
        (?:(?!(?!un)\w+ed[ ]|no[ ]|without[ ]|success|wrote|sent)[\w.]+[ ]){0,2}  # not "Saved error: ..."
        [\w.]*(?:error|exception)
        [*\]]*[ ]?(?:\(?-?\d+\)?)?[ ]?(?::|-[ ]|\n|$)
      | (?:error|fatal|failed|failure)(?::|\])
      | error[ ](?:\w+ing|while|in|during|occurred|from)\b
      | an[ ](?:unexpected[ ])?error[ ](?:has[ ])?occurred
      | (?:failed|unable)[ ]to[ ] | could[ ]not[ ] | cannot[ ]
      | traceback[ ]\(most
      | (?:permission|access)[ ]denied
    )""",
    re.IGNORECASE | re.VERBOSE,
)
_STATUS_FIELDS: Final = ("status", "statusCode", "status_code", "code")
_EXPLANATIONS: Final = ("message", "error", "detail", "title", "msg")
_ERROR_CODE_NAME: Final = re.compile(r"err(or)?[_-]?(code|no|num|number|id)|err", re.IGNORECASE)
_CODE_NAME: Final = re.compile(r".*(code|status)|ret|result", re.IGNORECASE)
_MESSAGE_NAME: Final = re.compile(r".*(msg|message|reason)|info", re.IGNORECASE)
_TRACE_NAME: Final = re.compile(r".*(request|req|trace|log|correlation)[_-]?id|rid|time(stamp)?|hint", re.IGNORECASE)
_NO_ERROR: Final = re.compile(r"0+|20\d|ok|success(ful)?|none|no[_ ]?error|false|", re.IGNORECASE)
_SUCCESS_TEXT: Final = re.compile(r"\W*(ok|done|created|accepted)\W*|(?!.*(\bun|not |不|未)).*(success|成功).*", re.I)


def has_error_code(body: Any) -> bool:
    """Whether JSON is an envelope whose code reports a failure, as in `{"errcode": 40007, "errmsg": "invalid ID"}`.

    A record can have an error code of its own, as a message that was not delivered does. So the code counts only if
    the envelope holds no result: nothing but codes, messages and the ID of the request.
    """
    if not isinstance(body, dict):
        return False
    members = {name: value for name, value in body.items() if value not in (None, "", [], {})}
    if not all(_describes_outcome(name, value) for name, value in members.items()):
        return False
    failing = {name: str(value) for name, value in members.items() if not _NO_ERROR.fullmatch(str(value))}
    if any(_ERROR_CODE_NAME.fullmatch(name) for name in failing):
        return True
    # Some APIs use 1 or 10000 for success, so a code that is not named as an error's needs a message that agrees.
    messages = [str(value) for name, value in members.items() if _MESSAGE_NAME.fullmatch(name)]
    if not messages or any(_SUCCESS_TEXT.fullmatch(message) for message in messages):
        return False
    return any(_CODE_NAME.fullmatch(name) and re.fullmatch(r"-?\d+", code) for name, code in failing.items())


def _describes_outcome(name: str, value: Any) -> bool:
    if name.lower().startswith("err") or name in ("ok", "success", "description", "detail", "details"):
        return True
    is_named_so = any(pattern.fullmatch(name) for pattern in (_CODE_NAME, _MESSAGE_NAME, _TRACE_NAME))
    return is_named_so and not isinstance(value, dict | list)


def _has_failing_error_field(body: Any) -> bool:
    """Whether a member that is named as an error code has a failing value, whatever else the JSON holds."""
    if not isinstance(body, dict):
        return False
    codes = (value for name, value in body.items() if _ERROR_CODE_NAME.fullmatch(name) and value)
    return any(not _NO_ERROR.fullmatch(str(code)) for code in codes)


def is_error_document(body: Any) -> bool:
    """Whether JSON is unmistakably an error, and not a record that describes one. This is safe to apply to reads."""
    if not isinstance(body, dict):
        return False
    if body.get("object") == "error" or (has_error_code(body) and _has_failing_error_field(body)):
        return True
    return bool(body.get("error")) and any(body.get(flag) is False for flag in ("ok", "success"))


def looks_like_error(text: str, body: Any) -> bool:
    """Whether the result of a write reads as an error. What a read returns can be any text, so do not ask for one."""
    if isinstance(body, dict) and body.keys() == {"result"}:  # the Python SDK wraps what a tool returns
        body = body["result"]
    if isinstance(body, str):
        text = body
    if not isinstance(body, dict):
        return _ERROR_TEXT.match(text[:_START_CHARS]) is not None
    if is_error_document(body) or any(body.get(flag) is True for flag in ("isError", "is_error")):
        return True
    if "id" in body:  # a record that was saved, whatever its status
        return False
    if _has_failing_error_field(body):
        return True
    if any(str(body.get(name)).lower() in ("error", "failed", "failure") for name in ("status", "type", "result")):
        return True
    codes = (str(body.get(name)) for name in _STATUS_FIELDS)
    return any(re.fullmatch(r"[45]\d\d", code) for code in codes) and any(body.get(name) for name in _EXPLANATIONS)
