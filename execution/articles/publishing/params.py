"""The frozen parameters of a publication: everything its steps, gates and lookups may read.

They are written once, as JSON, when the proposal is accepted, so any worker can continue the command later. Large texts
are kept in the content store and referenced by hash.
"""

import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from execution.articles.ports.categories import NewCategory
from execution.articles.ports.custom_fields import proposed_added_fields
from execution.articles.ports.post_fields import SITE_FIELDS, VISIBILITY
from execution.articles.ports.search import seo_fields
from execution.articles.ports.terms import known_term_ids
from execution.articles.ports.wordpress import Article
from execution.articles.publishing.content.inline_images import UploadedImage, with_uploaded_images
from execution.articles.publishing.content.picture_markup import with_pictures
from execution.articles.publishing.content.pictures import featured_item
from execution.articles.text.escaping import escape_text
from execution.bundled.frozen_params import frozen_fields, frozen_json, params_digest
from execution.core.command import StepContext
from execution.core.editor_changes import SCHEDULE, fields_changed_by_people
from execution.core.frozen import fast_init
from execution.core.identity import BusinessKey, marker
from execution.core.outcomes import REPLACES_VERSION, FailureClass, Unprepared
from execution.ports import Artifacts, Ports

REF: Final = "artifact://sha256/"
DRAFT: Final = "CREATE_WORDPRESS_DRAFT"
IMAGE: Final = "UPLOAD_FEATURED_IMAGE"
INLINE_IMAGE: Final = "UPLOAD_INLINE_IMAGE"
TERMS: Final = "CHECK_TERMS"
ATTACH_TAGS: Final = "ATTACH_NEW_TAGS"
CHECK_FIELDS: Final = "CHECK_POST_FIELDS"
FIND_POST: Final = "FIND_EXISTING_POST"
SAVE_REVISION: Final = "save_revision"
"""A key in the `Receipt.data` of FIND_EXISTING_POST; see `Article.save_revision`."""
RAW_DESCRIPTION: Final = "raw_description"
"""A key in the `Receipt.data` of CHECK_POST_FIELDS; see `Article.raw_description`."""
SEARCH_STAMPS: Final = "search_stamps"
"""A key in the `Receipt.data` of CHECK_POST_FIELDS and of the draft. It holds the stamps of search fields as JSON."""
NEW_CATEGORIES: Final = "new_categories"
"""A key in the `Receipt.data` of CHECK_TERMS. It holds a JSON list with the fields of each `NewCategory`."""
_GENERATION: Final = re.compile(r"#[a-z2-7]{16}")


class PublishMode(StrEnum):
    """Which post the pivot writes to.

    FIRST publishes the draft itself. UPDATE overwrites the live post, REPUBLISH a withdrawn post, and TAKE_OVER a post
    that Remit did not create; for these the draft is only a preview. RECREATE is never planned: it replaces UPDATE or
    REPUBLISH when the post turns out to be deleted, and publishes the draft itself.
    """

    FIRST = "first"
    UPDATE = "update"
    REPUBLISH = "republish"
    TAKE_OVER = "take_over"
    RECREATE = "recreate"


