"""Steps that upload an image before the draft that uses it, and delete it if the saga is compensated.

Anyone who knows its URL can read the file before the article is approved. `picture_visibility` says when visitors can
list it. Each image has its own step and marker, and is reconciled separately.
If a gate found the image in the library, the step writes and deletes nothing.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.publishing.content.pictures import NOT_UPLOADED, Picture, picture_in_slot
from execution.articles.publishing.params import DRAFT, INLINE_IMAGE, article_resource, artifact_ref, step_marker
from execution.articles.publishing.site.deleted_posts import accept_missing_with_receipt
from execution.articles.publishing.site.target import site_of
from execution.articles.publishing.steps.kept_drafts import is_draft_public, kept_draft_result, was_kept
from execution.articles.publishing.steps.wordpress import SYSTEM, TRASH_DRAFT
from execution.core.command import StepContext
from execution.core.definition import Action, LookupContract, StepDefinition
from execution.core.draft_state import USED_BY
from execution.core.outcomes import CannotTell, Foreign, LookupResult, Present, Receipt, Unsent, require_value
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Image, MediaLibrary, Ports
from execution.text.images import INLINE_IMAGES_MAX

UPLOAD_S: Final = 150.0
"""The time limit for uploading and processing a file of the largest size."""

_BY_NAME: Final = LookupContract(
    strength="strong",
    covers="all media files, including the trash, by stored id or slug",
    authority="users/me must show that the account can see other users' files",
    cache_bypass="authenticated, context=edit",
)


def library_of(ports: Ports, context: StepContext) -> MediaLibrary:
    """Return the site's media library. Raises Unprepared if the site is not configured."""
    return require_value(ports.media.get(context.site), "site_not_configured")


