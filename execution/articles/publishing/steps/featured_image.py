"""The upload step for an article's featured image. Its alt text is the article's title."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from execution.articles.publishing.params import IMAGE
from execution.articles.publishing.steps.image_uploads import UPLOAD_S, ImageUpload, library_of
from execution.articles.publishing.steps.wordpress import SYSTEM
from execution.ports import Image

__all__ = ["DELETE_IMAGE", "OPERATION", "SYSTEM", "UPLOAD_FEATURED_IMAGE", "UPLOAD_S", "library_of", "look_at_image"]

DELETE_IMAGE: Final = "DELETE_UPLOADED_IMAGE"
OPERATION: Final = "image"


def _featured_image(params: Mapping[str, Any]) -> Image | None:
    if not params["featured_image"]:
        return None
    return Image(sha256=params["image_sha256"], media_type=params["image_type"], alt=params["title"])


_UPLOAD: Final = ImageUpload(
    name=IMAGE,
    compensation_name=DELETE_IMAGE,
    operation=OPERATION,
    summary="upload the featured image to the media library, where its URL is public",
    image=_featured_image,
)
UPLOAD_FEATURED_IMAGE: Final = _UPLOAD.step()
UPLOAD_PRIVATE_FEATURED_IMAGE: Final = replace(_UPLOAD, is_private=True).step()
look_at_image: Final = _UPLOAD.find
