"""The media library of a WordPress site: `execution.ports.MediaLibrary` over the REST API.

An upload's slug is `remit-<marker>-<hash>`; WordPress appends `-2` to a duplicate. Its file has a readable name that
ends with part of the marker, so that a search finds the posts that show it. The request has an MD5 checksum, which
WordPress checks before storing anything. It then writes the row, the alt text and the resized copies, in that order.

An image is deleted only if no post or page outside the trash is its parent, embeds it or features it. The API cannot
filter by featured image, so every post modified since the upload is read. A featured image that a program sets without
changing the post's modification time is not detected.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final, Literal
from urllib.parse import urlencode

from adapters._image_downloads import ImageDownloads
from adapters.transport.http import HttpSystem
from adapters.transport.responses import Reply, Unreadable, integer, parse_object, text
from adapters.wordpress import _media_lookup
from adapters.wordpress.posts import candidates, digest, error_code, parse_answer
from adapters.wordpress.refusals import DELETE, UPDATE, UPLOAD, refusal
from adapters.wordpress.rest import API, PER_PAGE, Gone, WordPressReader
from capabilities.strict_json import JsonValue
from execution.core.outcomes import (
    Absent,
    Answer,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    Lost,
    Present,
    Receipt,
    Sighting,
    Unprepared,
)
from execution.core.request import Prepared
from execution.ports import Image, Listing
from execution.ports.media import DownloadFailed, LibraryImage
from execution.sagas.publishing.images import EXTENSIONS

WRITE_S: Final = 2.0
BYTES_PER_S: Final = 256 * 1024
"""The slowest upload speed allowed for."""
TITLE_CHARS_MAX: Final = 100
PAGES_MAX: Final = 20
_MARKER: Final = re.compile(r"[a-z2-7]{16,52}")
_TAG: Final = re.compile(r"<[^>]*>")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Where:
    """A query for content that may use an image."""

    kind: str
    query: dict[str, str]


_ALIVE: Final = {"status": "any"}  # every status but the trash
_PUBLIC: Final = {"status": "publish", "context": "view"}
_EVERYWHERE: Final = (_Where(kind="posts", query=_ALIVE), _Where(kind="pages", query=_ALIVE))
_OWN_AND_PUBLIC: Final = (
    _Where(kind="posts", query=_ALIVE),
    _Where(kind="posts", query=_PUBLIC),
    _Where(kind="pages", query=_PUBLIC),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Attachment:
    """A media library item.

    created: in the site's time zone.
    parent: the post it is attached to, or 0.
    processed: its sizes are known.
    missing: some sizes were not generated.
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

    @property
    def version(self) -> str:
        """The version to expect when deleting the item."""
        state = digest(self.slug, self.status, self.title, self.alt, self.media_type, self.url)[:32]
        return f"m1.{self.modified_gmt}.{state}"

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
        if difference:
            data["differs"] = ",".join(difference)
        return Receipt(resource_id=str(self.media_id), version=self.version, reference=self.url, data=data)


def image_name(marker: str, sha256: str) -> str:
    """Return the slug of an uploaded image."""
    return f"remit-{marker}-{sha256[:16]}"


def alternative(text_: str) -> str:
    """Normalize alt text as WordPress does: strip markup and collapse white space."""
    return " ".join(_TAG.sub("", text_).split())


