"""Find the images that refer to stored artifacts, and point them at their uploaded copies.

The frozen content keeps the `artifact://` references. Substitution is deterministic, so a retry sends the same bytes.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from execution.articles.text.escaping import escape_attribute
from execution.articles.text.lint import ARTIFACT
from execution.text.html_tokens import HtmlTag, tokenize_html, tokenize_with_source

_IMAGE_BLOCK: Final = re.compile(
    rf'<!-- wp:image -->(?P<start>\n<figure class="wp-block-image"><img src="{ARTIFACT.pattern}" alt="[^"<>]*+")>'
)
_BY_HASH: Final = re.compile(r"artifact://(?:sha256|uploads)/(?P<sha256>[0-9a-f]{64})")


@dataclass(frozen=True, slots=True, kw_only=True)
class InlineImage:
    """A stored image that the content shows. `alt` is the text of its first use."""

    ref: str
    sha256: str
    alt: str


@dataclass(frozen=True, slots=True)
class UploadedImage:
    """An image in the site's media library."""

    url: str
    media_id: str = ""


def inline_images(html: str) -> tuple[InlineImage, ...]:
    """Return each stored image once, in order of appearance."""
    if "<img" not in html.lower():
        return ()
    images: dict[str, InlineImage] = {}
    for piece in tokenize_html(html):
        if isinstance(piece, HtmlTag) and piece.name == "img":
            attributes = dict(reversed(piece.attributes))
            if found := ARTIFACT.fullmatch(attributes.get("src", "")):
                image = InlineImage(ref=found[0], sha256=found["sha256"], alt=attributes.get("alt", ""))
                images.setdefault(image.ref, image)
    return tuple(images.values())


def with_uploaded_images(html: str, uploads: Mapping[str, UploadedImage]) -> str:
    """Replace references in tags and block settings with the uploads, which are keyed by SHA-256. Text is unchanged."""

    def with_id(found: re.Match[str]) -> str:
        """WordPress serves scaled copies only of an image that carries its media id."""
        upload = uploads.get(found["sha256"])
        if upload is None or not upload.media_id.isdecimal():
            return found[0]
        return f'<!-- wp:image {{"id":{upload.media_id}}} -->{found["start"]} class="wp-image-{upload.media_id}">'

    def uploaded_image_url(found: re.Match[str]) -> str:
        upload = uploads.get(found["sha256"])
        return escape_attribute(upload.url).replace("'", "%27").replace(" ", "%20") if upload else found[0]

    if not uploads:
        return html
    parts = tokenize_with_source(_IMAGE_BLOCK.sub(with_id, html))
    return "".join(
        source if isinstance(piece, str) else _BY_HASH.sub(uploaded_image_url, source) for piece, source in parts
    )
