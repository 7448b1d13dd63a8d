"""What the steps that an operator adds need to know of an article: the occasion, and the values that they can send."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from html import unescape
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.site_parts import part_kind
from execution.articles.publishing.content.pictures import pictures_of
from execution.articles.publishing.params import PublishParams, article_of, artifact_ref, status_of
from execution.articles.publishing.planning.edit_summary import read_of
from execution.articles.publishing.planning.edit_text import edited_text
from execution.articles.publishing.site.downloads import download_with_retries
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.articles.publishing.steps.draft_revision import approved_params
from execution.articles.publishing.steps.edited_values import (
    description_of,
    edited_since_run,
    edited_since_write,
    edited_values,
)
from execution.articles.publishing.steps.image_uploads import library_of
from execution.articles.purge_urls import live_url
from execution.catalog import ArticleFacts
from execution.core.command import StepContext
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.added_steps import Occasion
from execution.ports import Ports
from execution.ports.artifacts import WritableArtifacts
from execution.ports.media import DownloadFailed, LibraryImage
from execution.proposal import Proposal
from execution.store.connection import Connection
from execution.text.images import image_in_data_url, image_type

_PUBLIC: Final = "publish"
_PROTECTED: Final = "the post is protected by a password"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Change:
    """A post before and after a write. `media_id` is its featured image afterwards, and `picture` a stored copy."""

    status_before: str
    status: str
    is_protected: bool
    url_before: str
    url: str
    title: str
    description: str = ""
    html: str = ""
    media_id: str = ""
    picture: Mapping[str, Any] | None = None


class ArticleSteps:
    """`execution.catalog.AddedStepSupport` for publications, edits, withdrawals and step runs."""

    def possible_occasions(self, params: Mapping[str, Any]) -> set[str]:
        if _is_withdrawal(params):
            return {Occasion.WITHDRAWAL}
        if part_kind(params["post_id"] or ""):
            return set()
        is_edit = bool(params["edit"])
        changes_status = "status" in params["named"]
        if params["status"] not in ("", _PUBLIC):
            return {Occasion.WITHDRAWAL} if is_edit and changes_status else set()
        if is_edit and not changes_status:
            return {Occasion.EDIT}
        return {Occasion.PUBLICATION, Occasion.EDIT}

    async def read_article(
        self, ports: Ports, context: StepContext, source: Mapping[str, Any] | Proposal, wanted: Collection[str]
    ) -> ArticleFacts | CannotTell:
        change: _Change | CannotTell
        if _is_withdrawal(context.params):
            change = await _change_by_withdrawal(ports, context)
        elif isinstance(source, Proposal):
            change = _change_by_call(context, source)
        elif _is_run(context.params):
            change = await _change_by_run(ports, source)
        else:
            change = await _change_by_publication(ports, context, source)
        if isinstance(change, CannotTell):
            return change

        occasion, obstacle = _occasion_of(change)
        previous_urls = [change.url_before] if change.status_before == _PUBLIC else []
        values = {
            "site": context.site,
            "id": context.params["article_id"],
            "version": context.params["version"],
            "url": change.url,
            "urls": list(dict.fromkeys((change.url, *previous_urls))),
            "title": change.title,
            "description": change.description,
            "html": "",
            "picture": None,
            "picture_url": None,
        }
        if obstacle or occasion == Occasion.WITHDRAWAL:
            # An undo that hides a post restores a text that is not for readers.
            hidden = {"title": _public_title(context, change), "description": ""}
            return ArticleFacts(occasion=occasion, obstacle=obstacle, values=values | hidden)
        if "html" in wanted and change.html:
            values["html"] = await _store(ports, context, change.html.encode(), "text/html")
        if {"picture", "picture_url"}.intersection(wanted):
            picture = await _featured_image(ports, context, change)
            if isinstance(picture, CannotTell):
                return picture
            values |= picture
        return ArticleFacts(occasion=occasion, values=values)

    async def read_picture(self, ports: Ports, context: StepContext, url: str) -> bytes | DownloadFailed:
        if url.startswith("data:"):
            return image_in_data_url(url) or DownloadFailed(reason="it is not a PNG, JPEG, GIF or WebP file")
        if sha256 := _stored_picture_at(context, url):
            return await ports.artifacts.get(artifact_ref(sha256))
        return await download_with_retries(library_of(ports, context), url)

    def final_values(self, signed: Mapping[str, Any], pivot: Receipt) -> Mapping[str, Any] | None:
        if signed["occasion"] == Occasion.WITHDRAWAL:
            return signed
        if pivot.data.get("status", _PUBLIC) != _PUBLIC or pivot.data.get("protected"):
            return None
        # A URL with a date or an ID is final only once the post is public.
        url = live_url(pivot.reference, signed["url"])
        previous_urls = signed["urls"][1:]
        if url != signed["url"] and signed["occasion"] == Occasion.EDIT:
            previous_urls = signed["urls"][-1:]
        return {**signed, "url": url, "urls": list(dict.fromkeys((url, *previous_urls)))}

    def edited_values(
        self, conn: Connection, sent: Mapping[str, Any], approved: StepContext, later: StepContext
    ) -> dict[str, Any]:
        return edited_values(conn, sent, approved, later)

    async def read_public_post(self, ports: Ports, newest: StepContext) -> Mapping[str, Any] | CannotTell | None:
        written = newest.receipts.get(PUBLISH)
        post_id = written.resource_id if written else newest.params["post_id"]
        post = await site_of(ports, newest).field_values(post_id=post_id)
        if isinstance(post, CannotTell):
            return None if post.code == ErrorCode.GONE else post
        if written and post["version"] == newest.params.get("base_version") != written.version:
            return CannotTell(code="stale_read")  # a lagging replica still has the post from before that write
        return post if post["status"] == _PUBLIC and not post["protected"] else None

    def values_edited_on_site(
        self,
        conn: Connection,
        sent: Mapping[str, Any],
        approved: StepContext | Mapping[str, Any],
        post: Mapping[str, Any],
    ) -> dict[str, Any]:
        if isinstance(approved, StepContext):
            return edited_since_write(conn, sent, approved, post)
        return edited_since_run(sent, approved, post)


def _is_run(params: Mapping[str, Any]) -> bool:
    return "earlier_copies" in params


def _is_withdrawal(params: Mapping[str, Any]) -> bool:
    return "publication" in params


def _stored_picture_at(context: StepContext, url: str) -> str:
    """Return the hash of the file that the article's own page shows for this URL, or an empty string."""
    if not url or _is_withdrawal(context.params) or _is_run(context.params):
        return ""
    for picture in pictures_of(context.params):
        item = picture.library_item(context)
        urls = (item.reference, item.data.get("large_url")) if item else (picture.url,)
        if url in urls:
            return picture.stored(context)[0]
    return ""


