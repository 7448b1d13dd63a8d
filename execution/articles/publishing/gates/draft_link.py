"""Decide whether the approval page may link to the staged draft, which the approver opens while signed in.

A script there would act with the approver's rights. An embed, a shortcode, a bare URL, a custom field or content that a
plugin adds therefore removes the link to the theme's preview. The editor shows no rendering, so it allows more.
"""

import re
from html import unescape
from typing import Any, Final

from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.custom_fields import TERMS
from execution.articles.ports.post_fields import CUSTOM, FOOTNOTES, SETTINGS, parse_footnotes
from execution.articles.ports.search import SEO
from execution.articles.ports.wordpress import Article, Rendering

_SET_BY_WORDPRESS: Final = frozenset({*SETTINGS, "categories", "tags", PRIMARY_CATEGORY})
_ADDRESS: Final = re.compile(r"//|\b(?:javascript|data):\S", re.IGNORECASE)


def allowed_links(article: Article, saved: Article, rendering: Rendering, draft_url: str) -> dict[str, bool]:
    """Return `harmless` for the link to the theme's preview, and `editable` if the link to the editor differs.

    The preview runs the text that the draft has (`saved`). The editor runs no shortcode, so the brackets that it has
    decoded in untouched blocks do not count there.
    """
    is_harmless = is_harmless_draft(saved, rendering, draft_url)
    is_editable = (is_harmless and saved is article) or is_inert_in_editor(article, draft_url)
    if is_editable == is_harmless:
        return {"harmless": is_harmless}
    return {"harmless": is_harmless, "editable": is_editable}


def is_harmless_draft(article: Article, rendering: Rendering, draft_url: str) -> bool:
    """Whether everything that the proposal puts on the draft's page runs no script and loads only from the site.

    The source and the rendering must both pass. An embed that failed now may work later, and a plugin may turn plain
    text into a script.
    """
    from execution.articles.text.reading.harmless import is_harmless_rendering, is_harmless_source
    from execution.articles.text.reading.markup import origins_of

    origins = origins_of(draft_url)
    if not origins:
        return False
    if not all(_is_harmless_field(name, value) for name, value in article.fields.items() if name != FOOTNOTES):
        return False
    notes = [note["content"] for note in parse_footnotes(article.fields.get(FOOTNOTES))]
    if not all(map(_is_plain, (article.meta_description, *article.tags))):
        return False
    if not all(is_harmless_source(html, origins) for html in (article.title, article.excerpt, article.content, *notes)):
        return False
    return all(is_harmless_rendering(html, origins) for html in (rendering.title, rendering.excerpt, rendering.content))


def is_inert_in_editor(article: Article, draft_url: str) -> bool:
    """Whether everything that the proposal puts into WordPress's editor runs no script there."""
    from execution.articles.text.reading.harmless import is_harmless_source
    from execution.articles.text.reading.inert_in_editor import is_inert_content, is_inert_line
    from execution.articles.text.reading.markup import origins_of

    origins = origins_of(draft_url)
    if not origins:
        return False
    for name, value in article.fields.items():
        is_inert = name.startswith(CUSTOM) and _is_inert_value(value)
        if not (name == FOOTNOTES or is_inert or _is_harmless_field(name, value)):
            return False
    if not all(is_harmless_source(note["content"], origins) for note in parse_footnotes(article.fields.get(FOOTNOTES))):
        return False
    if not all(map(_is_plain, (article.meta_description, *article.tags))):
        return False
    is_heading_inert = is_inert_line(article.title, origins) and is_inert_line(article.excerpt, origins)
    return is_heading_inert and is_inert_content(article.content, origins)


def _is_inert_value(value: object) -> bool:
    """A field's type is not known here. ACF shows the markup of some types, and embeds the URL of others."""
    if isinstance(value, dict):
        return all(map(_is_inert_value, (*value, *value.values())))
    if isinstance(value, list | tuple):
        return all(map(_is_inert_value, value))
    text = unescape(str(value))
    return _is_plain(text) and not _ADDRESS.search(text)


def _is_harmless_field(name: str, value: Any) -> bool:
    """A theme may print a custom field in any way, so even a number can be the ID of a video."""
    if not value:
        return True
    is_known = name in _SET_BY_WORDPRESS or name.startswith((SEO, TERMS))
    values = value if isinstance(value, list | tuple) else [value]
    return is_known and all(map(_is_plain, values))


def _is_plain(value: object) -> bool:
    """Some SEO plugins run shortcodes in their fields."""
    return set(str(value)).isdisjoint("<[")
