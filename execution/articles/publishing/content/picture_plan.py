"""Plan the pictures of a proposal. Pure: whether a library item or a URL exists is left to the gates."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any, Final
from urllib.parse import urljoin

from execution.articles.publishing.content.picture_markup import image_sources
from execution.articles.publishing.content.pictures import FEATURED, INLINE, Picture
from execution.articles.text.image_hosts import has_origin, is_allowed
from execution.articles.text.lint import LIBRARY_IMAGE
from execution.articles.text.slugs import slugify
from execution.ports.reads import UNPUBLISHED_SCOPE
from execution.proposal import IntakeRefused, Proposal, StoredArtifact
from execution.text.images import IMAGE_BYTES_MAX, INLINE_IMAGES_MAX, image_type
from execution.text.picture_advice import HOW_TO_UPLOAD
from execution.text.picture_sources import STORED_IMAGE

ALT_CHARS_MAX: Final = 200
"""For the media library, whose copy of the alt text is sent in a URL. The content keeps the full text."""
NAME_CHARS_MAX: Final = 60
URL_CHARS_MAX: Final = 2_048


@dataclass(frozen=True, slots=True, kw_only=True)
class PicturePlanner:
    """site_urls: the site's own URLs. hosts: its `image_hosts`. files: images sent with the proposal, by reference."""

    proposal: Proposal
    title: str
    site_urls: tuple[str, ...]
    hosts: tuple[str, ...]
    files: Mapping[str, bytes]

    def params(self, html: str, base_html: str, *, verbatim: bool) -> dict[str, Any]:
        """Return the frozen parameters about pictures. Raises IntakeRefused.

        Images that `base_html` already shows are left alone. With `verbatim`, images given by URL keep their markup.
        """
        source, known = self.proposal.arguments.get("featured_image"), image_sources(base_html)
        shown = {src: alt for src, alt in image_sources(html).items() if src not in known}
        inline = {src: one for src, alt in shown.items() if (one := self._plan_inline(src, alt, verbatim=verbatim))}
        featured = None if source is None else self._plan_featured(str(source), inline.pop(str(source), None))
        if featured is None and self.proposal.arguments.get("featured_image_alt"):
            detail = "`featured_image_alt` describes a new featured image. Add `featured_image`, or remove it."
            raise IntakeRefused("invalid_text", field="featured_image_alt", detail=detail)
        pictures = [*filter(None, [featured]), *_assign_slots(list(inline.values()))]
        stored = self._stored_file(featured.source, "featured_image") if featured and featured.sha256 else None
        return {
            "pictures": tuple({name: value for name, value in asdict(one).items() if value} for one in pictures),
            "public_media_only": bool(pictures) and not self.proposal.may_read("publish", UNPUBLISHED_SCOPE),
            "featured_image": source,
            "image_sha256": featured.sha256 if featured else "",
            "image_type": featured.media_type if featured else "",
            "image_bytes": stored.size if stored else 0,
        }

    def _plan_featured(self, source: str, inline: Picture | None) -> Picture:
        given = str(self.proposal.arguments.get("featured_image_alt") or "")
        picture = self._parse_source(source, given or (inline.alt if inline else "") or self.title, "featured_image")
        if picture is None:
            detail = (
                "`featured_image` must be a media library ID, a URL, a data: URL or an artifact:// reference. "
                f"Remit cannot read files on the user's computer. {HOW_TO_UPLOAD}"
            )
            raise IntakeRefused("invalid_argument", field="featured_image", detail=detail)
        return replace(picture, slot=FEATURED, alt_required=bool(given), rewrites=bool(inline and inline.rewrites))

    def _plan_inline(self, source: str, alt: str, *, verbatim: bool) -> Picture | None:
        picture = self._parse_source(source, alt, "content")
        if picture is None or not picture.url:
            return picture and replace(picture, rewrites=True)
        if has_origin(picture.url, self.site_urls):
            return replace(picture, uploads=False, rewrites=not verbatim)
        return replace(picture, rewrites=True) if is_allowed(picture.url, self.hosts) else None

    def _parse_source(self, source: str, alt: str, field: str) -> Picture | None:
        picture = Picture(slot="", source=source, alt=alt[:ALT_CHARS_MAX])
        if found := LIBRARY_IMAGE.fullmatch(source):
            return replace(picture, media_id=found[1])
        picture = replace(picture, uploads=True, name=slugify(picture.alt or self.title)[:NAME_CHARS_MAX].rstrip("-"))
        if STORED_IMAGE.fullmatch(source) or (field != "content" and source.startswith("artifact://")):
            stored = self._stored_file(source, field)
            return replace(picture, sha256=stored.sha256, media_type=image_type(stored.head) or "")
        try:
            on_site = source.startswith("//") or (source.startswith("/") and "/wp-" in source)
            url = urljoin(self.site_urls[0], source) if on_site else source
        except ValueError:
            return None
        return replace(picture, url=url) if len(url) <= URL_CHARS_MAX and has_origin(url, (url,)) else None

    def _stored_file(self, ref: str, field: str) -> StoredArtifact:
        if (content := self.files.get(ref)) is not None:
            return StoredArtifact(sha256=ref.rpartition("/")[2], size=len(content), head=content)
        stored = self.proposal.stored.get(ref if field == "content" else field)
        if stored is None:
            detail = f"Image {ref} is not stored, has expired or is another agent's. {HOW_TO_UPLOAD}"
            raise IntakeRefused("payload_missing", field=field, detail=detail)
        if stored.size > IMAGE_BYTES_MAX:
            raise IntakeRefused("too_long", field=field, limit=IMAGE_BYTES_MAX, actual=stored.size)
        if image_type(stored.head) is None:
            detail = f"{ref} is not a PNG, JPEG, GIF or WebP file. Replace it or remove it from `{field}`."
            raise IntakeRefused("not_an_image", field=field, detail=detail)
        return stored


def _assign_slots(pictures: list[Picture]) -> list[Picture]:
    """Give each picture a slot. URLs on the site itself work as written, so they take only the slots that are left."""
    required = [one for one in pictures if one.uploads or one.media_id]
    if len(required) > INLINE_IMAGES_MAX:
        detail = f"The content adds {len(required)} images. Use at most {INLINE_IMAGES_MAX}."
        raise IntakeRefused("too_long", field="content", limit=INLINE_IMAGES_MAX, actual=len(required), detail=detail)
    chosen = [*required, *(one for one in pictures if one not in required)][:INLINE_IMAGES_MAX]
    return [replace(one, slot=f"{INLINE}_{number}") for number, one in enumerate(chosen, start=1)]
