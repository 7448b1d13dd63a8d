"""Compares the values that added steps can send between two versions of an article, or a version and its post.

It reads only the journal, so that a fence can repeat the comparison inside its transaction.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from html import unescape
from typing import Any
from urllib.parse import unquote

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import TEXTS, changed_fields
from execution.articles.ports.search import VARIABLE
from execution.articles.publishing.content.pictures import featured_item
from execution.articles.publishing.params import artifact_ref
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.draft_revision import approved_params
from execution.articles.purge_urls import live_url
from execution.core.calls.attachments import document_digest
from execution.core.command import StepContext
from execution.core.kinds import STAMPS
from execution.store.commands.groups import load_document
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True, kw_only=True)
class _Version:
    """An article as one command leaves it.

    `stored_hash` is of the text as the site has stored it. It and `url` are empty until the command has written it.
    """

    title: str
    html_ref: str
    stored_hash: str
    excerpt: str
    meta_description: str
    writes_meta_description: bool = True
    slug: str
    url: str
    media_id: str
    image_sha256: str


def edited_values(
    conn: Connection, sent: Mapping[str, Any], approved: StepContext, later: StepContext
) -> dict[str, Any]:
    """Return those of the values `sent` for the approved version that differ in the later one, as they are there."""
    old = _load_version(conn, approved)
    new = _load_version(conn, later)
    edited: dict[str, Any] = {}
    if new.title != old.title:
        edited["title"] = new.title

    # Uploads and the site's filters alter the proposed HTML, and an edit starts from their result.
    is_stored_alike = bool(old.stored_hash) and new.stored_hash == old.stored_hash
    if new.html_ref not in (old.html_ref, sent["html"]) and not is_stored_alike:
        edited["html"] = new.html_ref

    meta_description = new.meta_description
    if not meta_description and not new.writes_meta_description and _lost_meta_description(approved):
        meta_description = old.meta_description
    description = description_of(meta_description, new.excerpt)
    if description != description_of(old.meta_description, old.excerpt):
        edited["description"] = description

    has_moved = new.url != old.url if new.url else new.slug != old.slug
    if has_moved:
        url = live_url(new.url, later.params["url"])
        edited |= {"url": url, "urls": [url]}

    is_same_file = bool(old.image_sha256) and new.image_sha256 == old.image_sha256
    if new.media_id != old.media_id and not is_same_file:
        edited |= dict.fromkeys(("picture", "picture_url"), new.media_id or None)  # the ID stands for the picture
    return edited


def edited_since_write(
    conn: Connection, sent: Mapping[str, Any], approved: StepContext, post: Mapping[str, Any]
) -> dict[str, Any]:
    """Return those of the values `sent` in which the post is neither as approved nor as Remit read it back."""
    version = _load_version(conn, approved)
    edited = _differences(sent, version, post, _unchanged_fields(approved, version, post))
    if post["url"] != version.url:
        edited |= _moved_urls(sent, live_url(post["url"], approved.params["url"]))
    return edited


def edited_since_run(sent: Mapping[str, Any], subject: Mapping[str, Any], post: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of the values `sent` in which the post is no longer as the step run with this subject read it."""
    version = _Version(
        title=_plain_title(subject["title"]),
        html_ref=subject["content_ref"],
        stored_hash="",
        excerpt=subject["description"],
        meta_description="",
        slug=subject["target"]["slug"],
        url=subject["target"]["url"],
        media_id=subject["featured_media"],
        image_sha256="",
    )
    return _differences(sent, version, post, set()) | _moved_urls(sent, post["url"])


def _unchanged_fields(approved: StepContext, version: _Version, post: Mapping[str, Any]) -> set[str]:
    """Name the fields that are as the site stored them. Its filters can make that differ from what was approved."""
    written = approved.receipts.get(PUBLISH)
    stamps = dict((approved.params.get("edit") or {}).get("stamps", {}))
    stamps |= json.loads(str(written.data.get(STAMPS) or "{}")) if written else {}
    unchanged = stamps.keys() - changed_fields(post, stamps)
    if post["raw_hash"] == version.stored_hash:
        unchanged |= set(TEXTS) - stamps.keys()
    if "meta_description" not in stamps and _lost_meta_description(approved):
        unchanged.add("meta_description")
    return unchanged


