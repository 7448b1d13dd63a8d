"""The media library of a WordPress site: `execution.ports.MediaLibrary` over the REST API.

An upload's slug is `remit-<marker>-<hash>`; WordPress appends `-2` to a duplicate. Its file has a readable name that
ends with part of the marker, so that a search finds the posts that show it. The request has an MD5 checksum, which
WordPress checks before storing anything. It then writes the row, the alt text and the resized copies, in that order.

A private upload has the status `private` from its first moment, until `media_moves` gives it to a post.

An image is deleted only if nothing outside the trash is its parent, and `media_usage` finds no use of it.
"""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from html import unescape
from typing import Any, Final, Literal
from urllib.parse import urlencode

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, UnreadableResponse, integer_field, parse_object, text_field
from adapters.http.system import HttpSystem
from adapters.web.image_downloads import ImageDownloads
from adapters.wordpress import media_lookup
from adapters.wordpress.media_usage import UsageSearch
from adapters.wordpress.posts import candidate_slugs, digest_parts, error_code, parse_response_json
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.refusals import DELETE, UPDATE, classify_refusal, classify_upload_refusal
from adapters.wordpress.rest import API, PostNotFound, WordPressReader
from capabilities.strict_json import JsonValue
from execution.articles.text.copies.metadata import without_position
from execution.core.draft_state import UNLISTED, USED_BY, USED_BY_TITLE
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Present,
    Receipt,
    Unprepared,
    WriteOutcome,
)
from execution.core.request import Prepared
from execution.ports import Image, Listing
from execution.ports.media import DownloadFailed, LibraryImage
from execution.text.images import EXTENSIONS
from execution.text.titles import shorten_title

WRITE_S: Final = 2.0
BYTES_PER_S: Final = 256 * 1024
"""The slowest upload speed allowed for."""
TITLE_CHARS_MAX: Final = 100
UNGUESSABLE_CHARS: Final = 16
"""Of the marker, in the name of a private file. The web server gives the file to anyone who knows its URL."""
_MARKER: Final = re.compile(r"[a-z2-7]{16,52}")
_TAG: Final = re.compile(r"<[^>]*>")


@dataclass(frozen=True, slots=True, kw_only=True)
class MediaAttachment:
    """A media library item.

    created: in the site's time zone.
    parent: the post it is attached to, or 0.
    processed: its sizes are known.
    missing: some sizes were not generated.
    is_marked: Remit's plugin keeps it out of what visitors can list.
    """

    media_id: int
    status: str
    slug: str
    title: str
    alt: str
    media_type: str
    url: str
    created: str
    modified_gmt: str
    parent: int
    processed: bool
    missing: bool
    large_url: str = ""
    caption: str = ""
    description: str = ""
    is_marked: bool = False

    @property
    def version(self) -> str:
        """The version to expect when deleting the item. Moving it to a post changes its status and time, not this."""
        texts = (self.title, self.alt, self.caption, self.description)
        return f"m2.{digest_parts(self.slug, *texts, self.media_type, self.url)[:32]}"

    def has_version(self, version: str) -> bool:
        """Journals also hold versions of the first form, which covers the status and the time."""
        state = digest_parts(self.slug, self.status, self.title, self.alt, self.media_type, self.url)[:32]
        return version in (self.version, f"m1.{self.modified_gmt}.{state}")

    @property
    def is_trashed(self) -> bool:
        return self.status == "trash"

    def receipt(self, difference: tuple[str, ...] = ()) -> Receipt:
        """Build the receipt for the journal."""
        data: dict[str, str | int | bool | None] = {
            "status": self.status,
            "slug": self.slug,
            "media_type": self.media_type,
        }
        if self.large_url:
            data["large_url"] = self.large_url
        if self.is_marked or self.status == "private" or self.parent:
            data[UNLISTED] = True
        if difference:
            data["differs"] = ",".join(difference)
        return Receipt(resource_id=str(self.media_id), version=self.version, reference=self.url, data=data)


def image_name(marker: str, sha256: str) -> str:
    """Return the slug of an uploaded image."""
    return f"remit-{marker}-{sha256[:16]}"


def normalize_alt_text(text_: str) -> str:
    """Normalize alt text as WordPress does: strip markup and collapse white space."""
    return " ".join(_TAG.sub("", text_).split())


