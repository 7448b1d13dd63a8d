"""Compare the head of a public page with the search fields that were written. No I/O."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from execution.articles.ports.post_fields import field_hash
from execution.articles.ports.search import (
    CANONICAL,
    DESCRIPTION,
    INDEX,
    RANK_MATH,
    TITLE,
    YOAST,
    SearchSettings,
    same_url,
)
from execution.articles.publishing.site.search.field_effects import effect_keys
from execution.articles.publishing.site.search.foreign_tags import foreign_values
from execution.articles.publishing.site.search.templates import contains, framed, is_rendering, letters
from execution.articles.text.comparison import shows_text
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.page_head import PageHead


@dataclass(frozen=True, slots=True, kw_only=True)
class ExpectedHead:
    """written: the values that the site stored. replaced: the stamps of the values before that.

    urls: the post's own URLs. title, html: the post's texts, from which the site makes its defaults.
    may_hide_description: the approver was told that someone else's description may stay.
    removed_card: the `card_stamp` of each text that was removed from the post's own share card.
    """

    written: Mapping[str, Any]
    replaced: Mapping[str, str]
    settings: SearchSettings
    urls: tuple[str, ...]
    title: str
    html: str
    may_hide_description: bool = False
    removed_card: Mapping[str, str] = field(default_factory=dict)

    def problems(self, head: PageHead) -> Iterator[str]:
        """Say where the page contradicts what was approved."""
        if not self._is_printed(TITLE, [head.title]):
            yield f"Its title for search engines is {quote_excerpt(head.title)}, which is not the approved one."
        if not self._is_printed(DESCRIPTION, head.descriptions) and not self.hides_description(head):
            yield "Its meta description is missing or is not the approved one."
        if not self._has_canonical(head):
            yield "Its canonical URL is missing or is not the approved one."
        if self.written.get(INDEX) is False and not head.noindex:
            yield "It lacks the approved noindex, so search engines may list it."
        if head.noindex and self._expects_indexing():
            yield "It still has noindex."
        yield from self._leftovers(head)
        yield from self._card_leftovers(head)

    def notes(self, head: PageHead) -> Iterator[str]:
        """Say what else keeps the page out of search results. The approval may have had no way to show it."""
        if head.noindex and self.written.get(INDEX) is not False:
            yield "The public page has noindex, so search engines leave it out."
        if not self.written.get(CANONICAL) and (foreign := self._foreign_canonicals(head)):
            yield f"The public page names {quote_excerpt(foreign[0])} as its canonical URL."
        if self.hides_description(head):
            printed = quote_excerpt(head.descriptions[0])
            yield f"The public page prints the description {printed} from its theme or a plugin, not the proposed one."

    def effects(self, head: PageHead) -> dict[str, bool]:
        """Say for the receipt which written fields took effect. A value that the page may have anyway is left out."""
        agrees = {
            TITLE: self._is_printed(TITLE, [head.title]),
            DESCRIPTION: self._is_printed(DESCRIPTION, head.descriptions),
            CANONICAL: self._has_canonical(head),
            INDEX: head.noindex is not self.written.get(INDEX),
        }
        keys = effect_keys(self.written)
        if self.settings.site_public is False:  # every page has noindex
            keys.pop(INDEX, None)
        distinctive = self._distinctive_fields(head)
        return {key: agrees[name] for name, key in keys.items() if name in distinctive or not agrees[name]}

    def _distinctive_fields(self, head: PageHead) -> set[str]:
        """Name the fields whose tags a site would not make from the article by itself."""
        nothing_stored = replace(self.settings, stored={}, native=frozenset())
        names = {INDEX, *foreign_values(nothing_stored, head, self.title, self.urls)}
        if all(shows_text(each, self.html) for each in head.descriptions):
            names.discard(DESCRIPTION)
        return names

    def hides_description(self, head: PageHead) -> bool:
        """Whether the page prints someone else's description, as the approver was told that it might."""
        if not self.may_hide_description or not head.descriptions:
            return False
        return not self._is_printed(DESCRIPTION, head.descriptions)

    def _card_leftovers(self, head: PageHead) -> Iterator[str]:
        """A removed text may also be what the site makes of the article."""
        article = " ".join((head.title, *head.descriptions, self.title, self.html))
        for name, stamp in self.removed_card.items():
            printed = head.card.get(name, "")
            if card_stamp(printed) == stamp and not contains(article, printed):
                yield f"Its share card still has the removed {name}."

    def _is_printed(self, name: str, printed: list[str]) -> bool:
        template = self.written.get(name, "").strip()
        if not template:
            return True
        is_own = name not in self.settings.native and self.settings.seo_plugin not in (YOAST, RANK_MATH)
        if is_own and printed == [template]:
            return True  # Remit's own storage has no variables
        if name == TITLE:
            template = framed(template, self.settings)
        if name == TITLE and self.settings.seo_plugin == RANK_MATH:  # it has an option to capitalize titles
            return is_rendering(template.casefold(), printed[0].casefold())
        # A template of only variables may come to nothing, and then the tag is left out.
        return all(is_rendering(template, each, self.settings.seo_plugin) for each in printed or [""])

    def _has_canonical(self, head: PageHead) -> bool:
        wanted = self.written.get(CANONICAL)
        if not wanted:
            return True
        if not head.canonicals:
            return head.noindex  # SEO plugins then leave it out
        return all(same_url(each, wanted) for each in head.canonicals)

    def _expects_indexing(self) -> bool:
        """The approver was told if the whole site is closed."""
        if INDEX not in self.written or self.settings.site_public is False:
            return False
        return self.settings.default_index if self.written[INDEX] is None else bool(self.written[INDEX])

    def _leftovers(self, head: PageHead) -> Iterator[str]:
        """Find cleared values that the page still has, unless the site's default may be the same."""
        if self._was_cleared(TITLE, head.title) and not contains(head.title, self.title):
            yield "It still has the removed SEO title."
        removed = (each for each in head.descriptions if self._was_cleared(DESCRIPTION, each))
        if any(not shows_text(each, self.html) for each in removed):
            yield "It still has the removed meta description."
        if any(self._was_cleared(CANONICAL, each) for each in self._foreign_canonicals(head)):
            yield "It still has the removed canonical URL."

    def _was_cleared(self, name: str, printed: str) -> bool:
        return bool(printed) and self.written.get(name) == "" and field_hash(name, printed) == self.replaced.get(name)

    def _foreign_canonicals(self, head: PageHead) -> list[str]:
        return [each for each in head.canonicals if not any(same_url(each, url) for url in self.urls)]


def card_stamp(text: str) -> str:
    """Hash a text of a share card, whatever the site does to its punctuation."""
    return field_hash("card", letters(text))
