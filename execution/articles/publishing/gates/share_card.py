"""The card that social networks show for a link to a post, before and after a write. No I/O."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from html import unescape
from typing import Any, Final

from execution.articles.ports.search import DESCRIPTION, SOCIAL, SearchResult, SearchSettings
from execution.articles.publishing.site.search.templates import TITLE_VARIABLE, contains, filled, letters
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.page_head import PageHead

PARTS: Final = {"title": "title", "description": "description", "image": "picture"}
"""The parts of a card, with their names for people."""
_ON_X: Final = "x_"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShareCardChange:
    """head: the public page, if it was read. before, after: the post's search result.

    social: the post's own social fields after the write.
    A part of the card is None where the site chooses its value, and Remit cannot tell which.
    """

    settings: SearchSettings
    head: PageHead | None
    before: SearchResult
    after: SearchResult
    old_title: str
    new_title: str
    social: Mapping[str, str]
    writes_description: bool
    writes_image: bool

    def cards(self) -> dict[str, Any]:
        """Return the card before and after, or nothing if the page has none."""
        if self.head is None or not self.head.card:
            return {}
        before = {part: self.head.card.get(part, "") for part in PARTS}
        return {"before": before, "after": {part: self._after(part, before[part]) for part in PARTS}}

    def risks(self) -> Iterator[str]:
        """Say what the card keeps although the article changes."""
        if not (self._changes("title") or self.writes_description or self.writes_image):
            return
        if SOCIAL in self.settings.stored:
            is_written = self.social != self.settings.stored[SOCIAL]  # an undo puts the earlier card back
            if not is_written and (kept := list(self._own_values())):
                yield (
                    f"The post has its own share card, which keeps {', '.join(kept)}. "
                    f"To let the card follow the article, add {SOCIAL} to `clear`."
                )
            return
        card = self.head.card if self.head else {}
        stale = (part for part in ("title", "description") if self._changes(part) and card.get(part))
        if kept := [_describe(part, card[part]) for part in stale if not self._follows(part, card[part])]:
            yield f"The share card keeps {' and '.join(kept)}, which Remit cannot change on this site."
        if self.writes_image and card.get("image"):
            yield f"The share card may keep {_describe('image', card['image'])}. Remit cannot tell on this site."

    def _own_values(self) -> Iterator[str]:
        for prefix in ("", _ON_X):
            for part in PARTS:
                value = unescape(self.social.get(prefix + part, ""))
                if not value or TITLE_VARIABLE.fullmatch(value):
                    continue
                if prefix and value == unescape(self.social.get(part, "")):
                    continue
                yield _describe(part, value) + (" on X" if prefix else "")

    def _changes(self, part: str) -> bool:
        if part == "title":
            return self.old_title != self.new_title or self.before.title != self.after.title
        return self.writes_description if part == "description" else self.writes_image

    def _after(self, part: str, printed: str) -> str | None:
        own = self.social.get(part, "")
        if own != self.settings.stored.get(SOCIAL, {}).get(part, ""):
            return filled(unescape(own), self.new_title, self.settings) if own else self._from_article(part)
        if own and part == "title" and TITLE_VARIABLE.search(own):
            return filled(unescape(own), self.new_title, self.settings)
        if own or not self._changes(part):
            return printed
        if part == "image":
            return None
        if not printed or not self._follows(part, printed):
            return None if SOCIAL in self.settings.stored else printed
        if part == "title" and letters(printed) != letters(self._unframed(self.before.title)):
            return printed.replace(self.old_title, self.new_title, 1) if self.old_title in printed else None
        return self._from_article(part)

    def _from_article(self, part: str) -> str | None:
        if part == "title":
            return self._unframed(self.after.title)
        if part == "description" and self.after.description and self._has_description():
            return self.after.description
        return None

    def _has_description(self) -> bool:
        """An SEO plugin that has no description makes one for the card, which may differ from that for search."""
        return self.writes_description or bool(self.settings.stored.get(DESCRIPTION))

    def _follows(self, part: str, printed: str) -> bool:
        """Whether the card's text seems to be made from the article's."""
        if part == "title":
            return letters(printed) in (letters(self._unframed(self.before.title)), letters(self.old_title))
        if DESCRIPTION not in self.settings.native:  # whoever prints the card does not know Remit's description
            return False
        return (
            SOCIAL in self.settings.stored or not self.before.description or contains(printed, self.before.description)
        )

    def _unframed(self, title: str) -> str:
        """The SEO Framework adds the site's name to the page's title, but not to the card's."""
        prefix, suffix = self.settings.title_frame
        return title.removeprefix(prefix).removesuffix(suffix)


def _describe(part: str, value: str) -> str:
    return f"the {PARTS[part]} {quote_excerpt(value)}"