class WordPressMedia:
    """The media library adapter. Shares connections and account with the site's posts."""

    def __init__(
        self,
        system: HttpSystem,
        public: PublicSite,
        *,
        own_posts_only: bool,
        downloads: ImageDownloads | None = None,
        custom_bases: tuple[str, ...] = (),
    ) -> None:
        self._downloads = downloads or ImageDownloads((system.url,))
        self._system = system
        self._public = public
        self._read = WordPressReader(system)
        self._own_posts_only = own_posts_only
        self._post_bases = ("posts", "pages", *custom_bases)

    async def image(self, media_id: str) -> LibraryImage | CannotTell | None:
        return await media_lookup.find_image_by_id(self._read, media_id)

    async def image_at(self, url: str) -> LibraryImage | CannotTell | None:
        return await media_lookup.find_image_by_url(self._read, url)

    async def copy_in_post(self, sha256: str, featured_media: str, content: str) -> LibraryImage | CannotTell | None:
        return await media_lookup.find_upload_in_post(self._read, sha256, featured_media, content)

    async def download(self, url: str) -> bytes | DownloadFailed:
        return await self._downloads.download(url)

    def upload(self, *, marker: str, image: Image, content: bytes) -> Prepared:
        extension = EXTENSIONS.get(image.media_type)
        if not _MARKER.fullmatch(marker) or extension is None or not re.fullmatch(r"[a-z0-9-]*", image.name):
            raise Unprepared(FailureClass.PERMANENT, "malformed_image")
        if hashlib.sha256(content).hexdigest() != image.sha256:
            raise Unprepared(FailureClass.PERMANENT, "artifact_altered")
        content = without_position(content)  # the file's URL is public, even before an approval
        name, alt = image_name(marker, image.sha256), normalize_alt_text(image.alt)
        query = urlencode({"slug": name, **({"alt_text": alt} if alt else {})})
        if image.is_private:
            query += "&status=private"
        if image.name:
            name = f"{image.name}-{marker[: UNGUESSABLE_CHARS if image.is_private else 6]}"
            query += "&" + urlencode({"title": alt[:TITLE_CHARS_MAX] or image.name})
        headers = {
            "Content-Disposition": f'attachment; filename="{name}.{extension}"',
            "Content-MD5": hashlib.md5(content, usedforsecurity=False).hexdigest(),
        }
        return self._system.write(
            "POST",
            f"{API}/media?{query}",
            content,
            judge=lambda reply: _classify_upload_response(reply, image),
            content_type=image.media_type,
            headers=headers,
            write_s=WRITE_S + len(content) / BYTES_PER_S,
        )

    async def complete(self, *, media_id: str, image: Image) -> Prepared:
        found = await self._read_attachment(media_id)
        if not isinstance(found, MediaAttachment):
            code = found.code if isinstance(found, CannotTell) else ErrorCode.GONE
            raise Unprepared(FailureClass.TRANSIENT, code)
        path, fields = f"{API}/media/{media_id}", {"alt_text": normalize_alt_text(image.alt)}
        if found.missing or not found.processed:
            path, fields = f"{path}/post-process", {"action": "create-image-subsizes"}
        body = json.dumps(fields, ensure_ascii=False).encode()
        return self._system.write("POST", path, body, judge=lambda reply: _classify_completion_response(reply, image))

    def delete(self, *, media_id: str, expected_version: str) -> Prepared:
        if not media_id.isdecimal():
            raise Unprepared(FailureClass.PERMANENT, "malformed_media_id")
        path = f"{API}/media/{media_id}?force=true"
        return self._system.write("DELETE", path, b"", judge=lambda reply: _classify_delete_response(reply, media_id))

    async def observe_image(self, *, marker: str, image: Image, known_id: str | None) -> LookupResult:
        rows = await self._find_by_name(image_name(marker, image.sha256))
        if isinstance(rows, CannotTell):
            return rows
        listed = {str(row.media_id): row for row in rows}
        known = None if known_id is None else listed.get(known_id) or await self._read_attachment(known_id)
        if isinstance(known, CannotTell):
            return known
        if isinstance(known, PostNotFound):
            return Foreign(code=ErrorCode.GONE)
        ours = {row.media_id: row for row in (*rows, *((known,) if known else ()))}
        alive = [row for _, row in sorted(ours.items()) if not row.is_trashed]
        if alive:
            first = known if known is not None and not known.is_trashed else alive[0]
            unedited = tuple(row.receipt() for row in alive if _is_alt_text_unedited(row, image))
            return replace(_present_result(first, len(alive), image), unedited=unedited)
        if ours:
            return Foreign(code=ErrorCode.TRASHED, receipt=next(iter(ours.values())).receipt())
        sees = await self._can_see_all_content()
        return Absent() if sees is True else sees

    async def observe_deleted(self, *, media_id: str, expected_version: str) -> LookupResult:
        found = await self._read_attachment(media_id)
        if isinstance(found, CannotTell):
            return found
        if isinstance(found, PostNotFound):
            return Present(receipt=_deleted_image_receipt(media_id))
        if found.is_trashed:
            return Present(receipt=found.receipt())
        sees = await self._can_see_all_content()
        user = await self._find_user(found) if sees is True else sees
        if isinstance(user, int):  # using a picture can attach it or make it public, which changes its version
            return await self._in_use(found, user)
        if not found.has_version(expected_version):
            return Foreign(code=ErrorCode.CHANGED, receipt=found.receipt())
        return user or Absent(receipt=found.receipt())

    async def _in_use(self, found: MediaAttachment, post_id: int) -> Foreign:
        """Agents read this too, so only a public post is named by its title."""
        receipt = found.receipt()
        post = await self._read_post(str(post_id)) if post_id else None
        title = post.get("title") if isinstance(post, dict) and post.get("status") == "publish" else None
        text = unescape(str(title.get("raw", ""))) if isinstance(title, dict) else ""
        data = {**receipt.data, USED_BY: str(post_id or ""), USED_BY_TITLE: shorten_title(text, TITLE_CHARS_MAX)}
        return Foreign(code=ErrorCode.IN_USE, receipt=replace(receipt, data=data))

    async def marked(self, limit: int) -> Listing | CannotTell:
        """List marked images outside the trash, used or not."""
        sees = await self._can_see_all_content()
        listed = await self._read.marked("media", "inherit,private", limit) if sees is True else sees
        if isinstance(listed, CannotTell):
            return listed
        return replace(listed, whole=listed.whole and not self._own_posts_only)

    async def _read_attachment(self, media_id: str) -> MediaAttachment | PostNotFound | CannotTell:
        found = await self._read.read_object("media", media_id)
        try:
            return found if isinstance(found, PostNotFound | CannotTell) else parse_attachment(found)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def _find_by_name(self, name: str) -> tuple[MediaAttachment, ...] | CannotTell:
        wanted = candidate_slugs(name)
        query = {"slug": ",".join(wanted), "status": "inherit,private,trash", "orderby": "id", "order": "asc"}
        rows = await self._read.list_objects("media", query)
        try:
            found = rows if isinstance(rows, CannotTell) else tuple(map(parse_attachment, rows))
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        return found if isinstance(found, CannotTell) else tuple(row for row in found if row.slug in wanted)

    async def _find_user(self, found: MediaAttachment) -> int | CannotTell | None:
        """Return the post outside the trash that needs this image, 0 if something else does, or None."""
        is_attached = await self._is_outside_trash(str(found.parent)) if found.parent else False
        if is_attached is not False:
            return found.parent if is_attached is True else is_attached
        search = UsageSearch(
            read=self._read,
            public=self._public,
            own_posts_only=self._own_posts_only,
            media_id=found.media_id,
            url=found.url,
            created=found.created,
        )
        is_used = await search.is_used()
        if isinstance(is_used, CannotTell):
            return is_used
        return search.used_by if is_used else None

    async def _is_outside_trash(self, post_id: str) -> bool | CannotTell:
        post = await self._read_post(post_id)
        if isinstance(post, CannotTell):
            return post
        return post is None or post.get("status") != "trash"  # it exists, or WordPress would not name it

    async def _read_post(self, post_id: str) -> Mapping[str, Any] | CannotTell | None:
        """Return None for a post of another type."""
        for base in self._post_bases:
            post = await self._read.read_object(base, post_id)
            if isinstance(post, CannotTell | dict):
                return post
        return None

    async def _can_see_all_content(self) -> Literal[True] | CannotTell:
        """Whether the account can see all content, which is required to prove an image absent or unused."""
        authority = await self._read.authority()
        if isinstance(authority, CannotTell):
            return authority
        sees = authority.upload_files and (authority.edit_others_posts or self._own_posts_only)
        return True if sees else CannotTell(code=ErrorCode.CANNOT_SEE_OTHERS)


