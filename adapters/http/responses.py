"""HTTP response values, and strict, size-limited parsing of their bodies and headers. Uses no local clock."""

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities.strict_json import JsonValue, StrictJsonError, loads
from execution.core.outcomes import FailureClass, Lost, Refused, WriteOutcome

BODY_BYTES_MAX: Final = 8 * 1024 * 1024
JSON_DEPTH_MAX: Final = 32
JSON_VALUES_MAX: Final = 250_000
"""Five times the values in a page of 100 posts with plugin fields."""
DAY_S: Final = 86_400.0
_UNIX_TIME: Final = re.compile(r"\d{9,11}")
_DELTA_SECONDS: Final = re.compile(r"\d{1,9}(\.\d{1,6})?")

type JsonObject = dict[str, JsonValue]


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """A complete HTTP response.

    retry_after_s: the requested delay, or None if missing or invalid.
    headers: keyed by lower-case name, with repeated headers joined by commas.
    last: the server closes the connection afterwards.
    """

    status: int
    body: bytes
    retry_after_s: float | None = None
    headers: Mapping[str, str] = field(default_factory=dict, compare=False)
    last: bool = field(default=False, compare=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class NoReply:
    """No complete response arrived.

    `sent` is false only if provably no byte was sent. `status` is set if the response began but its body was not
    fully read.
    """

    code: str
    sent: bool = True
    status: int | None = field(default=None, compare=False)


class UnreadableResponse(ValueError):
    """The response body does not match the documented format. The error never includes the body."""


def classify_undocumented(reply: Reply) -> WriteOutcome:
    """Classify a response the adapter does not recognize: 413 and 429 are refusals, any other outcome is unknown."""
    if reply.status == 413:
        return Refused(failure=FailureClass.BUSINESS, code="request_too_large")
    if reply.status == 429:
        return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.RATE_LIMITED, retry_after_s=reply.retry_after_s)
    return Lost(code=f"http_{reply.status}")


def parse_json(body: bytes) -> JsonValue:
    """Strict JSON; raises UnreadableResponse."""
    try:
        return loads(
            body, bytes_max=BODY_BYTES_MAX, depth_max=JSON_DEPTH_MAX, values_max=JSON_VALUES_MAX, allow_floats=True
        )
    except StrictJsonError:
        raise UnreadableResponse from None


def parse_object(body: bytes) -> JsonObject:
    """A JSON object; raises UnreadableResponse."""
    value = parse_json(body)
    if not isinstance(value, dict):
        raise UnreadableResponse
    return value


def text_field(source: JsonObject, *path: str) -> str:
    """The string at that path; raises UnreadableResponse."""
    value: JsonValue = source
    for name in path:
        if not isinstance(value, dict):
            raise UnreadableResponse
        value = value.get(name)
    if not isinstance(value, str):
        raise UnreadableResponse
    return value


def integer_field(source: JsonObject, name: str) -> int:
    """The integer of that name; raises UnreadableResponse."""
    value = source.get(name)
    if isinstance(value, bool) or not isinstance(value, int):
        raise UnreadableResponse
    return value


def retry_after_s(value: str | None, date: str | None) -> float | None:
    """Seconds from a Retry-After header (RFC 9110 §10.2.3: seconds or a date).

    A date is measured against the answer's own Date header, so that no clock of ours is involved. Missing, NaN,
    infinite, past and malformed values are None; an absurdly long wait is cut by the retry arithmetic, not here.
    """
    if value is None:
        return None
    value = value.strip()
    if _DELTA_SECONDS.fullmatch(value):
        seconds = float(value)
    else:
        until, now = http_date(value), http_date(date)
        if until is None or now is None:
            return None
        seconds = (until - now).total_seconds()
    return seconds if math.isfinite(seconds) and seconds > 0 else None


def rate_limit_reset_s(remaining: str | None, reset: str | None, date: str | None) -> float | None:
    """Return the seconds until an exhausted rate limit resets.

    This needs X-RateLimit-Remaining: 0 and a Unix time in X-RateLimit-Reset, compared with the response's Date
    header. None unless the reset is within the next day.
    """
    now = http_date(date)
    if remaining is None or remaining.strip() != "0" or reset is None or now is None:
        return None
    if not _UNIX_TIME.fullmatch(reset.strip()):
        return None
    seconds = float(reset) - now.timestamp()
    return seconds if 0 < seconds <= DAY_S else None


def http_date(value: str | None) -> datetime | None:
    """The moment in a Date header (RFC 9110 §5.6.7); None when it is missing or malformed."""
    from email.utils import parsedate_to_datetime  # every command imports this module

    if value is None:
        return None
    try:
        parsed = parsedate_to_datetime(value)
    except ValueError, TypeError, IndexError, OverflowError:
        return None
    return parsed if parsed.tzinfo is not None else None