@fast_init
@dataclass(frozen=True, kw_only=True)
class PublishParams:
    """The parameters of one publication.

    source_sha256: the content as proposed. content_sha256: what the site will store (rendered, with structured data).
    removed: raw HTML that the allow-list removed. warnings: what the renderer reported.
    hidden: invisible characters, such as `content:17 U+202E RIGHT-TO-LEFT OVERRIDE`.
    url: the expected URL; empty if the site has no `public_url`.
    featured_image: its source. The `image_*` fields describe it if it is a stored file.
    publish_at: RFC 3339 in UTC. publish_at_local: the same in the site's time zone.
    recipients: addresses of the mail lists in `notify`. webhook: the list in `notify` that is a webhook.
    post_id, base_version: the post that an UPDATE or REPUBLISH overwrites. base: its approved title, excerpt and
    content_sha256. base_edited: the journal does not describe all of the post at `base_version`.
    purge, purge_batch: URLs to purge from the cache, and how many fit in one request.
    archive, pull_request, publications, monitoring: whether the saga has those steps.
    require: optional fields that this site requires.
    exact: escape plain-text fields, clear omitted fields, and check the rendered draft. False for commands of saga
    version 1, whose requests must keep the bytes that were approved.
    verify_page: check the public page. take_over: if the article has no post, replace the one that has its slug.
    create_tags: missing tags may be created. inline_images: the `Image` fields of each artifact in the content.
    pictures: replaces `inline_images` from saga version 3; see `Picture`. site_links: linked pages of the site itself.
    only_if_deleted: this version is already published, so the command proceeds only if its post was deleted.

    Saga version 3 adds these:
    shared: people also work on the site, so the approval shows the post's visibility and unrelated saves are ignored.
    keep_draft_edits: an editor's changes to the waiting draft become part of the approval request.
    status: the post's status afterwards; empty means published, except that a scheduled post stays scheduled.
    path: the full path of the page to take over. fields: further proposed values, as the approver sees them.
    edit: for an edit, the base's raw `title` and `excerpt`, its `url`, the `stamps` of its fields and the spans of its
    content that are `kept`. named: the fields that the edit writes.
    rest_base: the REST route of a custom post type.

    Saga version 4 adds these:
    edit: also the base's `slug`, the `raw` HTML of a title or excerpt to write, further fields that it `writes` as they
    are, and how those are `shown` to the approver. If `post_id` names a part of the site, `post_type` is its kind.
    undoes: the command that this edit reverses. `edit` may then name further `guards`, and what `stays`.
    create_categories: missing categories may be created.
    public_media_only: the agent may not see hidden posts, and so cannot use the files that are attached to them.
    text_notes: places where the text may not read as its author meant. Unlike `warnings`, they restrict nothing.
    removed_layout: like `removed`, for the HTML whose removal changes only the layout.
    """

    site: str
    article_id: str
    version: int
    mode: PublishMode
    title: str
    slug: str
    url: str
    content_format: str
    source_sha256: str
    content_sha256: str
    content_bytes: int
    removed: tuple[str, ...]
    hidden: tuple[str, ...]
    excerpt: str
    meta_description: str
    categories: tuple[str, ...]
    tags: tuple[str, ...]
    structured_data: Any
    sources: tuple[str, ...]
    featured_image: str | None
    image_sha256: str
    image_type: str
    image_bytes: int
    publish_at: str | None
    publish_at_local: str | None
    notify: tuple[str, ...]
    recipients: tuple[str, ...]
    webhook: str
    mail_domain: str
    post_id: str | None
    base_version: str | None
    base: Mapping[str, str]
    archive: bool
    pull_request: bool
    publications: bool
    purge: tuple[str, ...]
    purge_batch: int
    monitoring: bool
    monitoring_tags: tuple[str, ...]
    require: tuple[str, ...]
    policy_version: str
    exact: bool = False
    post_type: str = "post"
    verify_page: bool = False
    take_over: bool = False
    only_if_deleted: bool = False
    base_edited: bool = False
    warnings: tuple[str, ...] = ()
    create_tags: bool = False
    inline_images: tuple[Mapping[str, str], ...] = ()
    shared: bool = False
    keep_draft_edits: bool = False
    status: str = ""
    path: str = ""
    fields: Mapping[str, Any] | None = None
    edit: Mapping[str, Any] | None = None
    named: tuple[str, ...] = ()
    rest_base: str = ""
    pictures: tuple[Mapping[str, Any], ...] = ()
    site_links: tuple[str, ...] = ()
    undoes: str = ""
    public_media_only: bool = False
    create_categories: bool = False
    text_notes: tuple[str, ...] = ()
    removed_layout: tuple[str, ...] = ()

    @property
    def makes_public(self) -> bool:
        """Whether this is an edit that publishes or schedules a hidden post. An undo shows nothing new."""
        is_named = self.edit is not None and "status" in self.named and not self.undoes
        return is_named and self.status in ("publish", "future")

    @property
    def proposal_hash(self) -> str:
        """A hash over content, metadata, target and recipients. Notes change none of these."""
        return params_digest(replace(self, text_notes=()))

    @property
    def resource(self) -> str:
        """What the saga locks and what a token must cover."""
        return article_resource({"site": self.site, "article_id": self.article_id})

    def to_json(self) -> dict[str, Any]:
        """Return the parameters as JSON values, with their hash for operators and later steps."""
        values = {name: value for name, value in frozen_json(self).items() if value or name not in _OMITTED_IF_EMPTY}
        return {**values, "proposal_hash": self.proposal_hash}

    @classmethod
    def of(cls, params: Mapping[str, Any]) -> PublishParams:
        """The typed view of stored parameters."""
        values = frozen_fields(cls, params)
        frozen = {name: tuple(values[name]) for name in _TUPLES if name in values}
        return cls(**{**values, **frozen, "mode": PublishMode(values["mode"])})


