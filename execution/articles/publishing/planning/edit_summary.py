"""Say what an edit changes, from its frozen parameters and the read that it started from. No I/O."""

import json
from collections.abc import Mapping
from html import unescape
from itertools import islice
from typing import Any, Final

from execution.articles.ports.custom_fields import added_field_label, added_field_name
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import FOOTNOTES, META
from execution.articles.ports.search import LABELS, SEO, SOCIAL
from execution.articles.publishing.params import PublishParams
from execution.core.events import canonical
from execution.text.diffs.matcher import FastMatcher

PASSAGES_MAX: Final = 10
PASSAGE_CHARS_MAX: Final = 300
CONTEXT_CHARS: Final = 30
LINES_MAX: Final = 2_000
_LABELS: Final = {
    "featured_media": "featured image",
    "date_gmt": "date",
    "primary_category": "primary category",
    FOOTNOTES: "footnotes",
    **LABELS,
}


def read_of(stored: bytes) -> LivePost:
    """Parse the copy of its read that an edit keeps."""
    return LivePost.from_json(json.loads(stored))


def changed_values(params: PublishParams, base: LivePost) -> dict[str, str]:
    """Return each field that the edit writes, other than the content, as `NEW (was: OLD)`."""
    described = {label_of(name): describe_change(*pair) for name, pair in value_pairs(params, base).items()}
    return described | dict((params.edit or {}).get("shown", {}))


def unchanged_values(params: PublishParams, base: LivePost) -> dict[str, Any]:
    """Return the post's texts and terms that the edit leaves as they are, apart from its title and content."""
    values = {
        "categories": list(base.categories),
        "tags": list(base.tags),
        "excerpt": unescape(base.excerpt),
        "meta_description": base.meta_description,
    }
    values = {name: value for name, value in values.items() if name not in params.named}
    written = (params.fields or {}).get("custom_fields", {})
    for key, value in {**base.meta, **base.custom_fields}.items():
        if key not in written and value not in (None, "", [], {}):
            values[label_of(META + key)] = value if isinstance(value, str) else canonical(value)
    return {name: value for name, value in values.items() if value}


def value_pairs(params: PublishParams, base: LivePost) -> dict[str, tuple[Any, Any]]:
    """Return the proposed and the earlier value of each such field, by its name on the site."""
    named = {
        "title": (params.title, unescape(base.title)),
        "excerpt": (params.excerpt, unescape(base.excerpt)),
        "slug": (params.slug, base.slug),
        "status": (params.status, base.status),
        "meta_description": (params.meta_description, base.meta_description),
        "categories": (", ".join(params.categories), ", ".join(base.categories)),
        "tags": (", ".join(params.tags), ", ".join(base.tags)),
        "featured_media": (params.featured_image, base.featured_media),
    }
    proposed = {"date_gmt" if name == "date" else name: value for name, value in (params.fields or {}).items()}
    custom = dict(_custom_pair(base, key, value) for key, value in proposed.pop("custom_fields", {}).items())
    for key, value in proposed.pop("seo", {}).items():
        earlier = base.social if SEO + key == SOCIAL else base.seo.get(key)
        custom[SEO + key] = (search_value_text(value), search_value_text(earlier))
    others = {name: (value, getattr(base, name, "")) for name, value in proposed.items()}
    return {name: pair for name, pair in named.items() if name in params.named} | others | custom


def _custom_pair(base: LivePost, key: str, value: Any) -> tuple[str, tuple[Any, Any]]:
    name = added_field_name(key, base.added_fields)
    if name is None or key not in base.custom_fields:
        return META + key, (value, base.meta.get(key))
    return name, (canonical(value), canonical(base.custom_fields[key]))


def label_of(name: str) -> str:
    """Name a field for a person."""
    return _LABELS.get(name) or added_field_label(name) or name.replace(META, "custom field ", 1)


def search_value_text(value: str | bool | Mapping[str, str] | None) -> str:
    """Show the value of a `seo` field."""
    if isinstance(value, bool):
        return "index" if value else "noindex"
    if isinstance(value, Mapping):
        return "; ".join(f"{name}: {unescape(text)}" for name, text in sorted(value.items())) or "not set"
    return value or "not set"


def describe_change(new: object, old: object) -> str:
    """Show a value beside the one that it replaces."""
    return f"{new or 'none'} (was: {old or 'none'})"


def changed_passages(before: str, after: str) -> list[dict[str, str]]:
    """Return the first passages that differ, each with a little of the text around it."""
    old, new = before.splitlines(keepends=True), after.splitlines(keepends=True)
    if max(len(old), len(new)) > LINES_MAX:
        old, new = [before], [after]
    groups = (each for each in FastMatcher(None, old, new).get_opcodes() if each[0] != "equal")
    return [
        _passage("".join(old[first:last]), "".join(new[new_first:new_last]))
        for _, first, last, new_first, new_last in islice(groups, PASSAGES_MAX)
    ]


def _common_length(one: str, other: str) -> int:
    differences = (at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    return next(differences, min(len(one), len(other)))


def _passage(old: str, new: str) -> dict[str, str]:
    same_start = _common_length(old, new)
    same_end = _common_length(old[same_start:][::-1], new[same_start:][::-1])
    start, cut = max(same_start - CONTEXT_CHARS, 0), max(same_end - CONTEXT_CHARS, 0)
    texts = {name: text[start : len(text) - cut].strip() for name, text in (("old", old), ("new", new))}
    return {name: _shortened(text) for name, text in texts.items()}


def _shortened(text: str) -> str:
    """An edit that has this mark is refused, which could not be done for a plain ellipsis."""
    if len(text) <= PASSAGE_CHARS_MAX:
        return text
    return f"{text[:PASSAGE_CHARS_MAX]}… <{len(text):,} characters in all>"
