"""Convert between plain text and the one-line HTML that WordPress stores for term names and similar fields."""

import html
import re
import unicodedata
from typing import Final

_PERCENT_ENCODED: Final = re.compile(r"%(?=[0-9a-fA-F]{2})")


def plain_text(stored: str) -> str:
    """Return a field as readers see it."""
    return " ".join(unicodedata.normalize("NFC", html.unescape(stored)).split())


def escape_for_sanitizer(text: str) -> str:
    """Escape what WordPress's `sanitize_text_field` would remove: tags, and anything like a percent-encoded byte."""
    return _PERCENT_ENCODED.sub("&#037;", html.escape(text, quote=False))