def _public_title(context: StepContext, change: _Change) -> str:
    return str((context.params.get("base") or {}).get("title") or change.title)


def _occasion_of(change: _Change) -> tuple[Occasion, str]:
    """Return the occasion, and why nothing is sent for it."""
    was_public = change.status_before == _PUBLIC
    is_public = change.status == _PUBLIC
    obstacle = _PROTECTED if change.is_protected else ""
    if is_public:
        return Occasion.EDIT if was_public else Occasion.PUBLICATION, obstacle
    if was_public:
        return Occasion.WITHDRAWAL, obstacle
    if change.status == "future":
        return Occasion.PUBLICATION, "WordPress publishes the post later by itself"
    return Occasion.WITHDRAWAL, "the post is not public"


async def _change_by_withdrawal(ports: Ports, context: StepContext) -> _Change | CannotTell:
    params = context.params
    post = await site_of(ports, context).field_values(post_id=params["post_id"])
    if isinstance(post, CannotTell):
        if post.code != ErrorCode.GONE:
            return post
        post = {"status": _PUBLIC, "protected": False}  # its URL has gone too, which the steps should still report
    return _Change(
        status_before=post["status"],
        status="draft",
        is_protected=bool(post["protected"]),
        url_before=params["url"],
        url=params["url"],
        title=params["title"],
    )