class WordPressMedia:
    """The media library adapter. Shares connections and account with the site's posts."""

    def __init__(self, system: HttpSystem, *, own_posts_only: bool, downloads: ImageDownloads | None = None) -> None:
        self._downloads = downloads or ImageDownloads((system.url,))
        self._system = system
        self._read = WordPressReader(system)
        self._own_posts_only = own_posts_only

    async def image(self, media_id: str) -> LibraryImage | CannotTell | None:
        return await _media_lookup.by_id(self._read, media_id)

    async def image_at(self, url: str) -> LibraryImage | CannotTell | None:
        return await _media_lookup.by_url(self._read, url)

    async def copy_in_post(self, sha256: str, featured_media: str, content: str) -> LibraryImage | CannotTell | None:
        return await _media_lookup.copy_in_post(self._read, sha256, featured_media, content)

    async def download(self, url: str) -> bytes | DownloadFailed:
        return await self._downloads.download(url)

    def upload(self, *, marker: str, image: Image, content: bytes) -> Prepared:
        extension = EXTENSIONS.get(image.media_type)
        if not _MARKER.fullmatch(marker) or extension is None or not re.fullmatch(r"[a-z0-9-]*", image.name):
            raise Unprepared(FailureClass.PERMANENT, "malformed_image")
        if hashlib.sha256(content).hexdigest() != image.sha256:
            raise Unprepared(FailureClass.PERMANENT, "artifact_altered")
        name, alt = image_name(marker, image.sha256), alternative(image.alt)
        query = urlencode({"slug": name, **({"alt_text": alt} if alt else {})})
        if image.name:
            name = f"{image.name}-{marker[:6]}"
            query += "&" + urlencode({"title": alt[:TITLE_CHARS_MAX] or image.name})
        headers = {
            "Content-Disposition": f'attachment; filename="{name}.{extension}"',
            "Content-MD5": hashlib.md5(content, usedforsecurity=False).hexdigest(),
        }
        return self._system.write(
            "POST",
            f"{API}/media?{query}",
            content,
            judge=lambda reply: _uploaded(reply, image),
            content_type=image.media_type,
            headers=headers,
            write_s=WRITE_S + len(content) / BYTES_PER_S,
        )

    async def complete(self, *, media_id: str, image: Image) -> Prepared:
        found = await self._by_id(media_id)
        if not isinstance(found, Attachment):
            code = found.code if isinstance(found, CannotTell) else "gone"
            raise Unprepared(FailureClass.TRANSIENT, code)
        path, fields = f"{API}/media/{media_id}", {"alt_text": alternative(image.alt)}
        if found.missing or not found.processed:
            path, fields = f"{path}/post-process", {"action": "create-image-subsizes"}
        body = json.dumps(fields, ensure_ascii=False).encode()
        return self._system.write("POST", path, body, judge=lambda reply: _completed(reply, image))

    def delete(self, *, media_id: str, expected_version: str) -> Prepared:
        if not media_id.isdecimal():
            raise Unprepared(FailureClass.PERMANENT, "malformed_media_id")
        path = f"{API}/media/{media_id}?force=true"
        return self._system.write("DELETE", path, b"", judge=lambda reply: _deleted(reply, media_id))

    async def observe_image(self, *, marker: str, image: Image, known_id: str | None) -> Sighting:
        known = None if known_id is None else await self._by_id(known_id)
        rows = await self._named(image_name(marker, image.sha256))
        if isinstance(known, CannotTell):
            return known
        if isinstance(rows, CannotTell):
            return rows
        if isinstance(known, Gone):
            return Foreign(code="gone")
        ours = {row.media_id: row for row in (*rows, *((known,) if known else ()))}
        alive = [row for _, row in sorted(ours.items()) if not row.is_trashed]
        if alive:
            first = known if known is not None and not known.is_trashed else alive[0]
            unedited = tuple(row.receipt() for row in alive if _as_made(row, image))
            return replace(_present(first, len(alive), image), unedited=unedited)
        if ours:
            return Foreign(code="trashed", receipt=next(iter(ours.values())).receipt())
        sees = await self._sees_all()
        return Absent() if sees is True else sees

    async def observe_deleted(self, *, media_id: str, expected_version: str) -> Sighting:
        found = await self._by_id(media_id)
        if isinstance(found, CannotTell):
            return found
        if isinstance(found, Gone):
            return Present(receipt=_gone(media_id))
        if found.is_trashed:
            return Present(receipt=found.receipt())
        if found.version != expected_version:
            return Foreign(code="changed", receipt=found.receipt())
        sees = await self._sees_all()
        used = await self._is_used(found) if sees is True else sees
        if isinstance(used, CannotTell):
            return used
        return Foreign(code="in_use", receipt=found.receipt()) if used else Absent(receipt=found.receipt())

    async def marked(self, limit: int) -> Listing | CannotTell:
        """List marked images outside the trash, used or not."""
        sees = await self._sees_all()
        listed = await self._read.marked("media", "inherit,private", limit) if sees is True else sees
        if isinstance(listed, CannotTell):
            return listed
        return replace(listed, whole=listed.whole and not self._own_posts_only)

    async def _by_id(self, media_id: str) -> Attachment | Gone | CannotTell:
        found = await self._read.one("media", media_id)
        try:
            return found if isinstance(found, Gone | CannotTell) else parse_attachment(found)
        except Unreadable:
            return CannotTell(code="unreadable_answer")

    async def _named(self, name: str) -> tuple[Attachment, ...] | CannotTell:
        wanted = candidates(name)
        query = {"slug": ",".join(wanted), "status": "inherit,private,trash", "orderby": "id", "order": "asc"}
        rows = await self._read.listed("media", query)
        try:
            found = rows if isinstance(rows, CannotTell) else tuple(map(parse_attachment, rows))
        except Unreadable:
            return CannotTell(code="unreadable_answer")
        return found if isinstance(found, CannotTell) else tuple(row for row in found if row.slug in wanted)

    async def _is_used(self, found: Attachment) -> bool | CannotTell:
        """Whether a post or page outside the trash needs this image."""
        if found.parent:
            parent = await self._read.by_id(str(found.parent))
            if isinstance(parent, CannotTell):
                return parent
            if isinstance(parent, Gone) or not parent.is_trashed:
                return True  # the parent is not a post, but it exists, or WordPress would not name it
        name = _media_lookup.file_stem(found.url)
        for where in _OWN_AND_PUBLIC if self._own_posts_only else _EVERYWHERE:
            shown = await self._read.listed(where.kind, {"search": name, "_fields": "id", **where.query})
            if isinstance(shown, CannotTell) or shown:
                return shown if isinstance(shown, CannotTell) else True
            featured = await self._is_featured(where, found)
            if featured is not False:
                return featured
        return False

    async def _is_featured(self, where: _Where, found: Attachment) -> bool | CannotTell:
        try:
            since = datetime.fromisoformat(found.created) - timedelta(seconds=1)  # the site compares with "later than"
        except ValueError:
            return CannotTell(code="unreadable_answer")
        query = {**where.query, "modified_after": since.strftime("%Y-%m-%dT%H:%M:%S"), "_fields": "id,featured_media"}
        for page in range(PAGES_MAX):
            rows = await self._read.listed(where.kind, {**query, "orderby": "id", "offset": str(page * PER_PAGE)})
            if isinstance(rows, CannotTell):
                return rows
            if any(isinstance(row, dict) and row.get("featured_media") == found.media_id for row in rows):
                return True
            if len(rows) < PER_PAGE:
                return False
        return CannotTell(code="too_many_changes")

    async def _sees_all(self) -> Literal[True] | CannotTell:
        """Whether the account can see all content, which is required to prove an image absent or unused."""
        authority = await self._read.authority()
        if isinstance(authority, CannotTell):
            return authority
        sees = authority.upload_files and (authority.edit_others_posts or self._own_posts_only)
        return True if sees else CannotTell(code="cannot_see_others")


