"""Recognizes an error or a redirect that an action has returned instead of raising it."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Final

_ALREADY_GONE: Final = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
_RESENT: Final = (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
"""A client that follows one of these redirects sends the same request again. After any other, it sends a GET."""


def returned_error(value: object, *, is_compensation: bool = False) -> str:
    """Return the name of the exception, HTTP error or redirect that the value is, or an empty string."""
    kind = value if isinstance(value, type) else type(value)
    if issubclass(kind, BaseException):
        return kind.__name__
    status = _http_status(value)
    if status is None:
        return ""
    if redirect := _redirect_that_dropped_request(value):
        return f"http_{redirect}"
    if HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        return ""
    if is_compensation and status in _ALREADY_GONE:
        return ""
    return f"http_{status}"


def _redirect_that_dropped_request(response: object) -> int | None:
    """If the library has followed such a redirect, the final status is that of another page, such as a login form."""
    history = getattr(response, "history", None)
    for earlier in history if isinstance(history, list | tuple) else ():
        status = _http_status(earlier)
        # The history can also have the challenge of an authentication scheme.
        if (
            status is not None
            and HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST
            and status not in _RESENT
        ):
            return status
    return None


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
