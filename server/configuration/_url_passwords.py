"""Finds and hides passwords in URLs.

A single database URL is judged more strictly than free text, where a colon and an `@` may be unrelated.
"""

import re
from typing import Final
from urllib.parse import unquote

_USER: Final = r"://[^/@:\s]*:"
_AFTER_USER: Final = re.compile(rf"{_USER}[^/@\s]+@")
_AFTER_USER_OR_IN_QUERY: Final = re.compile(rf'({_USER})[^/@\s]*(?=@)|([?&]\w*password=)(?:[^&\s"\\]|\\.)*')


def has_password(url: str) -> bool:
    """Return whether a database URL may contain a password, even a badly escaped one."""
    return re.search(r"(?is)://.*:.*@|(password|secret|_key)\s*=", unquote(url)) is not None


def contains_url_with_password(text: str) -> bool:
    """Return whether the text contains a URL of the form `scheme://user:password@host`."""
    return _AFTER_USER.search(text) is not None


def hide_url_passwords(text: str, placeholder: str) -> str:
    """Replace each password that follows a URL's user name or is in its query."""
    return _AFTER_USER_OR_IN_QUERY.sub(rf"\1\2{placeholder}", text)