async def _change_by_publication(
    ports: Ports, context: StepContext, subject: Mapping[str, Any]
) -> _Change | CannotTell:
    """The values include an editor's changes to the draft, and the pictures as they were uploaded."""
    params = approved_params(context)
    target = subject["target"]
    post = await site_of(ports, context).field_values(post_id=target["post_id"])
    if isinstance(post, CannotTell):
        return post
    article = await article_of(ports, context)
    meta_description = article.meta_description
    media_id = article.featured_media
    if params.edit is not None and article.only is not None:
        base = read_of(await ports.artifacts.get(artifact_ref(params.edit["read_sha256"])))
        if "meta_description" not in article.only:
            meta_description = base.meta_description
        if "featured_media" not in article.only:
            media_id = str(article.fields.get("featured_media", base.featured_media) or "")
    is_new = target["post_id"] == subject["baseline"]["post_id"]
    url_before = live_url(post.get("url", ""), params.url)
    return _Change(
        status_before="draft" if is_new else post["status"],
        status=status_of(context),
        is_protected=bool(post["protected"]),
        url_before=url_before,
        url=target["url"] if status_of(context) == _PUBLIC else url_before,
        title=params.title,
        description=description_of(meta_description, unescape(article.excerpt)),
        html=article.content,
        media_id=media_id,
        picture=next((each for each in subject.get("pictures", ()) if each["use"] == "featured"), None),
    )


async def _change_by_run(ports: Ports, subject: Mapping[str, Any]) -> _Change:
    """A step run sends the post on its page as if that had just been published."""
    return _Change(
        status_before="draft",
        status=_PUBLIC,
        is_protected=False,
        url_before="",
        url=subject["target"]["url"],
        title=subject["title"],
        description=subject["description"],
        html=(await ports.artifacts.get(subject["content_ref"])).decode(),
        media_id=subject["featured_media"],
    )


def _change_by_call(context: StepContext, proposal: Proposal) -> _Change:
    """A call of a plan has no draft yet and adds no picture, so its read and its proposal say everything."""
    params = PublishParams.of(context.params)
    base = LivePost.from_json(proposal.base or {})
    html = (proposal.content or b"").decode() if params.undoes else edited_text(base, proposal).content.html
    media_id = (params.edit or {}).get("writes", {}).get("featured_media", base.featured_media)
    meta_description = params.meta_description if "meta_description" in params.named else base.meta_description
    excerpt = params.excerpt if "excerpt" in params.named else unescape(base.excerpt)
    url = url_before = live_url(base.url, params.url)
    if params.status == _PUBLIC and {"slug", "status"}.intersection(params.named):
        url = params.url or url_before
    return _Change(
        status_before=base.status,
        status=params.status,
        is_protected=base.protected,
        url_before=url_before,
        url=url,
        title=params.title,
        description=description_of(meta_description, excerpt),
        html=html,
        media_id="" if "featured_media" in params.named else str(media_id or ""),
    )


async def _featured_image(ports: Ports, context: StepContext, change: _Change) -> dict[str, Any] | CannotTell:
    """Return `picture` and `picture_url`. An image that the post already has is copied from the library."""
    if not change.media_id:
        return {}
    if change.picture and change.picture["sha256"]:
        return {"picture": artifact_ref(change.picture["sha256"]), "picture_url": change.picture["url"]}
    library = library_of(ports, context)
    item = await library.image(change.media_id)
    if not isinstance(item, LibraryImage):
        return item or {}
    content = await download_with_retries(library, item.large_url or item.url)
    if not isinstance(content, bytes):
        return {"picture_url": item.url}
    return {"picture": await _store(ports, context, content, image_type(content) or ""), "picture_url": item.url}


async def _store(ports: Ports, context: StepContext, content: bytes, media_type: str) -> str:
    assert isinstance(ports.artifacts, WritableArtifacts)
    return artifact_ref(await ports.artifacts.put(content, media_type=media_type, now_ms=context.accepted_at_ms))
