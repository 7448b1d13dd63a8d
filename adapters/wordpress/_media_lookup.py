"""Find existing images in the media library: by ID, by the URL of any of their sizes, or by their bytes."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import unquote, urlsplit

from adapters.transport.responses import Unreadable, integer, text
from adapters.wordpress.rest import PER_PAGE, WordPressReader
from capabilities.strict_json import JsonValue
from execution.core.outcomes import CannotTell
from execution.ports.media import LibraryImage

PAGES_MAX: Final = 5
_VARIANT: Final = re.compile(r"(?:-\d+x\d+|-scaled|-rotated){0,2}\.\w+\Z")
_MONTH_FOLDER: Final = re.compile(r"/(\d{4}/\d\d/)[^/]+\Z")


def file_stem(url: str) -> str:
    """Return the part of a file's name that all its sizes share."""
    return _VARIANT.sub("", unquote(urlsplit(url).path).rpartition("/")[2])


def large_url(row: JsonValue) -> str:
    """Return the size that the editor inserts, if the image has it. Scaled copies lose their animation."""
    animated = _at(row, "mime_type") in ("image/gif", "image/webp")
    return "" if animated else str(_at(row, "media_details", "sizes", "large", "source_url") or "")


async def by_id(read: WordPressReader, media_id: str) -> LibraryImage | CannotTell | None:
    """A list is used because it omits an item that the account may not see, where a direct read is an error."""
    rows = await read.listed("media", {"include": media_id, "context": "view"})
    return rows if isinstance(rows, CannotTell) else _first([row for row in rows if str(_at(row, "id")) == media_id])


async def by_url(read: WordPressReader, url: str) -> LibraryImage | CannotTell | None:
    """WordPress searches the stored path of the file. The results are then compared by URL."""
    month, stem = _MONTH_FOLDER.search(urlsplit(url).path), file_stem(url)
    query = {"search": (month[1] if month else "") + stem, "context": "view", "orderby": "id"}
    for page in range(PAGES_MAX if stem else 0):
        rows = await read.listed("media", {**query, "offset": str(page * PER_PAGE)})
        if isinstance(rows, CannotTell):
            return rows
        matches = [row for row in rows if _location(url) in map(_location, _urls(row))]
        if matches or len(rows) < PER_PAGE:
            return _first(matches)
    return None


async def copy_in_post(
    read: WordPressReader, sha256: str, featured_media: str, content: str
) -> LibraryImage | CannotTell | None:
    """The slug of an upload contains its hash. Content names an upload by its ID, or by a file named like the slug."""
    slug = re.compile(rf"remit-[a-z2-7]{{16,52}}-{sha256[:16]}")
    ids = [featured_media, *re.findall(r"\bwp-image-(\d{1,18})\b", content)]
    for parameter, values in (("include", ids), ("slug", slug.findall(content))):
        if wanted := list(dict.fromkeys(filter(None, values)))[:PER_PAGE]:
            rows = await read.listed("media", {parameter: ",".join(wanted), "context": "view"})
            if isinstance(rows, CannotTell):
                return rows
            used = (row for row in rows if {str(_at(row, "id")), str(_at(row, "slug"))}.intersection(wanted))
            if found := _first([row for row in used if slug.match(str(_at(row, "slug")))]):
                return found
    return None


def _first(rows: list[JsonValue]) -> LibraryImage | CannotTell | None:
    row = next((row for row in rows if str(_at(row, "mime_type")).startswith("image/")), None)
    if not isinstance(row, dict):
        return None
    try:
        media_id, url, alt = str(integer(row, "id")), text(row, "source_url"), text(row, "alt_text")
    except Unreadable:
        return CannotTell(code="unreadable_answer")
    return LibraryImage(media_id=media_id, url=url, large_url=large_url(row), alt=alt)


def _urls(row: JsonValue) -> list[str]:
    full, sizes = str(_at(row, "source_url")), _at(row, "media_details", "sizes")
    urls = [full, *(str(_at(size, "source_url")) for size in (sizes.values() if isinstance(sizes, dict) else ()))]
    original = _at(row, "media_details", "original_image")
    return [*urls, f"{full.rpartition('/')[0]}/{original}"] if original else urls


def _location(url: str) -> str:
    parts = urlsplit(url)
    return parts.netloc.lower().removeprefix("www.") + unquote(parts.path)


def _at(value: JsonValue, *path: str) -> JsonValue:
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value