def parse_attachment(value: JsonValue) -> MediaAttachment:
    """One row of context=edit; raises UnreadableResponse when any of what we rely on is missing."""
    if not isinstance(value, dict):
        raise UnreadableResponse
    parent, details = value.get("post"), value.get("media_details")
    return MediaAttachment(
        media_id=integer_field(value, "id"),
        status=text_field(value, "status"),
        slug=text_field(value, "slug"),
        title=text_field(value, "title", "raw"),
        alt=text_field(value, "alt_text"),
        media_type=text_field(value, "mime_type"),
        url=text_field(value, "source_url"),
        created=text_field(value, "date"),
        modified_gmt=text_field(value, "modified_gmt"),
        parent=parent if isinstance(parent, int) else 0,
        processed=isinstance(details, dict) and bool(details.get("width")),
        missing=bool(value.get("missing_image_sizes")),
        large_url=media_lookup.large_url(value),
        caption=_raw_text(value.get("caption")),
        description=_raw_text(value.get("description")),
        is_marked=value.get("remit_waiting") is True,
    )


def _raw_text(field: JsonValue) -> str:
    return str(field.get("raw", "")) if isinstance(field, dict) else ""


def _differing_fields(found: MediaAttachment, image: Image) -> tuple[str, ...]:
    differs = {
        "media_type": found.media_type != image.media_type,
        "alt": found.alt != normalize_alt_text(image.alt),
        "sizes": found.missing or not found.processed,
    }
    return tuple(name for name, does in differs.items() if does)