def _differences(
    sent: Mapping[str, Any], old: _Version, post: Mapping[str, Any], unchanged: set[str]
) -> dict[str, Any]:
    """Compare the post with a version, except for its URL and the fields that are known to be unchanged."""
    edited: dict[str, Any] = {}
    title = _plain_title(unescape(post["title"]))
    if "title" not in unchanged and title != old.title:
        edited["title"] = title

    html_ref = artifact_ref(document_digest(post["content"]))
    if "content" not in unchanged and html_ref not in (old.html_ref, sent["html"]):
        edited["html"] = html_ref

    excerpt = old.excerpt if "excerpt" in unchanged else unescape(post["excerpt"])
    meta_description = old.meta_description if "meta_description" in unchanged else post.get("meta_description", "")
    description = description_of(meta_description, excerpt)
    if description != description_of(old.meta_description, old.excerpt):
        edited["description"] = description

    media_id = str(post["featured_media"] or "")
    if "featured_media" not in unchanged and media_id != old.media_id:
        edited |= dict.fromkeys(("picture", "picture_url"), media_id or None)
    return edited


def _moved_urls(sent: Mapping[str, Any], url: str) -> dict[str, Any]:
    return {} if url == sent["url"] else {"url": url, "urls": [url]}


def _plain_title(title: str) -> str:
    return " ".join(title.split())


def description_of(meta_description: str, excerpt: str) -> str:
    """An SEO plugin's description can have variables, which only that plugin fills in."""
    if meta_description and not VARIABLE.search(meta_description):
        return meta_description
    return excerpt


def _lost_meta_description(context: StepContext) -> bool:
    """Whether the site did not store it. Without an SEO plugin, every later read of the post lacks it."""
    differences = (str(receipt.data.get("differs", "")).split(",") for receipt in context.receipts.values())
    return any("meta_description" in names for names in differences)


def _load_version(conn: Connection, context: StepContext) -> _Version:
    params = approved_params(context)
    written = context.receipts.get(PUBLISH)
    image = featured_item(context)
    version = _Version(
        title=_plain_title(params.title),
        html_ref=artifact_ref(params.content_sha256),
        stored_hash=str(written.data.get("raw_hash") or "") if written else "",
        excerpt=params.excerpt,
        meta_description=params.meta_description,
        slug=unquote(params.slug),
        url=written.reference if written else "",
        media_id=image.resource_id if image else "",
        image_sha256=params.image_sha256,
    )
    if params.edit is not None:
        version = _with_kept_values(conn, version, params.edit, params.named)
    return _with_editor_changes(version, context.revision.get("values", {}))


def _with_kept_values(conn: Connection, version: _Version, edit: Mapping[str, Any], named: tuple[str, ...]) -> _Version:
    """Take what an edit does not write from the post that it read, which also has people's changes in WordPress."""
    read = load_document(conn, edit["read_sha256"])
    if read is None:  # it was erased, so these values are empty and count as changed
        return version
    base = LivePost.from_json(read)
    if "excerpt" not in named:
        version = replace(version, excerpt=unescape(base.excerpt))
    if "meta_description" not in named:
        version = replace(version, meta_description=base.meta_description, writes_meta_description=False)
    if "featured_media" not in named:
        media_id = edit.get("writes", {}).get("featured_media", base.featured_media)
        version = replace(version, media_id=str(media_id or ""))
    return version


def _with_editor_changes(version: _Version, values: Mapping[str, Any]) -> _Version:
    if "excerpt" in values:
        version = replace(version, excerpt=unescape(values["excerpt"]))
    if "meta_description" in values:
        version = replace(version, meta_description=values["meta_description"], writes_meta_description=True)
    if "featured_media" in values:
        version = replace(version, media_id=str(values["featured_media"] or ""), image_sha256="")
    return version
