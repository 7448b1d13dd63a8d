"""Upload the featured image before the draft that uses it, and delete it if the saga is compensated.

Anyone who knows the URL can read a media library file before the article is approved. Each version uploads its own
file, so deleting it affects no other post.
"""

from __future__ import annotations

from typing import Final

from execution.core.command import Context
from execution.core.definition import Action, LookupContract, Step
from execution.core.outcomes import CannotTell, Foreign, Receipt, Sighting, needed
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, Repeat
from execution.ports import Image, MediaLibrary, Ports
from execution.sagas.publishing.deleted_posts import once_told
from execution.sagas.publishing.params import IMAGE, PublishParams, artifact_ref, resource, step_marker
from execution.sagas.publishing.wordpress import DRAFT, TRASH_DRAFT

SYSTEM: Final = "wordpress"
DELETE_IMAGE: Final = "DELETE_UPLOADED_IMAGE"
OPERATION: Final = "image"
UPLOAD_S: Final = 150.0
"""The longest that a file of the largest size may take, its processing included."""

_BY_NAME: Final = LookupContract(
    strength="strong",
    covers="all media files, including the trash, by stored id or slug",
    authority="users/me must show that the account can see other users' files",
    cache_bypass="authenticated, context=edit",
)


def library_of(ports: Ports, context: Context) -> MediaLibrary:
    """The site's media library. Raises Unprepared when this process has none for it."""
    return needed(ports.media.get(context.site), "site_not_configured")


async def look_at_image(ports: Ports, context: Context) -> Sighting:
    """Our image, from whichever step or gate of the saga it is asked."""
    known = context.receipts.get(IMAGE)
    params = PublishParams.of(context.params)
    marker = step_marker(context, SYSTEM, OPERATION)
    return await library_of(ports, context).observe_image(
        marker=marker, image=_image(params), known_id=known.resource_id if known else None
    )


def _image(params: PublishParams) -> Image:
    return Image(sha256=params.image_sha256, media_type=params.image_type, alt=params.title)


async def _upload(ports: Ports, context: Context) -> Prepared:
    params = PublishParams.of(context.params)
    content = await ports.artifacts.get(artifact_ref(params.image_sha256))
    return library_of(ports, context).upload(marker=context.marker, image=_image(params), content=content)


async def _complete(ports: Ports, context: Context) -> Prepared:
    image = _image(PublishParams.of(context.params))
    return await library_of(ports, context).complete(media_id=_uploaded(context).resource_id, image=image)


def _uploaded(context: Context) -> Receipt:
    return needed(context.receipts.get(IMAGE), "image_missing")


async def _delete(ports: Ports, context: Context) -> Prepared:
    image = _uploaded(context)
    expected = context.expected_version or image.version
    return library_of(ports, context).delete(media_id=image.resource_id, expected_version=expected)


async def _find_deleted(ports: Ports, context: Context) -> Sighting:
    image = _uploaded(context)
    expected = context.expected_version or image.version
    seen = await library_of(ports, context).observe_deleted(media_id=image.resource_id, expected_version=expected)
    if isinstance(seen, Foreign) and seen.code == "in_use" and _is_to_go_too(context):
        return CannotTell(code="in_use")
    return once_told(seen, context, DELETE_IMAGE)


def _is_to_go_too(context: Context) -> bool:
    """The draft that shows it is of the same saga and not undone yet: nobody else's use."""
    return DRAFT in context.receipts and TRASH_DRAFT not in context.receipts


UPLOAD_FEATURED_IMAGE: Final[Step[Ports]] = Step(
    name=IMAGE,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        per_site=True,
        operation=OPERATION,
        forward=_upload,
        observe=look_at_image,
        adopts=False,
        repeat=Repeat.NEVER,
        retry=RetryPolicy(attempts_max=5),
        deadline_s=UPLOAD_S,
        lookup=_BY_NAME,
        mend=_complete,
    ),
    compensation=Action(
        system=SYSTEM,
        per_site=True,
        operation="delete_image",
        expects=True,
        forward=_delete,
        observe=_find_deleted,
        repeat=Repeat.NEVER,
        retry=RetryPolicy(attempts_max=5, base_s=2.0),
        lookup=_BY_NAME,
    ),
    compensation_type=DELETE_IMAGE,
    compensable_while="the file is unchanged and no post outside the trash uses it",
    resource=resource,
    when=lambda params: bool(params["featured_image"]),
    receipt_columns=("status", "slug", "media_type"),
    summary="upload the featured image to the media library, where its URL is public",
    manual="look for remit-… in the site's media library; delete it when no post uses it",
)
