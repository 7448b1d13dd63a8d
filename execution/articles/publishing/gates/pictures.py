"""The gates that find each picture before anything is written.

A gate records the media library item, if there is one, and stores a copy of the file. The approver sees that copy, and
an upload sends it, so a URL whose content changes later has no effect.

A file is reused only if the post being replaced already shows it. Any other upload may belong to a proposal that is
still waiting, whose rejection would delete it.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.publishing.content.pictures import (
    FEATURED,
    IN_LIBRARY,
    INLINE,
    Picture,
    library_label,
    picture_in_slot,
    pictures_for_approval,
)
from execution.articles.publishing.params import DRAFT, PublishMode
from execution.articles.publishing.site.target import resolved_params, site_of
from execution.articles.publishing.steps.image_uploads import library_of
from execution.articles.text.notices import quote_excerpt
from execution.core.command import StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.outcomes import CannotTell, Receipt, require_value
from execution.ports import Ports
from execution.ports.artifacts import WritableArtifacts
from execution.ports.media import DownloadFailed, LibraryImage
from execution.text.images import INLINE_IMAGES_MAX, image_type
from execution.text.phrases import with_remedy
from execution.text.picture_advice import UPLOAD_PATH

UNAVAILABLE: Final = "image_unavailable"
DOWNLOADS_MAX: Final = 4
_Result = Receipt | tuple[CheckFinding, ...] | CannotTell


async def _find_picture(slot: str, ports: Ports, context: StepContext) -> _Result:
    picture, library = require_value(picture_in_slot(context.params, slot), "image_missing"), library_of(ports, context)
    if picture.sha256:
        return await _reuse_earlier_upload(ports, context, picture, picture.sha256) or ()
    item = await (library.image_at(picture.url) if picture.url else library.image(picture.media_id))
    if isinstance(item, CannotTell):
        return item
    hidden = item is not None and await _is_hidden_from_agent(ports, context, item)
    if isinstance(hidden, CannotTell):
        return hidden
    if item is not None and not hidden:
        return await _check_library_item(ports, context, picture, item)
    if picture.media_id:
        return _unavailable_findings(picture, "the media library has no image with that ID")
    return await _download_picture(ports, context, picture)


async def _is_hidden_from_agent(ports: Ports, context: StepContext, item: LibraryImage) -> bool | CannotTell:
    """A file is as private as the post that it is attached to. The agent has read the post that it edits."""
    structure, own = site_of(ports, context).structure, context.params["post_id"]
    if not context.params.get("public_media_only"):
        return False
    if item.is_private:
        return True
    if structure is None or item.post_id in ("", own):
        return False
    public = await structure.is_public(item.post_id)
    return public if isinstance(public, CannotTell) else not public


async def _download_picture(ports: Ports, context: StepContext, picture: Picture) -> _Result:
    content = await library_of(ports, context).download(picture.url)
    if isinstance(content, DownloadFailed):
        if not picture.uploads and not content.missing:
            return ()  # a file on the site that readers may be able to load, such as an SVG
        retry = content.transient and context.attempt_number < DOWNLOADS_MAX
        # A transport error's own code would count as an outage of the WordPress site.
        return CannotTell(code="image_download_failed") if retry else _unavailable_findings(picture, content.reason)
    copy = await _store_image(ports, context, content)
    reused = await _reuse_earlier_upload(ports, context, picture, copy["sha256"]) if picture.uploads else None
    return reused or Receipt(resource_id=copy["sha256"], data={"status": "downloaded", **copy})


async def _reuse_earlier_upload(
    ports: Ports, context: StepContext, picture: Picture, sha256: str
) -> Receipt | CannotTell | None:
    post_id = resolved_params(context).post_id
    if post_id is None:
        return None
    post = await site_of(ports, context).article(post_id=post_id)
    if isinstance(post, CannotTell):
        return None if post.code == ErrorCode.GONE else post
    item = await library_of(ports, context).copy_in_post(sha256, post.featured_media, post.content)
    if not isinstance(item, LibraryImage):
        return item
    if picture.alt_required and item.alt != picture.alt:
        return None
    found = await _check_library_item(ports, context, picture, item)
    return found if isinstance(found, Receipt) else None


async def _check_library_item(ports: Ports, context: StepContext, picture: Picture, item: LibraryImage) -> _Result:
    """An item whose file Remit cannot download is still usable. The approver then gets a link instead."""
    content = await library_of(ports, context).download(item.large_url or item.url)
    if isinstance(content, DownloadFailed) and content.missing:
        return _unavailable_findings(picture, "it is listed in the media library, but its file is missing")
    data = {"status": IN_LIBRARY, "alt": item.alt, "large_url": item.large_url}
    if isinstance(content, bytes):
        data |= await _store_image(ports, context, content)
    if picture.alt_required and item.alt != picture.alt:
        data["warning"] = "featured_image_alt is not applied, because a media library item keeps its own alt text."
    return Receipt(resource_id=item.media_id, reference=item.url, data=data)


async def pictures_to_approve(ports: Ports, context: StepContext) -> dict[str, Any] | CannotTell:
    """Return the subject's `pictures`. A featured image that an editor gave the draft replaces the proposed one."""
    proposed, media_id = pictures_for_approval(context), context.revision.get("values", {}).get("featured_media")
    item = await library_of(ports, context).image(str(media_id)) if media_id else None
    if not isinstance(item, LibraryImage):
        return item or proposed
    copy = await copy_of(ports, context, item.large_url or item.url)
    featured = {
        "use": "featured",
        "source": library_label(media_id),
        "url": item.url,
        "alt": item.alt or None,
        "sha256": copy if isinstance(copy, str) else None,
    }
    return {"pictures": [featured, *(one for one in proposed.get("pictures", ()) if one["use"] != "featured")]}


