"""A fake of the WordPress media library (`adapters.wordpress.media`).

It does not deduplicate: a repeated upload creates a second file whose slug ends in `-2`. The row is written before the
thumbnails and the text, so a server crash can leave a partial upload. Deleting does not check whether a file is in use.
"""

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, replace
from typing import Final

from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Present,
    Receipt,
    Refused,
    Unprepared,
    WriteOutcome,
)
from execution.core.request import Prepared
from execution.ports import Image
from execution.ports.media import DownloadFailed, LibraryImage
from server.simulation.engine.fakes.database_mail import record_effect
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.fakes.wordpress import SimulatedWordPress
from server.simulation.engine.network import SimulatedRequest

FIRST_ID: Final = 100_001
"""Media ids use a separate range, so that they cannot be mistaken for post ids."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FakeMediaFile:
    """A media file. `whole` means that its thumbnails and alt text exist."""

    media_id: str
    slug: str
    media_type: str
    whole: bool
    revision: int = 1

    def receipt(self) -> Receipt:
        data: dict[str, str | int | bool | None] = {"slug": self.slug, "media_type": self.media_type}
        reference = f"https://blog.example/uploads/{self.slug}"
        return Receipt(resource_id=self.media_id, version=str(self.revision), reference=reference, data=data)


class FakeMediaLibrary:
    """The port `MediaLibrary`. It shares the connections of the site's posts."""

    def __init__(self, site: SimulatedWordPress) -> None:
        self._site = site
        self._wire = site.wire
        self._made = 0
        self._past: StateHistory[Mapping[str, FakeMediaFile]] = StateHistory(site.wire.loop, {})

    @property
    def media(self) -> Mapping[str, FakeMediaFile]:
        """Every file by its number."""
        return self._past.now

    def is_shown(self, media_id: str) -> bool:
        """Whether a post outside the trash currently uses the image."""
        return self._site.uses_image(media_id, self._wire.loop.time())

    async def image(self, media_id: str) -> LibraryImage | CannotTell | None:
        return await self._find_image(lambda one: one.media_id == media_id)

    async def image_at(self, url: str) -> LibraryImage | CannotTell | None:
        return await self._find_image(lambda one: one.receipt().reference == url)

    async def copy_in_post(self, sha256: str, featured_media: str, content: str) -> LibraryImage | CannotTell | None:
        return await self._find_image(
            lambda one: sha256[:16] in one.slug and (one.media_id == featured_media or f'{one.slug}"' in content)
        )

    async def download(self, url: str) -> bytes | DownloadFailed:
        return DownloadFailed(reason="the simulated site keeps no files")

    async def _find_image(self, matches: Callable[[FakeMediaFile], bool]) -> LibraryImage | CannotTell | None:
        found = await self._wire.read(lambda at_s: next(filter(matches, self._past.at(at_s).values()), None))
        if not isinstance(found, FakeMediaFile):
            return found
        return LibraryImage(media_id=found.media_id, url=found.receipt().reference)

    def upload(self, *, marker: str, image: Image, content: bytes) -> Prepared:
        if hashlib.sha256(content).hexdigest() != image.sha256:
            raise Unprepared(FailureClass.PERMANENT, "artifact_altered")
        name = _image_name(marker, image)
        return self._wire.request("upload", name, asdict(image), lambda sent: self._apply_upload(sent, name, image))

    async def observe_image(self, *, marker: str, image: Image, known_id: str | None) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            media, name = self._past.at(at_s), _image_name(marker, image)
            if known_id is not None and known_id not in media:
                return Foreign(code="gone")
            ours = [one for one in media.values() if one.slug == name or one.slug.startswith(f"{name}-")]
            if not ours:
                return Absent()
            first = media[known_id] if known_id is not None else ours[0]
            return Present(
                receipt=first.receipt(),
                rows=len(ours),
                unedited=tuple(one.receipt() for one in ours),
                complete=first.whole,
                mendable=not first.whole,
                difference=() if first.whole else ("sizes", "alt"),
            )

        return await self._wire.read(result_at)

    async def complete(self, *, media_id: str, image: Image) -> Prepared:
        found = await self._wire.read(lambda at_s: self._past.at(at_s).get(media_id))
        if not isinstance(found, FakeMediaFile):
            raise Unprepared(FailureClass.TRANSIENT, found.code if isinstance(found, CannotTell) else "gone")
        fields = {"media_id": media_id, "alt": image.alt}
        return self._wire.request(
            "complete_image", f"media/{media_id}", fields, lambda r: self._apply_upload_completion(r, media_id)
        )

    def delete(self, *, media_id: str, expected_version: str) -> Prepared:
        fields = {"media_id": media_id}
        return self._wire.request(
            "delete_image", f"media/{media_id}", fields, lambda sent: self._apply_deletion(sent, media_id)
        )

    async def observe_deleted(self, *, media_id: str, expected_version: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            found = self._past.at(at_s).get(media_id)
            if found is None:
                return Present(receipt=_deleted_image_receipt(media_id))
            if found.receipt().version != expected_version:
                return Foreign(code="changed", receipt=found.receipt())
            used = self._site.uses_image(media_id, at_s)
            return Foreign(code="in_use", receipt=found.receipt()) if used else Absent(receipt=found.receipt())

        return await self._wire.read(result_at)

    def _apply_upload(self, sent: SimulatedRequest, name: str, image: Image) -> WriteOutcome:
        taken = {one.slug for one in self.media.values()}
        slug = next(free for free in (name, *(f"{name}-{n}" for n in range(2, len(taken) + 3))) if free not in taken)
        made = FakeMediaFile(
            media_id=str(FIRST_ID + self._made), slug=slug, media_type=image.media_type, whole=not sent.half
        )
        self._made += 1
        self._past.record_state({**self.media, made.media_id: made})
        record_effect(self._wire, sent, "", made.media_id, half=sent.half)
        return Landed(receipt=made.receipt())

    def _apply_upload_completion(self, sent: SimulatedRequest, media_id: str) -> WriteOutcome:
        found = self.media.get(media_id)
        if found is None:
            return Refused(failure=FailureClass.CONFLICT, code="gone")
        made = replace(found, whole=not sent.half, revision=found.revision + 1)
        self._past.record_state({**self.media, media_id: made})
        record_effect(self._wire, sent, found.receipt().version, made.receipt().version, half=sent.half)
        return Landed(receipt=made.receipt())

    def _apply_deletion(self, sent: SimulatedRequest, media_id: str) -> WriteOutcome:
        if media_id in self.media:
            self._past.record_state({name: one for name, one in self.media.items() if name != media_id})
            record_effect(self._wire, sent, media_id, "")
        return Landed(receipt=_deleted_image_receipt(media_id))


def _image_name(marker: str, image: Image) -> str:
    return f"remit-{marker}-{image.sha256[:16]}"


def _deleted_image_receipt(media_id: str) -> Receipt:
    return Receipt(resource_id=media_id, data={"status": "gone"})
