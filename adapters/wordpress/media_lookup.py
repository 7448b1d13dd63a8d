"""Find existing images in the media library: by ID, by the URL of any of their sizes, or by their bytes."""

import re
from collections.abc import Sequence
from typing import Final
from urllib.parse import unquote, urlsplit

from _remit.error_codes import ErrorCode
from adapters.http.responses import UnreadableResponse, integer_field, text_field
from adapters.wordpress.rest import PER_PAGE, WordPressReader
from capabilities.strict_json import JsonValue
from execution.core.outcomes import CannotTell
from execution.ports.media import LibraryImage

PAGES_MAX: Final = 5
_STATUSES: Final = "inherit,private"
_UPLOAD_SLUG: Final = re.compile(r"remit-[a-z2-7]{16,52}-[0-9a-f]{16}")
_VARIANT: Final = re.compile(r"(?:-\d+x\d+|-scaled|-rotated){0,2}\.\w+\Z")
_MONTH_FOLDER: Final = re.compile(r"/(\d{4}/\d\d/)[^/]+\Z")


def file_stem(url: str) -> str:
    """Return the part of a file's name that all its sizes share."""
    return _VARIANT.sub("", unquote(urlsplit(url).path).rpartition("/")[2])


def large_url(row: JsonValue) -> str:
    """Return the size that the editor inserts, if the image has it. Scaled copies lose their animation."""
    animated = _nested_value(row, "mime_type") in ("image/gif", "image/webp")
    return "" if animated else str(_nested_value(row, "media_details", "sizes", "large", "source_url") or "")


async def find_image_by_id(read: WordPressReader, media_id: str) -> LibraryImage | CannotTell | None:
    """A list is used because it omits an item that the account may not see, where a direct read is an error."""
    rows = await read.list_objects("media", {"include": media_id, "status": _STATUSES, "context": "view"})
    return (
        rows
        if isinstance(rows, CannotTell)
        else _first_image([row for row in rows if str(_nested_value(row, "id")) == media_id])
    )


async def find_image_by_url(read: WordPressReader, url: str) -> LibraryImage | CannotTell | None:
    """WordPress searches the stored path of the file. The results are then compared by URL."""
    month, stem = _MONTH_FOLDER.search(urlsplit(url).path), file_stem(url)
    query = {"search": (month[1] if month else "") + stem, "status": _STATUSES, "context": "view", "orderby": "id"}
    for page in range(PAGES_MAX if stem else 0):
        rows = await read.list_objects("media", {**query, "offset": str(page * PER_PAGE)})
        if isinstance(rows, CannotTell):
            return rows
        matches = [row for row in rows if _host_and_path(url) in map(_host_and_path, _image_urls(row))]
        if matches or len(rows) < PER_PAGE:
            return _first_image(matches)
    return None


async def find_upload_in_post(
    read: WordPressReader, sha256: str, featured_media: str, content: str
) -> LibraryImage | CannotTell | None:
    """The slug of an upload contains its hash. Content names an upload by its ID, or by a file named like the slug."""
    slug = re.compile(rf"remit-[a-z2-7]{{16,52}}-{sha256[:16]}")
    ids = [featured_media, *re.findall(r"\bwp-image-(\d{1,18})\b", content)]
    for parameter, values in (("include", ids), ("slug", slug.findall(content))):
        if wanted := list(dict.fromkeys(filter(None, values)))[:PER_PAGE]:
            rows = await read.list_objects("media", {parameter: ",".join(wanted), "context": "view"})
            if isinstance(rows, CannotTell):
                return rows
            used = (
                row
                for row in rows
                if {str(_nested_value(row, "id")), str(_nested_value(row, "slug"))}.intersection(wanted)
            )
            if found := _first_image([row for row in used if slug.match(str(_nested_value(row, "slug")))]):
                return found
    return None


async def find_own_uploads(read: WordPressReader, media_ids: Sequence[str]) -> tuple[LibraryImage, ...] | CannotTell:
    """Return those of the first page of these files that Remit has uploaded, and that the account may edit."""
    query = {"include": ",".join(media_ids[:PER_PAGE]), "status": _STATUSES, "context": "edit"}
    rows = await read.list_objects("media", query)
    if isinstance(rows, CannotTell):
        return rows
    uploads = []
    for row in filter(_is_own_upload, rows):
        image = _first_image([row])
        if isinstance(image, CannotTell):
            return image
        if image is not None and image.media_id in media_ids:
            uploads.append(image)
    return tuple(uploads)


def _is_own_upload(row: JsonValue) -> bool:
    return _UPLOAD_SLUG.match(str(_nested_value(row, "slug"))) is not None


def _is_usable_image(row: JsonValue) -> bool:
    """A private file of someone else is not for publishing."""
    is_image = str(_nested_value(row, "mime_type")).startswith("image/")
    return is_image and (_nested_value(row, "status") != "private" or _is_own_upload(row))


def _first_image(rows: list[JsonValue]) -> LibraryImage | CannotTell | None:
    row = next(filter(_is_usable_image, rows), None)
    if not isinstance(row, dict):
        return None
    try:
        media_id, url, alt = str(integer_field(row, "id")), text_field(row, "source_url"), text_field(row, "alt_text")
    except UnreadableResponse:
        return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
    return LibraryImage(
        media_id=media_id,
        url=url,
        large_url=large_url(row),
        alt=alt,
        post_id=str(row.get("post") or ""),
        is_private=row.get("status") == "private",
    )


def _image_urls(row: JsonValue) -> list[str]:
    full, sizes = str(_nested_value(row, "source_url")), _nested_value(row, "media_details", "sizes")
    urls = [
        full,
        *(str(_nested_value(size, "source_url")) for size in (sizes.values() if isinstance(sizes, dict) else ())),
    ]
    original = _nested_value(row, "media_details", "original_image")
    return [*urls, f"{full.rpartition('/')[0]}/{original}"] if original else urls


def _host_and_path(url: str) -> str:
    parts = urlsplit(url)
    return parts.netloc.lower().removeprefix("www.") + unquote(parts.path)


def _nested_value(value: JsonValue, *path: str) -> JsonValue:
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value
