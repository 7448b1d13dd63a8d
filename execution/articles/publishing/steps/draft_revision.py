"""Keep the changes that an editor makes to the draft of a waiting proposal.

The changes are recorded as the `revision` of a new approval request, and `article_of` applies them to the frozen
article. The approver therefore sees and signs the editor's version, and an approval given before the change is void.

If the editor publishes the draft of a new article, the approval gives the post the proposed slug. The published preview
of an update is a duplicate, which the request names. A review opens if they delete or schedule the draft, or make it
private.

Remit's own merge or deletion of a term changes the draft too. That needs a new approval, but is no correction.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import replace
from html import unescape
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.post_fields import FOOTNOTES, VISIBILITY, changed_fields, parse_footnotes
from execution.articles.ports.search import DEFAULTS
from execution.articles.ports.wordpress import Article, WordPress
from execution.articles.publishing.content.pictures import library_label
from execution.articles.publishing.params import DRAFT, PublishParams, artifact_ref, new_categories, new_tags, status_of
from execution.articles.publishing.site.draft_state import accepts_draft_status
from execution.articles.publishing.site.kept_settings import kept_settings
from execution.articles.publishing.site.search.guard import REPORTED, current_values, recorded_stamps
from execution.articles.publishing.site.target import NEW_POST, rebased_version, resolved_params, site_of
from execution.articles.publishing.site.unapplied_fields import unapplied_fields
from execution.articles.publishing.steps.draft_upkeep import read_draft_upkeep
from execution.articles.publishing.steps.saved_text import text_to_sign
from execution.core.command import StepContext
from execution.core.editor_changes import BY_UPKEEP, KEPT, REWRITTEN, SCHEDULE, TAG_IDS, UNAPPLIED
from execution.core.outcomes import CannotTell, Present
from execution.ports import Ports

_NOT_COPIED: Final = frozenset({"status", "protected", "slug", "content", "tags", SCHEDULE, *REPORTED})
"""The status, slug and time stay as proposed. The content is stored by hash, and tags by name."""


async def draft_revision(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
    """Return how the draft differs from what Remit saved; empty if it does not.

    A draft that was deleted, scheduled or made private keeps its last revision, and the pivot opens a review.
    """
    draft, params, site = context.receipts.get(DRAFT), resolved_params(context), site_of(ports, context)
    if draft is None or "stamps" not in draft.data or (rebased_version(context) and params.mode in NEW_POST):
        return context.revision
    values = await site.field_values(post_id=draft.resource_id)
    if isinstance(values, CannotTell):
        return context.revision if values.code == ErrorCode.GONE else values
    if not accepts_draft_status(context, values["status"]):
        return context.revision
    search_stamps = recorded_stamps(context, DRAFT)
    values = {**values, **await current_values(site, draft.resource_id, search_stamps)}
    stamps = json.loads(str(draft.data["stamps"])) | search_stamps
    unreadable = {
        PRIMARY_CATEGORY,
        *DEFAULTS,
        *REPORTED,
    } - values.keys()  # a plugin was deactivated, which is no editor's change
    changed = tuple(name for name in changed_fields(values, stamps) if name not in unreadable)
    upkeep = await read_draft_upkeep(ports, context, values, {name: stamps[name] for name in changed})
    if isinstance(upkeep, CannotTell):
        return upkeep
    changed = tuple(name for name in changed if name not in upkeep.unwritten)
    is_dated = "date_gmt" not in stamps and await _has_future_date(site, context, values)
    if isinstance(is_dated, CannotTell):
        return is_dated
    changed += (SCHEDULE,) if is_dated else ()
    further = unapplied_fields(draft, values, stamps)
    is_new = params.mode in NEW_POST
    unapplied = [] if is_new else further
    kept = kept_settings(further, values, sets_date=is_dated or "date_gmt" in stamps) if is_new else {}
    if not changed and not unapplied and not kept:
        return {}
    text = await text_to_sign(ports, context, values, changed)
    changed = tuple(name for name in changed if name not in text.untouched)
    post = await site.article(post_id=draft.resource_id)
    if isinstance(post, CannotTell):
        return post
    revision: dict[str, Any] = {
        "changed": [*changed, *kept],
        "version": values["version"],
        "raw_hash": values["raw_hash"],
        "values": {name: values.get(name) for name in changed if name not in _NOT_COPIED},
        **upkeep.recorded,
    }
    revision |= {name: values[name] for name in REPORTED if name in changed}
    optional = {REWRITTEN: list(text.rewritten), UNAPPLIED: unapplied, KEPT: kept}
    revision |= {key: value for key, value in optional.items() if value}
    _add_term_names(revision, post, values, context)
    if "content" in changed:
        revision["content_ref"] = artifact_ref(hashlib.sha256(text.content.encode()).hexdigest())
        revision["attached"] = [text.content]
    if values["status"] == "publish":
        revision["public_at"] = values["url"]
    return _without_idle_save(revision, context.revision)


def _add_term_names(revision: dict[str, Any], post: Article, values: Mapping[str, Any], context: StepContext) -> None:
    """While a field has the same terms, it keeps the known names, so that a renamed term voids no approval."""
    changed = revision["changed"]
    known = context.revision
    known_values = known.get("values", {})
    if "tags" in changed:
        ids = dict(zip(post.tags, values["tags"], strict=False))
        names = list(post.tags)
        if TAG_IDS in known and sorted(known[TAG_IDS].values()) == sorted(values["tags"]):
            ids, names = known[TAG_IDS], known_values["tags"]
        revision["values"]["tags"] = names
        revision["tags"] = list(dict.fromkeys((*names, *new_tags(context))))
        # Requests of releases up to 0.14.0 have no IDs, and stay valid until the tags change.
        if TAG_IDS in known or known_values.get("tags") != names:
            revision[TAG_IDS] = ids
    if "categories" in changed:
        pending = [] if "categories" not in revision.get(BY_UPKEEP, ()) else _proposed_new_categories(context)
        revision["categories"] = [*post.categories, *pending]
        if sorted(known_values.get("categories", ())) == sorted(values["categories"]) and "categories" in known:
            revision["categories"] = known["categories"]
            revision["values"]["categories"] = known_values["categories"]
    if PRIMARY_CATEGORY in changed:
        by_id = dict(zip(values["categories"], post.categories, strict=False))
        is_same = known_values.get(PRIMARY_CATEGORY) == values[PRIMARY_CATEGORY]
        revision[PRIMARY_CATEGORY] = known[PRIMARY_CATEGORY] if is_same else by_id.get(values[PRIMARY_CATEGORY], "none")


def _proposed_new_categories(context: StepContext) -> list[str]:
    return [name for each in new_categories(replace(context, revision={})) for name in each.listed_as]


async def _has_future_date(site: WordPress, context: StepContext, values: Mapping[str, Any]) -> bool | CannotTell:
    """Whether WordPress would schedule the new post instead of publishing it. An edit never sends its draft's date."""
    draft = context.receipts[DRAFT]
    is_published = resolved_params(context).mode in NEW_POST and status_of(context) == "publish"
    if not is_published or values["date_gmt"] <= str(draft.data.get("modified_gmt")):
        return False
    seen = await site.read(post_id=draft.resource_id)
    return seen if isinstance(seen, CannotTell) else isinstance(seen, Present) and "scheduled_at" in seen.receipt.data