def parse_attachment(value: JsonValue) -> Attachment:
    """One row of context=edit; raises Unreadable when any of what we rely on is missing."""
    if not isinstance(value, dict):
        raise Unreadable
    parent, details = value.get("post"), value.get("media_details")
    return Attachment(
        media_id=integer(value, "id"),
        status=text(value, "status"),
        slug=text(value, "slug"),
        title=text(value, "title", "raw"),
        alt=text(value, "alt_text"),
        media_type=text(value, "mime_type"),
        url=text(value, "source_url"),
        created=text(value, "date"),
        modified_gmt=text(value, "modified_gmt"),
        parent=parent if isinstance(parent, int) else 0,
        processed=isinstance(details, dict) and bool(details.get("width")),
        missing=bool(value.get("missing_image_sizes")),
        large_url=_media_lookup.large_url(value),
    )


def _differing(found: Attachment, image: Image) -> tuple[str, ...]:
    differs = {
        "media_type": found.media_type != image.media_type,
        "alt": found.alt != alternative(image.alt),
        "sizes": found.missing or not found.processed,
    }
    return tuple(name for name, does in differs.items() if does)


def _lacking(found: Attachment, image: Image) -> tuple[str, ...]:
    """Return what the image lacks. Normalized alt text and a site that makes no thumbnails are both acceptable."""
    lacks = {
        "media_type": found.media_type != image.media_type,
        "alt": bool(alternative(image.alt)) and not found.alt,
        "sizes": not found.processed,
    }
    return tuple(name for name, does in lacks.items() if does)


def _as_made(found: Attachment, image: Image) -> bool:
    """Whether the alt text is unedited. An upload that the site never finished counts as unedited."""
    return found.media_type == image.media_type and found.alt in ("", alternative(image.alt))


def _present(found: Attachment, rows: int, image: Image) -> Present:
    named, lacking = _differing(found, image), _lacking(found, image)
    mendable = "sizes" in named or "alt" in lacking
    receipt = found.receipt(named)
    return Present(receipt=receipt, rows=rows, complete=not lacking, mendable=mendable, difference=named)


def _uploaded(reply: Reply, image: Image) -> Answer:
    if reply.status != 201:
        return refusal(reply, UPLOAD)
    found = parse_attachment(parse_answer(reply.body))
    return Landed(receipt=found.receipt(_differing(found, image)))


def _completed(reply: Reply, image: Image) -> Answer:
    if reply.status != 200:
        return refusal(reply, UPDATE)
    found = parse_attachment(parse_answer(reply.body))
    return Landed(receipt=found.receipt(_differing(found, image)))


def _deleted(reply: Reply, media_id: str) -> Answer:
    if reply.status == 200:
        gone = parse_object(reply.body).get("deleted") is True
        return Landed(receipt=_gone(media_id)) if gone else Lost(code="not_deleted")
    if (reply.status, error_code(reply.body, reply.status)) == (404, "rest_post_invalid_id"):
        return Landed(receipt=_gone(media_id))
    return refusal(reply, DELETE)


def _gone(media_id: str) -> Receipt:
    return Receipt(resource_id=media_id, data={"status": "gone"})