_OMITTED_IF_EMPTY: Final = ("undoes", "create_categories", "text_notes", "removed_layout")
"""The rollback of a plan is planned again and compared, so parameters that were frozen without these stay the same."""
_TUPLES: Final = frozenset(
    {
        "removed",
        "removed_layout",
        "hidden",
        "categories",
        "tags",
        "sources",
        "notify",
        "recipients",
        "purge",
        "monitoring_tags",
        "require",
        "warnings",
        "text_notes",
        "inline_images",
        "named",
        "pictures",
        "site_links",
    }
)


def article_resource(params: Mapping[str, Any]) -> str:
    """Return an article's resource name, as used in tokens."""
    return f"site/{params['site']}/{params['article_id']}"


def generation_of(key: str) -> str:
    """The suffix in the key of a deliberate repetition or of one of its steps; empty for a first proposal."""
    generation = _GENERATION.search(key)
    return generation.group() if generation else ""


def artifact_ref(sha256: str) -> str:
    """Where the content store keeps the bytes with that hash."""
    return REF + sha256


async def content_of(artifacts: Artifacts, params: PublishParams) -> str:
    """The content to be stored, exactly as it was frozen. Raises Unprepared when those bytes are missing."""
    return await _stored_text(artifacts, params.content_sha256)


async def base_content(ports: Ports, params: PublishParams) -> str:
    """Return the content that an edit started from, or an empty string for a whole article."""
    return await _stored_text(ports.artifacts, params.base["content_sha256"]) if params.edit else ""


async def _stored_text(artifacts: Artifacts, sha256: str) -> str:
    content = await artifacts.get(artifact_ref(sha256))
    if hashlib.sha256(content).hexdigest() != sha256:
        raise Unprepared(FailureClass.PERMANENT, "artifact_altered")
    return content.decode()


async def article_of(ports: Ports, context: StepContext) -> Article:
    """Return the article as the site should store it, with its uploaded images."""
    params = PublishParams.of(context.params)
    image, html = featured_item(context), with_pictures(await content_of(ports.artifacts, params), context)
    attached = context.receipts.get(ATTACH_TAGS)
    pending = () if attached is not None and REPLACES_VERSION in attached.data else new_tags(context)
    missing = {name for each in _missing_categories(context) for name in each.listed_as}
    article = Article(
        title=escape_text(params.title) if params.exact else params.title,
        content=with_uploaded_images(html, _uploaded_images(context, params)),
        slug=params.slug,
        excerpt=escape_text(params.excerpt) if params.exact else params.excerpt,
        meta_description=params.meta_description,
        categories=tuple(name for name in params.categories if name not in missing),
        new_categories=new_categories(context),
        tags=tuple(tag for tag in params.tags if tag not in pending),
        pending_tags=pending,
        featured_media=image.resource_id if image is not None else "",
        exact=params.exact,
        default_categories=None if params.categories else _draft_categories(context),
        status=status_of(context),
        publish_now=params.shared
        and status_of(context) == "publish"
        and "scheduled_at" in _existing_post_data(context),
        fields=resolved_site_fields(context),
        ignore_time=params.shared,
        raw_description=_has_raw_description(context),
        term_ids=known_term_ids(context.receipts.get(DRAFT), context.revision),
        follows_upkeep=params.shared and _overwrites_post(context) and not params.undoes,
    )
    if params.edit is not None:
        kept = {name: params.edit[name] for name in ("title", "excerpt") if name not in params.named}
        save_revision = bool(_existing_post_data(context).get(SAVE_REVISION))
        article = replace(article, **kept | params.edit.get("raw", {}), only=params.named, save_revision=save_revision)
    if context.revision:
        article = await _with_editor_changes(ports, context, article)
    if params.edit is None:
        return article
    return replace(article, expected=guarded_stamps(params, (*(article.only or ()), *article.fields)))


def _overwrites_post(context: StepContext) -> bool:
    """Otherwise the pivot writes to the draft, whose changes need a new approval."""
    return context.params["mode"] != PublishMode.FIRST and _existing_post_data(context).get("status") != "gone"


def guarded_stamps(params: PublishParams, more: Iterable[str] = ()) -> dict[str, str]:
    """Return the stamps that the post must still have for an edit to apply. `more` names further written fields."""
    edit = params.edit or {}
    guarded = {
        *VISIBILITY,
        *params.named,
        *edit.get("writes", ()),
        *proposed_seo(params.fields),
        *proposed_added_fields(params.fields, edit["stamps"]),
        *edit.get("guards", ()),
        *more,
    }
    return {name: value for name, value in edit["stamps"].items() if name in guarded}


def status_of(context: StepContext) -> str:
    """Return the status that the post has after the pivot."""
    stays_scheduled = context.params.get("shared") and _existing_post_data(context).get("status") == "future"
    return context.params.get("status") or ("future" if stays_scheduled else "publish")