def _without_idle_save(revision: dict[str, Any], known: Mapping[str, Any]) -> dict[str, Any]:
    """A save that changed nothing keeps the known version, so that it does not void an approval.

    Only the version shows a second change of the slug, status or password, because their values are not copied.
    """
    same = all(known.get(name) == value for name, value in revision.items() if name not in ("version", "attached"))
    if same and not set(VISIBILITY).intersection(revision["changed"]):
        return revision | {"version": known["version"]}
    return revision


def approved_params(context: StepContext) -> PublishParams:
    """Return the parameters with the editor's title and content hash, for records and notifications."""
    params = PublishParams.of(context.params)
    if not context.revision:
        return params
    shown = revised_subject({"revision": context.revision})
    sha256 = shown.get("content_ref", params.content_sha256).rpartition("/")[2]
    return replace(params, title=" ".join(shown.get("title", params.title).split()), content_sha256=sha256)


def revised_subject(subject: Mapping[str, Any]) -> dict[str, Any]:
    """Return an approval's subject with the editor's values in place of the proposed ones, for display."""
    revision = subject.get("revision") or {}
    values = {**revision.get("values", {}), **revision.get(KEPT, {}), **subject.get("revised_names", {})}
    shown = {name: revision[name] for name in ("content_ref", "categories", "tags") if name in revision}
    shown |= {name: unescape(values.pop(name)) for name in ("title", "excerpt") if name in values}
    if PRIMARY_CATEGORY in revision:
        values[PRIMARY_CATEGORY] = revision[PRIMARY_CATEGORY]  # its name in place of its ID
    if "meta_description" in values:
        shown["meta_description"] = values.pop("meta_description")
    if "featured_media" in values:
        media_id = values.pop("featured_media")
        shown |= {"featured_image": library_label(media_id), "image": None}
    if FOOTNOTES in values:
        notes = enumerate(parse_footnotes(values.pop(FOOTNOTES)), start=1)
        values["footnotes"] = " ".join(f"{number}. {note['content']}" for number, note in notes) or "none"
    others = {name: value for name, value in values.items() if name not in shown and name not in DEFAULTS}
    if others or "settings" in subject:  # `settings` describes the proposed fields as the site resolved them
        shown["fields"] = others
    if "edits" in subject:
        written = (name for name in revision.get("changed", ()) if name not in (*VISIBILITY, *REPORTED))
        labels = ("footnotes" if name == FOOTNOTES else name for name in written)
        shown["edits"] = list(dict.fromkeys((*subject["edits"], *labels)))
    return {**subject, **shown}
