"""The fields of a post that can be written and compared one at a time.

They have their names and values in the WordPress REST API. A custom field is named `meta.KEY`. A stamp is a short hash
of a value, so that the journal can tell whether a field changed without holding its text.
"""

import hashlib
import json
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import unquote, unquote_plus

from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.custom_fields import ACF, TERMS, comparable_value
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.search import CANONICAL, KEYPHRASE, SOCIAL, TITLE, seo_fields
from execution.core.events import canonical

META: Final = "meta."
FOOTNOTES: Final = f"{META}footnotes"
TEXTS: Final = ("title", "content", "excerpt")
VISIBILITY: Final = ("status", "protected", "slug")
"""Who can read the post, and where. An edit depends on these even if it does not write them."""
SETTINGS: Final = ("featured_media", "meta_description", "author", "parent", "comment_status", "date_gmt")
CUSTOM: Final = (META, ACF, TERMS)
"""The prefixes of custom fields."""
REDIRECTS_MOVES: Final = "redirects_moves"
"""Not a field, but reported with them: the site redirects this page's former URLs, and those of the pages below it."""
FURTHER_FIELDS: Final = "further_fields"
"""Not a field either: a mapping of the post's other fields that a person can set in its editor, such as `sticky`."""
SITE_FIELDS: Final = "site_fields"
"""A key in the `Receipt.data` of a gate that resolves proposed values. It holds `Article.fields` as JSON text."""
ALTERED: Final = "altered"
"""A key in a draft's receipt: a JSON list of the custom fields that a finished request stored with other values."""


def field_hash(name: str, value: Any) -> str:
    """Hash a field's value. The order of terms and the percent-encoding of a slug do not count."""
    if name in ("categories", "tags") or name.startswith(TERMS):
        value = sorted(value or ())
    elif name.startswith(ACF):
        value = comparable_value(value)
    elif name in (TITLE, KEYPHRASE) and value:  # SEO plugins tidy these when they save them
        value = " ".join(value.split())
    elif name == CANONICAL and value:
        value = unquote_plus(value)
    elif name == FOOTNOTES:  # WordPress may encode them again
        value = parse_footnotes(value)
    return hashlib.sha256(canonical(unquote(value) if name == "slug" else value).encode()).hexdigest()[:24]


def field_hashes(post: LivePost) -> dict[str, str]:
    """Return the stamp of every field of a post that was read."""
    return {name: field_hash(name, value) for name, value in field_values(post).items()}


def field_values(post: LivePost) -> dict[str, Any]:
    """Return the fields of a post that was read, as a request would write them."""
    values = {name: getattr(post, name) for name in (*TEXTS, *VISIBILITY, *SETTINGS)}
    values |= {"categories": post.category_ids, "tags": post.tag_ids, **post.added_fields}
    if post.primary_category_id is not None:
        values[PRIMARY_CATEGORY] = post.primary_category_id
    values |= {META + key: value for key, value in post.meta.items()}
    values |= seo_fields(post.seo)
    if post.social:  # stored reads have none, and their plans must keep their stamps
        values[SOCIAL] = post.social
    return values | ({FOOTNOTES: post.footnotes} if post.footnotes else {})


def parse_footnotes(stored: object) -> list[dict[str, str]]:
    """Return each note's `id` and HTML `content`. A value that the editor could not have stored has no notes."""
    try:
        return [{"content": str(note["content"]), "id": str(note["id"])} for note in json.loads(str(stored))]
    except ValueError, TypeError, KeyError, RecursionError:
        return []


def changed_fields(values: Mapping[str, Any], stamps: Mapping[str, str]) -> tuple[str, ...]:
    """Name the fields whose values no longer have these stamps."""
    return tuple(name for name, known in stamps.items() if field_hash(name, values.get(name)) != known)