async def copy_of(ports: Ports, context: StepContext, url: str) -> str | DownloadFailed:
    """Download a picture and store it. Return its hash."""
    content = await library_of(ports, context).download(url)
    if isinstance(content, DownloadFailed):
        return content
    return (await _store_image(ports, context, content))["sha256"]


async def _store_image(ports: Ports, context: StepContext, content: bytes) -> dict[str, str]:
    assert isinstance(ports.artifacts, WritableArtifacts)
    media_type = image_type(content) or ""
    sha256 = await ports.artifacts.put(content, media_type=media_type, now_ms=context.accepted_at_ms)
    return {"sha256": sha256, "media_type": media_type}


def _unavailable_findings(picture: Picture, reason: str) -> tuple[CheckFinding, ...]:
    detail = with_remedy(
        f"The image {quote_excerpt(picture.source)} cannot be used: {reason}.",
        "A person can upload the file for the agent on the console's Pictures page.",
        f"Or choose one from the media library, or POST the file to {UPLOAD_PATH} with your token.",
    )
    return (
        CheckFinding(
            code=UNAVAILABLE, where="featured_image" if picture.slot == FEATURED else "content", detail=detail
        ),
    )


def _slot_needs_picture_check(slot: str, params: Mapping[str, Any]) -> bool:
    picture = picture_in_slot(params, slot)
    return picture is not None and (not picture.sha256 or params["mode"] != PublishMode.FIRST)


PICTURE_GATES: Final[tuple[CheckGate[Ports], ...]] = tuple(
    CheckGate(
        name=f"FIND_{slot}",
        check=partial(_find_picture, slot),
        reads=DRAFT,
        when=partial(_slot_needs_picture_check, slot),
        ends=frozenset({UNAVAILABLE}),
        mandatory=True,
        summary="find an image in the media library, or download it from an allowed host",
    )
    for slot in (FEATURED, *(f"{INLINE}_{number}" for number in range(1, INLINE_IMAGES_MAX + 1)))
)
