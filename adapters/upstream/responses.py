"""What an upstream returned: an HTTP response or a tool's result."""

import base64
import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, rate_limit_reset_s
from adapters.upstream import graphql
from adapters.upstream.error_shapes import has_error_code
from adapters.upstream.excerpts import explanation_in
from execution.core.calls.tools import ELICITATION

RETRY_CODES: Final[Mapping[int | None, str]] = {
    401: ErrorCode.NOT_AUTHENTICATED,
    403: ErrorCode.NOT_AUTHORISED,
    429: ErrorCode.RATE_LIMITED,
}
_HTML: Final = re.compile(r"<(!doctype html|html)\b")
_XML_ERROR: Final = re.compile(r"\s*(<\?xml[^>]*>\s*)?<error(s|response)?\b|.*?body>\s*<([\w-]+:)?fault\b", re.DOTALL)
_SNIFFED_CHARS_MAX: Final = 2048
_SHOWN_HEADERS: Final = re.compile(
    r"link|location|content-location|operation-location|etag|content-range|retry-after"
    r"|(x-)?(wp-|pagination-)?(total(-?(count|pages|records|results))?|(next|prev)-(page|cursor|token)|page|per-page)"
    r"|x-(ms-continuation|continuation-token)"
)
"""Those that name a next page, a total, a job or a version. Others can hold cookies and credentials."""
_HEADER_CHARS_MAX: Final = 4_096
_IMAGE_TYPES: Final = ("image/png", "image/jpeg", "image/gif", "image/webp")


@dataclass(frozen=True, kw_only=True)
class CallResponse:
    """An HTTP response or, without a `status`, a tool's result. `body` is None unless it is JSON."""

    text: str
    body: Any
    is_error: bool
    status: int | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    retry_after_s: float | None = None
    content: Sequence[Mapping[str, Any]] = ()
    structured: Any = None
    note: str = ""
    """Remit's own remark, such as that a result does not match the tool's output schema."""
    refused: str = ""
    """The MCP capability that the server asked for during the call, and did not get."""
    question: str = ""
    """What it wanted to ask a person."""

    @classmethod
    def of(cls, reply: Reply) -> CallResponse:
        content_type = reply.headers.get("content-type", "").lower()
        text, media_type = _decode(reply.body, content_type), content_type.partition(";")[0].strip()
        is_image = media_type in _IMAGE_TYPES and reply.body
        image = (
            [{"type": "image", "data": base64.b64encode(reply.body).decode(), "mimeType": media_type}]
            if is_image
            else []
        )
        limit = (reply.headers.get(name) for name in ("x-ratelimit-remaining", "x-ratelimit-reset", "date"))
        return cls(
            text=text,
            body=parse_json(text),
            is_error=not 200 <= reply.status < 300,
            status=reply.status,
            headers=reply.headers,
            content=image,
            retry_after_s=reply.retry_after_s or rate_limit_reset_s(*limit),
        )

    def add_to_template_scope(self, scope: Mapping[str, Any]) -> dict[str, Any]:
        return {**scope, **vars(self)}

    def for_agent(self) -> dict[str, Any]:
        """Return it for an agent. Structured content that only repeats the text or the blocks is left out."""
        shown: dict[str, Any] = {"is_error": True} if self.is_error else {}
        shown |= {"note": self.note} if self.note else {}
        shown |= {"refused": self.refused} if self.refused else {}
        shown |= {"question": self.question} if self.question else {}
        if self.status is not None:
            shown["status"] = self.status
            headers = {name: value for name, value in self.headers.items() if _SHOWN_HEADERS.fullmatch(name)}
            if headers := {name: value for name, value in headers.items() if len(value) <= _HEADER_CHARS_MAX}:
                shown["headers"] = headers
            if self.content:
                return shown | {"content": self.content}
            return shown | ({"text": self.text} if self.body is None else {"body": self.body})
        if self.structured is not None and self.structured == parse_json(self.text) and len(self.content) == 1:
            return shown | {"structured": self.structured}
        is_text = [block.keys() for block in self.content] in ([], [{"type", "text"}])
        shown |= {"text": self.text} if is_text else {"content": self.content}
        repeated = (None, {"result": self.text}, {"content": self.text}, {"content": self.content})
        return shown if self.structured in repeated else shown | {"structured": self.structured}

    @property
    def problem(self) -> str | None:
        """The error code if this does not look like a success."""
        if self.refused == ELICITATION:
            return ErrorCode.QUESTION_REFUSED
        if self.is_error:
            return "tool_error" if self.status is None else f"http_{self.status}"
        if self.status and self.body is None and re.match(r"\s*[<{\[]", self.text):
            return self._problem_without_json()
        body = self.body if isinstance(self.body, dict) else {}
        failed = body.get("error") or body.get("errors") or body.get("ok") is False or body.get("success") is False
        return "error_in_response" if failed or has_error_code(body) else None

    @property
    def failure_explanation(self) -> str:
        """What the system says about a failure. It is untrusted and not yet redacted."""
        if self.question:
            return f"{self.question}\n{self.text}"
        has_objects = isinstance(self.body, dict) and any(isinstance(member, dict) for member in self.body.values())
        if self.body is None or (self.problem and not has_objects):
            return self.text
        return explanation_in(self.body) or (self.text if self.problem else "")

    @property
    def is_rate_limited(self) -> bool:
        """GitHub and others report an exhausted limit as 403, and GraphQL APIs as 200."""
        if self.status == 403:
            return self.retry_after_s is not None or self.headers.get("x-ratelimit-remaining") == "0"
        return self.status == 429 or (self.status == 200 and graphql.is_throttled(self.body))

    @property
    def retry_code(self) -> str:
        return ErrorCode.RATE_LIMITED if self.is_rate_limited else RETRY_CODES.get(self.status, ErrorCode.BUSY)

    def _problem_without_json(self) -> str | None:
        """Tell a login page or cut-off JSON from a format that the API really uses."""
        media_type = self.headers.get("content-type", "").partition(";")[0].lower()
        start = self.text[:_SNIFFED_CHARS_MAX].lower()
        if not media_type or re.search(r"html|[/+]json", media_type) or _HTML.search(start):
            return ErrorCode.UNREADABLE_ANSWER
        return "error_in_response" if _XML_ERROR.match(start) else None


def _decode(body: bytes, content_type: str) -> str:
    """Use the declared charset. Valid UTF-8 is kept, because many servers declare Latin-1 by default."""
    from email.message import Message  # every command imports this module

    header = Message()
    header["Content-Type"] = content_type
    charset = header.get_content_charset() or json.detect_encoding(body)
    if charset in ("iso-8859-1", "latin1", "latin-1", "us-ascii", "windows-1252"):
        with suppress(UnicodeDecodeError):
            return body.decode("utf-8-sig")
        charset = "cp1252"  # as browsers read all of these
    with suppress(LookupError, ValueError):
        if re.match(r"utf-?(8|16|32)|iso|windows|cp\d|koi8|gb|big5|euc|shift|sjis|mac|latin", charset):
            return body.decode(charset, "replace").removeprefix("\ufeff")
    return body.decode("utf-8-sig", "replace")


def parse_json(text: str) -> Any:
    """Return None for anything but JSON. The strict parser is not used, because it refuses 64-bit IDs."""
    try:
        return json.loads(text, parse_constant=lambda name: None)
    except ValueError, RecursionError:
        return None
