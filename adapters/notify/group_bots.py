"""The group bots of Feishu, DingTalk and WeCom: their bodies, signatures and responses.

All three report errors with HTTP 200. Even their plain text has markup for mentions, and no escape for it.
"""

import base64
import hmac
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final
from urllib.parse import urlencode

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, UnreadableResponse, classify_undocumented, parse_object
from adapters.notify import chat
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Refused, WriteOutcome
from execution.ports import WebhookEvent

_FULL_WIDTH: Final = str.maketrans({"@": "\N{FULLWIDTH COMMERCIAL AT}", "<": "\N{FULLWIDTH LESS-THAN SIGN}"})
_CONTROL_CHARS: Final = re.compile(r"[\x00-\x08\x0b-\x1f]")
"""JSON would make each six times as long."""
_TRUNCATED: Final = "\n(truncated)"
_BUSY: Final = -1
_BUSY_WAIT_S: Final = 10.0
_REFUSED: Final = "message_refused"
_CODES_BY_WORDING: Final = {
    ErrorCode.RATE_LIMITED: re.compile(
        r"too many (request|message)|too (fast|frequent)|(freq|concurren|rate)\w* (out of )?limit|限流|太快|频繁|频率",
        re.IGNORECASE,
    ),
    ErrorCode.NOT_AUTHENTICATED: re.compile(r"token (is|does) not exist|invalid (access.)?token", re.IGNORECASE),
}
"""The services return numbers that they do not document, and Feishu uses 9499 for unrelated errors."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Signature:
    """A request's path with its query, and what its body has besides the message."""

    path: str
    members: Mapping[str, str]


class GroupBot:
    """A subclass has one service's limits and error numbers."""

    number_field = "errcode"
    message_field = "errmsg"
    text_bytes_max = 8_000  # Feishu limits a request to 20 KB, and JSON can double a text
    rate_limit_wait_s = 60.0
    has_signature = True
    errors: ClassVar[Mapping[int, str]]

    def body(self, event: WebhookEvent) -> dict[str, Any]:
        return {"msgtype": "text", "text": {"content": self._text(event)}}

    def sign(self, path: str, secret: str, now_s: int) -> Signature:
        return Signature(path=path, members={})

    def is_truncated(self, event: WebhookEvent) -> bool:
        whole = _without_markup(event) + self._footer(event)
        return chat.is_truncated(event) or len(whole.encode()) > self.text_bytes_max

    def classify(self, reply: Reply, event_id: str) -> WriteOutcome:
        """The service's own message is not kept, because it can quote the URL's token."""
        number = self._result_number(reply)
        code = self._error_code(reply, number) if number else None
        if reply.status != 200 and code is None:
            return classify_undocumented(reply)
        if number is None:
            return Lost(code="no_acknowledgement")
        if number == 0:
            return Landed(receipt=Receipt(resource_id=event_id))
        if number == _BUSY:  # this does not prove that nothing was posted, so only an alert is sent again
            return Lost(code="no_acknowledgement", retry_after_s=_BUSY_WAIT_S)
        if code is None:
            return Refused(failure=FailureClass.PERMANENT, code=f"chat_error_{abs(number)}")
        if code == ErrorCode.RATE_LIMITED:
            return Refused(failure=FailureClass.TRANSIENT, code=code, retry_after_s=self.rate_limit_wait_s)
        return Refused(failure=FailureClass.PERMANENT, code=code)

    def _error_code(self, reply: Reply, number: int) -> str | None:
        """Return the code for an error's number, or for its wording if the number does not tell the cause."""
        listed = self.errors.get(number)
        if listed not in (None, _REFUSED) or reply.status >= 500:
            return listed
        message = str(parse_object(reply.body).get(self.message_field))
        return next((code for code, wording in _CODES_BY_WORDING.items() if wording.search(message)), listed)

    def _result_number(self, reply: Reply) -> int | None:
        try:
            number = parse_object(reply.body).get(self.number_field)
        except UnreadableResponse:
            return None
        return number if type(number) is int else None

    def _text(self, event: WebhookEvent) -> str:
        """The footer is never cut, so a long title cannot push out Remit's links."""
        footer = self._footer(event)
        if self.is_truncated(event):
            footer = _TRUNCATED + footer
        room = self.text_bytes_max - len(footer.encode())
        return _without_markup(event).encode()[:room].decode(errors="ignore") + footer

    def _footer(self, event: WebhookEvent) -> str:
        """It takes at most half of a message. The first links go first, because the last one opens the console."""
        links = [f"{label}: {url}" for label, url in chat._message_links(event)]
        lines = [f"\n{line}" for line in (*links, *chat._reference_lines(event))]
        while len("".join(lines).encode()) > self.text_bytes_max // 2:
            del lines[0]
        return "".join(lines)


class _Feishu(GroupBot):
    number_field = "code"
    message_field = "msg"
    errors: ClassVar[Mapping[int, str]] = {
        9499: _REFUSED,
        11232: ErrorCode.RATE_LIMITED,
        19021: ErrorCode.NOT_AUTHENTICATED,  # the signature
        19022: ErrorCode.NOT_AUTHENTICATED,  # the IP allowlist
        19024: ErrorCode.NOT_AUTHENTICATED,  # the keywords
    }

    def body(self, event: WebhookEvent) -> dict[str, Any]:
        return {"msg_type": "text", "content": {"text": self._text(event)}}

    def sign(self, path: str, secret: str, now_s: int) -> Signature:
        signature = _hmac_base64(key=f"{now_s}\n{secret}", message="")
        return Signature(path=path, members={"timestamp": str(now_s), "sign": signature})


class _DingTalk(GroupBot):
    rate_limit_wait_s = 600.0  # it blocks a bot for ten minutes
    errors: ClassVar[Mapping[int, str]] = {
        130101: ErrorCode.RATE_LIMITED,
        300005: ErrorCode.NOT_AUTHENTICATED,  # the token
        310000: ErrorCode.NOT_AUTHENTICATED,  # the signature, the IP allowlist or the keywords
        400013: "receiver_gone",
        400101: ErrorCode.NOT_AUTHENTICATED,
        400102: "receiver_gone",
        400106: "receiver_gone",
        410100: ErrorCode.RATE_LIMITED,
        660026: ErrorCode.RATE_LIMITED,
    }

    def sign(self, path: str, secret: str, now_s: int) -> Signature:
        now_ms = now_s * 1000
        query = urlencode({"timestamp": now_ms, "sign": _hmac_base64(key=secret, message=f"{now_ms}\n{secret}")})
        separator = "&" if "?" in path else "?"
        return Signature(path=f"{path}{separator}{query}", members={})


class _WeCom(GroupBot):
    text_bytes_max = 2_048
    has_signature = False
    errors: ClassVar[Mapping[int, str]] = {
        45009: ErrorCode.RATE_LIMITED,
        45033: ErrorCode.RATE_LIMITED,  # too many requests at once
        93000: ErrorCode.NOT_AUTHENTICATED,
    }


GROUP_BOTS: Final[Mapping[str, GroupBot]] = {"feishu": _Feishu(), "dingtalk": _DingTalk(), "wecom": _WeCom()}


def _without_markup(event: WebhookEvent) -> str:
    """Break up `<at>`, `<@user>`, `@phone` and `[label](url)`."""
    text = _CONTROL_CHARS.sub(" ", "\n".join(chat._text_lines(event)))
    return text.translate(_FULL_WIDTH).replace("](", "] (")


def _hmac_base64(*, key: str, message: str) -> str:
    return base64.b64encode(hmac.digest(key.encode(), message.encode(), "sha256")).decode()
