"""Keeps an article's pictures out of what visitors can list, until a public post shows them. It needs no plugin.

An upload starts private. A new article's pictures are then attached to its draft, so WordPress reveals them with the
post, whoever publishes it. Those of an edit stay private, because deleting its draft would reveal them.

The pivot moves whatever would not follow its post. It does so just before it writes the post, so that the caches and
plugins that react to the write find the cover, and so that a published post proves the moves. Afterwards it detaches
the pictures, because another post that reuses one would lose its cover when this post is unpublished.
"""

from dataclasses import replace
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.site_extras import HidesUploads, Move
from execution.articles.ports.wordpress import Article, WordPress
from execution.articles.publishing.content.pictures import pictures_of
from execution.articles.publishing.edits.parts import is_part_edit
from execution.articles.publishing.edits.steps import CREATE_EDITABLE_DRAFT_OF_POST, PUBLISH_POST_OR_PART
from execution.articles.publishing.params import article_of
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.articles.publishing.site.target import NEW_POST, resolved_params, site_of
from execution.articles.publishing.steps.draft_uploads import media_ids_in
from execution.articles.publishing.steps.wordpress import target_post
from execution.core.command import StepContext
from execution.core.definition import Forward, StepDefinition
from execution.core.outcomes import CannotTell
from execution.core.request import Prepared
from execution.ports import Ports
from execution.ports.media import LibraryImage


async def _with_attachments(prepare_draft: Forward[Ports], ports: Ports, context: StepContext) -> Prepared:
    request = await prepare_draft(ports, context)
    site, uploaded = site_of(ports, context), _uploaded_ids(context)
    if not uploaded or resolved_params(context).mode not in NEW_POST or not isinstance(site, HidesUploads):
        return request
    return site.then_attach(request, uploaded)


async def _with_moves(prepare_write: Forward[Ports], ports: Ports, context: StepContext) -> Prepared:
    request = await prepare_write(ports, context)
    site, params = site_of(ports, context), resolved_params(context)
    may_show_more = params.pictures or context.revision or params.undoes or "status" in params.named
    if not may_show_more or not isinstance(site, HidesUploads):
        return request
    if is_part_edit(context.params):  # a file cannot be attached to a footer or a menu
        uploads = await _own_uploads(site, _library_ids(context))
        moves = [Move(media_id=each.media_id) for each in uploads if each.is_private or each.post_id]
        return site.after_moves(request, moves) if moves else request

    article, post_id = await article_of(ports, context), target_post(context, params).post_id
    named = [await _cover_id(site, post_id, article), *media_ids_in(article.content)]
    moves, attached = [], []
    for upload in await _own_uploads(site, [*_library_ids(context), *named]):
        if not context.revision or upload.media_id in named or _is_linked(upload, article.content):
            move = await _move_of_shown(site, upload, post_id, article.status, is_new=params.mode in NEW_POST)
        elif upload.post_id == post_id and upload.media_id in _uploaded_ids(context):
            move = Move(media_id=upload.media_id, is_private=True)  # an editor has taken it out of the draft
        else:
            continue
        if move is not None:
            moves.append(move)
        if (move or upload).post_id == post_id:
            attached.append(upload.media_id)
    if attached and article.status == "publish":
        request = site.then_detach(request, attached)
    return site.after_moves(request, moves) if moves else request


async def _move_of_shown(
    site: WordPress, upload: LibraryImage, post_id: str, status: str, *, is_new: bool
) -> Move | None:
    """Return the move after which visitors get the picture whenever they get the post, which will have this status."""
    attach = Move(media_id=upload.media_id, post_id=post_id)
    release = Move(media_id=upload.media_id)
    if upload.is_private:
        # If the write then fails, a file that is attached to a live post would count as used, and stay.
        return attach if is_new or status != "publish" else release
    if upload.post_id in ("", post_id):
        return None
    # Two posts show it, and it can follow only one.
    if status == "publish":
        return release
    if site.structure is not None and require_read_result(await site.structure.is_public(upload.post_id)):
        return release
    return attach if status == "future" else None


async def _own_uploads(site: HidesUploads, media_ids: list[str]) -> tuple[LibraryImage, ...]:
    wanted = list(dict.fromkeys(filter(None, media_ids)))
    return require_read_result(await site.own_uploads(wanted)) if wanted else ()


async def _cover_id(site: WordPress, post_id: str, article: Article) -> str:
    if "featured_media" in article.fields:
        return str(article.fields["featured_media"] or "")
    if article.writes("featured_media"):
        return article.featured_media
    post = await site.field_values(post_id=post_id)
    if isinstance(post, CannotTell) and post.code == ErrorCode.GONE:
        return ""  # the lookup that follows reports it
    return str(require_read_result(post)["featured_media"] or "")


def _is_linked(upload: LibraryImage, content: str) -> bool:
    """The URL of every size starts like that of the file, apart from the suffix of a scaled original."""
    return upload.url.rpartition(".")[0].removesuffix("-scaled") in content


def _uploaded_ids(context: StepContext) -> list[str]:
    receipts = (picture.upload_receipt(context) for picture in pictures_of(context.params))
    return [receipt.resource_id for receipt in receipts if receipt is not None]


def _library_ids(context: StepContext) -> list[str]:
    items = (picture.library_item(context) for picture in pictures_of(context.params))
    return [item.resource_id for item in items if item is not None]


def _attaching_uploads(draft: StepDefinition[Ports]) -> StepDefinition[Ports]:
    return replace(draft, action=replace(draft.action, forward=partial(_with_attachments, draft.action.forward)))


def _revealing_pictures(pivot: StepDefinition[Ports]) -> StepDefinition[Ports]:
    action = pivot.action
    assert action.mend, "the pivot has a repair"
    revealing = replace(action, forward=partial(_with_moves, action.forward), mend=partial(_with_moves, action.mend))
    return replace(pivot, action=revealing)


CREATE_DRAFT_WITH_PICTURES: Final = _attaching_uploads(CREATE_EDITABLE_DRAFT_OF_POST)
PUBLISH_WITH_PICTURES: Final = _revealing_pictures(PUBLISH_POST_OR_PART)
