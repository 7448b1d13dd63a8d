"""The signed fields of a request as labelled rows of text."""

import json
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from execution.core.calls.attachments import AGENT_REASON
from execution.core.calls.requests import FORMER_PLACE, REQUEST_FIELDS
from execution.core.calls.risk_kinds import SIGNED_IN_ARTICLES
from execution.core.decisions.schedules import RENEWS_UNTIL
from execution.core.follow_up import ADDED_STEPS, STEP_NOTICE
from server.operations.approvals.diff import collapse_whitespace

SHOWN_SEPARATELY: Final = frozenset(
    {
        *SIGNED_IN_ARTICLES,
        "replaces",
        "revision",
        "revised_names",
        "search",
        "unchanged",
        *REQUEST_FIELDS,
        FORMER_PLACE,
        AGENT_REASON,
        ADDED_STEPS,
        STEP_NOTICE,
    }
)
"""Fields that have a section of their own on the approval screens."""
FOR_MACHINES: Final = frozenset(
    {
        RENEWS_UNTIL,
        "approvals",
        "baseline.editable",
        "baseline.harmless",
        "baseline.post_id",
        "baseline.raw_hash",
        "baseline.version",
        "command_id",
        "content_bytes",
        "content_format",
        "content_ref",
        "content_sha256",
        "image.media_id",
        "pictures.sha256",
        "pictures.source",
        "pictures.use",
        "image_bytes",
        "plan_hash",
        "policy_hash",
        "policy_version",
        "proposal_hash",
        "request_digest",
        "source_ref",
        "target.expected_version",
        "target.post_id",
        "target.site",
    }
)
"""Digests and IDs, shown only with `--full`. Any field not listed here is shown by default."""
_NAMES: Final = {
    "title": "title",
    "edits": "changes only",
    "target.url": "URL",
    "target.url_note": "URL note",
    "redirect_to": "redirects to",
    "post_type": "type",
    "publish_at": "not before",
    "publish_at_local": "site time",
    "recipients": "notifies",
    "webhooks": "calls webhook",
    "reason": "reason",
    "excerpt": "excerpt",
    "meta_description": "meta description",
    "categories": "categories",
    "new_categories": "creates category",
    "tags": "tags",
    "new_tags": "creates tag",
    "sources": "sources",
    "featured_image": "image",
    "featured_media": "featured image",
    "image.url": "image on the site",
    "pictures.url": "picture",
    "pictures.alt": "alt text",
    "baseline.preview": "draft",
    "baseline.status": "current status",
    "difference": "stored differently",
    "removed": "removed from HTML",
    "removed_layout": "layout removed from HTML",
    "hidden": "hidden characters",
    "customer": "customer",
    "product": "product",
    "message": "message",
    "intent": "intent",
    "place": "place",
    "object_id": "object",
    "article_id": "article",
    "application_id": "application",
    "version": "version",
    "site": "site",
    "target.mode": "action",
    "target.slug": "slug",
    "approvals": "approvals required",
}
"""Labels, in display order. Other fields follow under their own names."""


def field_label(path: str) -> str:
    """Return a field's label."""
    return _NAMES.get(path, path.removeprefix("fields.").removeprefix("settings.").replace("_", " "))


def fact_rows(subject: dict[str, Any], without: Collection[str]) -> list[tuple[str, str]]:
    """Return one row per leaf, skipping empty fields."""
    given = ((name, value) for name, value in subject.items() if value not in (None, "", [], {}))
    rows = [
        leaf
        for name, value in given
        for leaf in _leaf_values(name, value)
        if leaf[0] not in without and name not in without
        if leaf != ("difference", "meta_description") or not subject.get("meta_description")  # its own row says so
    ]
    # An edit of the slug signs it twice: as the new value, and as part of the target.
    rows = [(path, text) for path, text in rows if path != "slug" or ("target.slug", text) not in rows]
    first = {name: place for place, name in enumerate(_NAMES)}
    rows.sort(key=lambda row: first.get(row[0], len(first)))
    lost = subject.get("difference") or ()
    return [
        (field_label(path) + (" (not stored by the site)" * is_dropped_field(path, lost)), collapse_whitespace(text))
        for path, text in rows
    ]


def exact_rows(values: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Return each value as JSON, with one row for each item of a list."""
    for name, value in values.items():
        listed = value if isinstance(value, list) else ()
        for label, each in ({f"{name}[{index}]": item for index, item in enumerate(listed)} or {name: value}).items():
            yield label, collapse_whitespace(json.dumps(each, ensure_ascii=False))


def flatten_fields(fields: Mapping[str, Any]) -> dict[str, str]:
    """Flatten the fields to text, with paths such as `target.url`."""
    found: dict[str, str] = {}
    for name, value in fields.items():
        inner = {f"{name}.{key}": each for key, each in value.items()} if isinstance(value, dict) else {name: value}
        found |= {path: _field_value_as_text(each) for path, each in inner.items()}
    return found


def is_dropped_field(path: str, lost: Any) -> bool:
    """Whether the field is dropped because core WordPress cannot store it."""
    return path == "meta_description" and path in lost


def _field_value_as_text(value: Any) -> str:
    if isinstance(value, str):
        return value
    return json.dumps(value, indent=1, ensure_ascii=False) if value not in (None, [], {}) else ""


def _leaf_values(path: str, value: Any) -> Iterator[tuple[str, str]]:
    """Depth is bounded where proposals are read (`capabilities.strict_json`)."""
    match value:
        case None:
            return
        case dict() if value:
            for name, inner in value.items():
                yield from _leaf_values(f"{path}.{name}", inner)
        case list() if value:
            for inner in value:
                yield from _leaf_values(path, inner)
        case str() if value:
            yield path, value
        case _:
            yield path, json.dumps(value)
