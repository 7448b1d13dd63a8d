"""Meta descriptions stored in the fields of SEO plugins.

WordPress ignores meta keys that no plugin has registered for the REST API. Remit therefore sends all known keys, which
keeps the approved request independent of the installed plugins, and verifies the ones that the site returns.
"""

import html
from typing import Final

from adapters.wordpress.text_fields import escape_for_sanitizer, plain_text
from capabilities.strict_json import JsonValue

DESCRIPTION_KEYS: Final = (
    "_yoast_wpseo_metadesc",
    "rank_math_description",
    "_seopress_titles_desc",
    "advanced_seo_description",  # Jetpack
)


def description_fields(description: str) -> dict[str, str]:
    """Return the `meta` entries that set the description, or clear it if it is empty."""
    return dict.fromkeys(DESCRIPTION_KEYS, escape_for_sanitizer(description))


def stored_descriptions(row: JsonValue) -> tuple[str, ...]:
    """Return the text in each SEO field of a post. The result is empty if the site exposes no such field."""
    meta = row.get("meta") if isinstance(row, dict) else None
    values = [meta.get(key) for key in DESCRIPTION_KEYS] if isinstance(meta, dict) else []
    return tuple(html.unescape(value) for value in values if isinstance(value, str))


def all_match(values: tuple[str, ...], description: str) -> bool:
    """Return whether every stored value is this description. Plugins collapse whitespace when they save it."""
    return all(plain_text(value) == plain_text(description) for value in values)
