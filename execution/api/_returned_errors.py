"""Recognizes an error that an action has returned instead of raising it."""

from __future__ import annotations

from collections.abc import Mapping
from http import HTTPStatus
from typing import Final

_ALREADY_GONE: Final = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)


def returned_error(value: object, *, is_compensation: bool = False) -> str:
    """Return the name of the exception or the HTTP error that the value is, or an empty string."""
    kind = value if isinstance(value, type) else type(value)
    if issubclass(kind, BaseException):
        return kind.__name__
    status = _http_status(value)
    if status is None or status < HTTPStatus.BAD_REQUEST:
        return ""
    if is_compensation and status in _ALREADY_GONE:
        return ""
    return f"http_{status}"


def _http_status(value: object) -> int | None:
    """Return the status of an HTTP library's response. A vendor's own object may have a field of the same name."""
    if isinstance(value, Mapping):
        return None
    has_headers = hasattr(value, "headers")
    status = getattr(value, "status_code", None)
    if isinstance(status, int) and (has_headers or not hasattr(value, "id")):
        return int(status)
    status = getattr(value, "status", None)
    if isinstance(status, int) and has_headers:
        return int(status)
    return None
