"""Parses form bodies, with limits on size and time. Repeated fields are rejected."""

import asyncio
from collections import Counter
from typing import Final
from urllib.parse import parse_qsl

from starlette.requests import Request

from _remit.error_codes import ErrorCode

FORM: Final = "application/x-www-form-urlencoded"
BODY_S_MAX: Final = 10.0


class BadForm(Exception):
    """The request body is not an acceptable form.

    Codes: content_type_not_supported, payload_too_large, body_too_slow, not_a_form, duplicate_parameter.
    """

    def __init__(self, code: str, status: int = 400) -> None:
        super().__init__(code)
        self.code = code
        self.status = status


async def read_form(request: Request, *, bytes_max: int, fields_max: int) -> dict[str, str]:
    """The fields of the body. Raises BadForm."""
    kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if kind != FORM or request.headers.get("content-encoding", "identity") != "identity":
        raise BadForm("content_type_not_supported")
    body = await read_body(request, bytes_max)
    try:
        text = body.decode("ascii")
        pairs = parse_qsl(text, keep_blank_values=True, strict_parsing=True, errors="strict", max_num_fields=fields_max)
    except ValueError:
        raise BadForm("not_a_form") from None
    if any(count > 1 for count in Counter(name for name, _ in pairs).values()):
        raise BadForm("duplicate_parameter")
    return dict(pairs)


async def read_body(request: Request, bytes_max: int, *, within_s: float | None = None) -> bytes:
    """Read the whole body. Raises BadForm."""
    body = bytearray()
    try:
        async with asyncio.timeout(within_s or BODY_S_MAX):
            async for chunk in request.stream():
                body += chunk
                if len(body) > bytes_max:
                    raise BadForm("payload_too_large", 413)
    except TimeoutError:
        raise BadForm(ErrorCode.BODY_TOO_SLOW, 408) from None
    return bytes(body)
