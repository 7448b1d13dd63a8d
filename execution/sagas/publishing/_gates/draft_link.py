"""Decide whether the approval page may link to the staged draft, which the approver opens while signed in.

A script there would act with the approver's rights. An embed, a shortcode, a bare URL, a custom field or content that a
plugin adds therefore removes the link.
"""

from __future__ import annotations

from typing import Any, Final

from execution.ports import Article
from execution.ports._categories import PRIMARY_CATEGORY
from execution.ports._custom_fields import TERMS
from execution.ports._post_fields import FOOTNOTES, SETTINGS, parse_footnotes
from execution.ports._search import SEO
from execution.ports.wordpress import Rendering

_SET_BY_WORDPRESS: Final = frozenset({*SETTINGS, "categories", "tags", PRIMARY_CATEGORY})


def allowed_links(article: Article, saved: Article, rendering: Rendering, draft_url: str) -> dict[str, bool]:
    """Return `harmless` for the link to the theme's preview, and `editable` if the link to the editor differs.

    The preview runs the text that the draft has (`saved`). The editor runs no shortcode, so the brackets that it has
    decoded in untouched blocks do not count there.
    """
    is_editable = is_harmless_draft(article, rendering, draft_url)
    is_harmless = is_editable if saved is article else is_harmless_draft(saved, rendering, draft_url)
    if is_editable == is_harmless:
        return {"harmless": is_harmless}
    return {"harmless": is_harmless, "editable": is_editable}


def is_harmless_draft(article: Article, rendering: Rendering, draft_url: str) -> bool:
    """Whether everything that the proposal puts on the draft's page runs no script and loads only from the site.

    The source and the rendering must both pass. An embed that failed now may work later, and a plugin may turn plain
    text into a script.
    """
    from execution.text._articles.reading.harmless import is_harmless_rendering, is_harmless_source
    from execution.text._articles.reading.markup import origins_of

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
