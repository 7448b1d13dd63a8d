"""Find the tags of a page that come from a theme or plugin whose storage Remit cannot read. No I/O.

Such a value belongs to someone else. Remit reports it as printed, and neither overrides nor clears it.
"""

from collections.abc import Collection
from typing import Any

from execution.articles.ports.search import CANONICAL, DESCRIPTION, INDEX, TITLE, SearchSettings, same_url
from execution.articles.publishing.site.search.templates import contains, is_rendering, letters
from execution.articles.text.page_head import PageHead


def foreign_values(settings: SearchSettings, head: PageHead, title: str, urls: Collection[str]) -> dict[str, Any]:
    """Return what the page prints although neither WordPress nor Remit's own storage would. `urls` are the post's."""
    found: dict[str, Any] = {}
    if head.title and not _is_expected_title(settings, head.title, title):
        found[TITLE] = head.title
    own_description = settings.stored.get(DESCRIPTION, "")
    for description in head.descriptions:
        if description.strip() and not (own_description and is_rendering(own_description, description)):
            found.setdefault(DESCRIPTION, description)
    expected_urls = (*urls, settings.stored.get(CANONICAL, ""))
    for canonical in head.canonicals:
        if not any(same_url(canonical, url) for url in expected_urls):
            found.setdefault(CANONICAL, canonical)
    if head.noindex and settings.stored.get(INDEX) is not False and settings.site_public is not False:
        found[INDEX] = False
    return {name: value for name, value in found.items() if name not in settings.native}


def _is_expected_title(settings: SearchSettings, printed: str, title: str) -> bool:
    """WordPress prints "Plum jam - Site", and "Site - Tagline" on the front page."""
    if own := settings.stored.get(TITLE):
        return is_rendering(own, printed)
    if "sitename" not in settings.variables:
        return contains(printed, title)
    name = letters(settings.variables["sitename"])
    tagline = settings.variables.get("sitedesc")
    if letters(printed) in (letters(title), letters(title) + name, name + letters(title)):
        return True
    if tagline is None:  # Remit's plugin reports it from version 1.4
        return letters(printed).startswith(name)
    return letters(printed) == name + letters(tagline)
