"""Lists the addresses of links as numbered notes, for a system that removes the links themselves."""

import re
from collections.abc import Sequence
from html import escape
from typing import Final
from urllib.parse import unquote, urlsplit

_CITATION: Final = re.compile(r"(?<![A-Za-z0-9_)\]])(?:\[|&#0?91;)([0-9]{1,3})\]")
_SCHEME: Final = re.compile(r"\A(?:https?://|mailto:|tel:)", re.IGNORECASE)


class AddressNotes:
    """The notes of one copy. Unless `is_listed`, it only collects the addresses that readers do not get."""

    def __init__(self, article_html: str, link_hosts: Sequence[str] | None, *, is_listed: bool) -> None:
        self._link_hosts = link_hosts
        self._is_listed = is_listed
        # The article's own footnotes and citations keep their numbers.
        self._first_number = 1 + max(map(int, _CITATION.findall(article_html)), default=0)
        self.numbers: dict[str, int] = {}

    def keeps_link(self, url: str) -> bool:
        """Whether the system keeps a link to this URL."""
        return self._link_hosts is None or urlsplit(url).hostname in self._link_hosts

    def mark_for(self, url: str, text: str) -> str:
        """Return the HTML that follows the text of a removed link. A text that is the address needs no note."""
        if _comparable(url) == _comparable(text):
            return ""
        number = self.numbers.setdefault(url, self._first_number + len(self.numbers))
        return f"<sup>[{number}]</sup>" if self._is_listed else ""

    def listing(self) -> str:
        """Return the HTML that ends the copy. It has no heading, because the article's language is not known."""
        lines = [f"[{number}] {escape(url, quote=False)}" for url, number in self.numbers.items()]
        return f"<hr><p>{'<br>'.join(lines)}</p>" if lines and self._is_listed else ""


def _comparable(address: str) -> str:
    return unquote(_SCHEME.sub("", address.strip())).rstrip("/")