def _missing_parts(found: MediaAttachment, image: Image) -> tuple[str, ...]:
    """Return what the image lacks. Normalized alt text and a site that makes no thumbnails are both acceptable."""
    lacks = {
        "media_type": found.media_type != image.media_type,
        "alt": bool(normalize_alt_text(image.alt)) and not found.alt,
        "sizes": not found.processed,
    }
    return tuple(name for name, does in lacks.items() if does)


def _is_alt_text_unedited(found: MediaAttachment, image: Image) -> bool:
    """Whether the alt text is unedited. An upload that the site never finished counts as unedited."""
    return found.media_type == image.media_type and found.alt in ("", normalize_alt_text(image.alt))


def _present_result(found: MediaAttachment, rows: int, image: Image) -> Present:
    named, lacking = _differing_fields(found, image), _missing_parts(found, image)
    mendable = "sizes" in named or "alt" in lacking
    receipt = found.receipt(named)
    return Present(receipt=receipt, rows=rows, complete=not lacking, mendable=mendable, difference=named)


def _classify_upload_response(reply: Reply, image: Image) -> WriteOutcome:
    if reply.status != 201:
        return classify_upload_refusal(reply)
    found = parse_attachment(parse_response_json(reply.body))
    return Landed(receipt=found.receipt(_differing_fields(found, image)))


def _classify_completion_response(reply: Reply, image: Image) -> WriteOutcome:
    if reply.status != 200:
        return classify_refusal(reply, UPDATE)
    found = parse_attachment(parse_response_json(reply.body))
    return Landed(receipt=found.receipt(_differing_fields(found, image)))


def _classify_delete_response(reply: Reply, media_id: str) -> WriteOutcome:
    if reply.status == 200:
        gone = parse_object(reply.body).get("deleted") is True
        return Landed(receipt=_deleted_image_receipt(media_id)) if gone else Lost(code="not_deleted")
    if (reply.status, error_code(reply.body, reply.status)) == (404, "rest_post_invalid_id"):
        return Landed(receipt=_deleted_image_receipt(media_id))
    return classify_refusal(reply, DELETE)


def _deleted_image_receipt(media_id: str) -> Receipt:
    return Receipt(resource_id=media_id, data={"status": "gone"})