class NoRequest:
    """The engine prepares a request before its lookup, which then finds that there is nothing to send."""

    request_digest = ""
    bounds = Bounds()

    async def connect(self) -> Unsent:
        return Unsent(code="not_needed")

    async def send(self, deadline_s: float) -> Unsent:
        return Unsent(code="not_needed")

    async def close(self) -> None:
        """There is no connection."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageUpload:
    """The upload of one image. `image` picks it from the parameters of saga versions 1 and 2, if they have it."""

    name: str
    compensation_name: str
    operation: str
    summary: str
    image: Callable[[Mapping[str, Any]], Image | None]
    is_private: bool = False

    def step(self) -> StepDefinition[Ports]:
        """Return the saga step with its compensation."""
        return StepDefinition(
            name=self.name,
            effect=EffectClass.COMPENSABLE,
            action=Action(
                system=SYSTEM,
                per_site=True,
                operation=self.operation,
                forward=self._prepare_upload,
                observe=self.find,
                adopts=False,
                repeat=ResendPolicy.NEVER,
                retry=RetryPolicy(attempts_max=5),
                deadline_s=UPLOAD_S,
                lookup=_BY_NAME,
                mend=self._prepare_completion,
            ),
            compensation=Action(
                system=SYSTEM,
                per_site=True,
                operation=f"delete_{self.operation}",
                expects=True,
                forward=self._prepare_deletion,
                observe=self._find_deleted,
                repeat=ResendPolicy.NEVER,
                retry=RetryPolicy(attempts_max=5, base_s=2.0),
                lookup=_BY_NAME,
            ),
            compensation_type=self.compensation_name,
            compensable_while="the file is unchanged and no post outside the trash uses it",
            resource=article_resource,
            when=self._is_planned,
            receipt_columns=("status", "slug", "media_type"),
            summary=self.summary,
            manual="look among the newest files in the site's media library; delete it when no post uses it",
        )

    async def find(self, ports: Ports, context: StepContext) -> LookupResult:
        """Look up the image. Any step or gate of the saga may call this."""
        if self._reuses_existing_image(context):
            return Present(receipt=NOT_UPLOADED, skipped=True)
        known = context.receipts.get(self.name)
        return await library_of(ports, context).observe_image(
            marker=step_marker(context, SYSTEM, self.operation),
            image=self._image_to_upload(context),
            known_id=known.resource_id if known else None,
        )

    def _picture_in_own_slot(self, params: Mapping[str, Any]) -> Picture | None:
        return picture_in_slot(params, self.name.removeprefix("UPLOAD_"))

    def _is_planned(self, params: Mapping[str, Any]) -> bool:
        picture = self._picture_in_own_slot(params)
        return picture.uploads if picture else self.image(params) is not None

    def _reuses_existing_image(self, context: StepContext) -> bool:
        picture = self._picture_in_own_slot(context.params)
        return (
            picture is not None
            and picture.upload_receipt(context) is None
            and picture.library_item(context) is not None
        )

    def _image_to_upload(self, context: StepContext) -> Image:
        picture = self._picture_in_own_slot(context.params)
        if picture is None:
            return require_value(self.image(context.params), "image_missing")
        sha256, media_type = picture.stored(context)
        sha256 = require_value(picture.sha256 or sha256 or None, "image_missing")
        return Image(sha256=sha256, media_type=picture.media_type or media_type, alt=picture.alt, name=picture.name)

    def _upload_receipt(self, context: StepContext) -> Receipt:
        return require_value(context.receipts.get(self.name), "image_missing")

    async def _prepare_upload(self, ports: Ports, context: StepContext) -> Prepared:
        if self._reuses_existing_image(context):
            return NoRequest()
        image = replace(self._image_to_upload(context), is_private=self.is_private)
        content = await ports.artifacts.get(artifact_ref(image.sha256))
        return library_of(ports, context).upload(marker=context.marker, image=image, content=content)

    async def _prepare_completion(self, ports: Ports, context: StepContext) -> Prepared:
        media_id = self._upload_receipt(context).resource_id
        return await library_of(ports, context).complete(media_id=media_id, image=self._image_to_upload(context))

    async def _prepare_deletion(self, ports: Ports, context: StepContext) -> Prepared:
        if self._reuses_existing_image(context):
            return NoRequest()
        image = self._upload_receipt(context)
        expected = context.expected_version or image.version
        return library_of(ports, context).delete(media_id=image.resource_id, expected_version=expected)

    async def _find_deleted(self, ports: Ports, context: StepContext) -> LookupResult:
        if self._reuses_existing_image(context):
            return Present(receipt=NOT_UPLOADED, skipped=True)
        if earlier := was_kept(context, self.compensation_name):
            return earlier
        image = self._upload_receipt(context)
        expected = context.expected_version or image.version
        seen = await library_of(ports, context).observe_deleted(media_id=image.resource_id, expected_version=expected)
        if isinstance(seen, Foreign) and not context.unproven and was_kept(context, TRASH_DRAFT):
            return kept_draft_result(image)
        own_draft_remains = DRAFT in context.receipts and TRASH_DRAFT not in context.receipts
        if isinstance(seen, Foreign) and seen.code == ErrorCode.IN_USE and own_draft_remains:
            # The draft has a review, and one more for each picture would ask the same question.
            if not context.unproven and await is_draft_public(site_of(ports, context), context.receipts[DRAFT]):
                return kept_draft_result(image)
            return CannotTell(code=ErrorCode.IN_USE)
        if (
            isinstance(seen, Foreign)
            and seen.receipt
            and not context.unproven
            and _is_used_elsewhere(seen.receipt, context)
        ):
            return kept_draft_result(seen.receipt)
        return accept_missing_with_receipt(seen, context, self.compensation_name)


def _is_used_elsewhere(image: Receipt, context: StepContext) -> bool:
    """A lagging read can still show the command's own draft outside the trash."""
    draft = context.receipts.get(DRAFT)
    return USED_BY in image.data and (draft is None or image.data[USED_BY] != draft.resource_id)


def _inline_upload(number: int) -> ImageUpload:
    def numbered_inline_image(params: Mapping[str, Any]) -> Image | None:
        images = params.get("inline_images", ())
        return Image(**images[number - 1]) if number <= len(images) else None

    return ImageUpload(
        name=f"{INLINE_IMAGE}_{number}",
        compensation_name=f"DELETE_INLINE_IMAGE_{number}",
        operation=f"inline_image_{number}",
        summary="upload an image from the content to the media library, where its URL is public",
        image=numbered_inline_image,
    )


_INLINE_UPLOADS: Final = tuple(_inline_upload(number) for number in range(1, INLINE_IMAGES_MAX + 1))
INLINE_IMAGE_STEPS: Final = tuple(upload.step() for upload in _INLINE_UPLOADS)
PRIVATE_INLINE_IMAGE_STEPS: Final = tuple(replace(upload, is_private=True).step() for upload in _INLINE_UPLOADS)
