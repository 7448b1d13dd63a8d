"""The media library of one WordPress site, and an image as it is to be stored there."""

from dataclasses import dataclass
from typing import Protocol

from execution.core.outcomes import CannotTell, LookupResult
from execution.core.request import Prepared


@dataclass(frozen=True, slots=True, kw_only=True)
class Image:
    """An article image. `sha256` is the hex digest of its bytes, and `alt` its alternative text.

    `name` starts the file's name. Without it, the file is named like its slug.
    `is_private`: visitors can neither list the image nor guess its URL.
    """

    sha256: str
    media_type: str
    alt: str
    name: str = ""
    is_private: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class LibraryImage:
    """An image that is already in the library. `large_url` is the size for use in content, if it has one.

    `post_id` is the post that it is attached to, if any. `is_private`: it is an upload that waits for its post.
    """

    media_id: str
    url: str
    large_url: str = ""
    alt: str = ""
    post_id: str = ""
    is_private: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class DownloadFailed:
    """`reason` is a clause in Remit's own words. `missing`: the server says that the file does not exist."""

    reason: str
    missing: bool = False
    transient: bool = False


class MediaLibrary(Protocol):
    """The media library of one site.

    An image of ours carries a slug made of our marker and the hash of its bytes. Receipts have
    resource_id = media id, version = an opaque string over what people can edit, reference = address of the file, and
    data: status, slug, media_type, and large_url if the image has that size.
    """

    def upload(self, *, marker: str, image: Image, content: bytes) -> Prepared:
        """Prepare an upload with a checksum, so that the site rejects corrupted bytes."""
        ...

    async def observe_image(self, *, marker: str, image: Image, known_id: str | None) -> LookupResult:
        """Any status, trash included (a trashed image of ours is Foreign `trashed`, a vanished one `gone`).

        `complete` is false while the file has not been processed, its type is another or it lacks its text;
        `difference` names what differs.
        """
        ...

    async def complete(self, *, media_id: str, image: Image) -> Prepared:
        """Prepare the next missing part of an upload: thumbnails, then alt text.

        Raises `Unprepared` (TRANSIENT) if the image cannot be read.
        """
        ...

    def delete(self, *, media_id: str, expected_version: str) -> Prepared:
        """Prepare a permanent deletion. Media libraries have no trash by default."""
        ...

    async def observe_deleted(self, *, media_id: str, expected_version: str) -> LookupResult:
        """Present = gone (or in the trash); Absent = still there as expected, and nothing uses it; Foreign =
        changed, or `in_use` by anything that is not in the trash (do not modify it).
        """
        ...

    async def image(self, media_id: str) -> LibraryImage | CannotTell | None:
        """Return the image with this ID, or None if there is none."""
        ...

    async def image_at(self, url: str) -> LibraryImage | CannotTell | None:
        """Return the image that has this URL in one of its sizes."""
        ...

    async def copy_in_post(self, sha256: str, featured_media: str, content: str) -> LibraryImage | CannotTell | None:
        """Return an earlier upload of these bytes that a post with this featured image and content shows."""
        ...

    async def download(self, url: str) -> bytes | DownloadFailed:
        """Download an image, without credentials, from the site or from one of its `image_hosts`."""
        ...
