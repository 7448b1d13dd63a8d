"""Checks URLs, and finds and hides the passwords in them.

`remit connect` uses this without loading the configuration's models.
"""

import re
from typing import Final
from urllib.parse import unquote, urlsplit

from _remit.urls import LOOPBACK

_USER: Final = r"://[^/@:\s]*:"
_AFTER_USER: Final = re.compile(rf"{_USER}[^/@\s]+@")
_AFTER_USER_OR_IN_QUERY: Final = re.compile(rf'({_USER})[^/@\s]*(?=@)|([?&]\w*password=)(?:[^&\s"\\]|\\.)*')


def is_safe_url(url: str) -> bool:
    """Whether a token may be sent there: over TLS, or within this machine; no password, query or fragment in it."""
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        return False
    plain = parts.username is None and parts.password is None and not parts.query and not parts.fragment
    secure = parts.scheme == "https" or (parts.scheme == "http" and parts.hostname in LOOPBACK)
    return plain and secure and bool(parts.hostname) and url.isascii() and url.isprintable() and " " not in url


def has_password(url: str) -> bool:
    """Return whether a database URL may contain a password, even a badly escaped one.

    This is too strict for free text, where a colon and an `@` may be unrelated.
    """
    return re.search(r"(?is)://.*:.*@|(password|secret|_key)\s*=", unquote(url)) is not None


def contains_url_with_password(text: str) -> bool:
    """Return whether the text contains a URL of the form `scheme://user:password@host`."""
    return _AFTER_USER.search(text) is not None


def hide_url_passwords(text: str, placeholder: str) -> str:
    """Replace each password that follows a URL's user name or is in its query."""
    return _AFTER_USER_OR_IN_QUERY.sub(rf"\1\2{placeholder}", text)