def resolved_site_fields(context: StepContext) -> dict[str, Any]:
    """Return the further fields that the gates resolved, and those that an edit writes as they are."""
    resolved = (json.loads(str(receipt.data.get(SITE_FIELDS, "{}"))) for receipt in context.receipts.values())
    frozen = (context.params.get("edit") or {}).get("writes", {})
    seo = proposed_seo(context.params.get("fields"))
    return {name: value for fields in (frozen, seo, *resolved) for name, value in fields.items()}


def proposed_seo(fields: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the `seo` values among a proposal's fields, by their names as fields of the post."""
    return seo_fields((fields or {}).get("seo", {}))


def _has_raw_description(context: StepContext) -> bool:
    """An editor's description comes from the SEO plugin's form, so it may have variables."""
    checked = context.receipts.get(CHECK_FIELDS)
    if checked is not None and RAW_DESCRIPTION in checked.data:
        return True
    return "meta_description" in context.revision.get("changed", ()) and SEARCH_STAMPS in context.receipts[DRAFT].data


def _existing_post_data(context: StepContext) -> Mapping[str, Any]:
    found = context.receipts.get(FIND_POST)
    return {} if found is None else found.data


async def _with_editor_changes(ports: Ports, context: StepContext, article: Article) -> Article:
    """Apply an editor's changes to the waiting draft."""
    values = dict(context.revision["values"])
    own = {name: values.pop(name) for name in ("title", "excerpt", "meta_description") if name in values}
    if ref := context.revision.get("content_ref"):
        own["content"] = await _stored_text(ports.artifacts, ref.removeprefix(REF))
    if "featured_media" in values:
        own["featured_media"] = str(values.pop("featured_media") or "")
    if "tags" in values:
        own["tags"] = (*values.pop("tags"), *(tag for tag in new_tags(context) if tag in article.tags))
    only = None if article.only is None else (*article.only, *own)
    publish_now = article.publish_now or SCHEDULE in context.revision["changed"]
    fields = {name: value for name, value in article.fields.items() if name != "tags" or "tags" not in own}
    return replace(article, **own, fields=fields | values, only=only, publish_now=publish_now)


def new_tags(context: StepContext) -> tuple[str, ...]:
    """Return the tags that the site did not have when the command started."""
    checked = context.receipts.get(TERMS)
    positions = "" if checked is None else str(checked.data["new_tags"])
    return tuple(context.params["tags"][int(position)] for position in positions.split(",") if position)


def new_categories(context: StepContext) -> tuple[NewCategory, ...]:
    """Return the categories that the pivot creates. An editor's choices in the draft replace the proposed ones."""
    changed = fields_changed_by_people(context.revision)
    if "categories" in changed:
        return ()
    if "primary_category" in changed:
        return tuple(replace(each, is_primary=False) for each in _missing_categories(context))
    return _missing_categories(context)


def _missing_categories(context: StepContext) -> tuple[NewCategory, ...]:
    checked = context.receipts.get(TERMS)
    if checked is None or NEW_CATEGORIES not in checked.data:
        return ()
    return tuple(
        NewCategory(**each | {"path": tuple(each["path"]), "listed_as": tuple(each["listed_as"])})
        for each in json.loads(str(checked.data[NEW_CATEGORIES]))
    )


def _uploaded_images(context: StepContext, params: PublishParams) -> dict[str, UploadedImage]:
    return {
        image["sha256"]: UploadedImage(receipt.reference, receipt.resource_id)
        for number, image in enumerate(params.inline_images, start=1)
        if (receipt := context.receipts.get(f"{INLINE_IMAGE}_{number}")) is not None
    }


def _draft_categories(context: StepContext) -> tuple[int, ...] | None:
    """Return the categories that the site gave the draft. Only administrators can read the default category itself."""
    draft = context.receipts.get(DRAFT)
    if draft is None or "categories" not in draft.data:
        return None
    return tuple(int(term) for term in str(draft.data["categories"]).split(",") if term)


def step_marker(context: StepContext, system: str, operation: str) -> str:
    """Return the marker of one of the saga's effects. Every step and gate gets the same value."""
    key = effect_key(context, context.params["article_id"], context.params["version"], generation_of(context.key))
    return marker(context.installation, key.of(system, operation))


def effect_key(context: StepContext, article_id: str, version: int, generation: str) -> BusinessKey:
    """The key of a publication of that version, whichever saga asks for it."""
    return BusinessKey(
        tenant=context.tenant,
        system="remit",
        operation="publish",
        site=context.site,
        object_id=article_id,
        version=version,
        generation=generation,
    )
