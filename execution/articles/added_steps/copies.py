"""Fits the arguments of an added step to its system's limits, before the article's approval is requested.

The copy and its pictures are stored by their hashes, which the approver signs. Nothing is sent to that system here.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from execution.admission.new_saga import ARTIFACT
from execution.articles.text.copies.markup import PlainMarkup, absolute_url, plain_markup, without_optional_end_tags
from execution.articles.text.copies.metadata import without_metadata
from execution.articles.text.copies.pictures import UnusablePicture, convert_picture, picture_problem
from execution.articles.text.copies.shortening import shorten
from execution.core.outcomes import CannotTell
from execution.core.plans.step_copies import PICTURES_MAX, URL_CHARS, ArgumentLimits, StepCopy
from execution.ports.artifacts import WritableArtifacts
from execution.ports.media import DownloadFailed
from execution.proposal import IntakeRefused
from execution.text.images import image_type
from execution.text.picture_sources import (
    hosted_url,
    length_with_urls,
    picture_sources,
    stored_sources,
    text_length,
)
from execution.text.plurals import list_first, plural

if TYPE_CHECKING:
    from execution.engine.leased_saga import WorkerContext

ReadPicture = Callable[[str], Awaitable[bytes | DownloadFailed]]
_NAMED_MAX: Final = 8
_NO_METADATA: Final = "Its pictures have no metadata, such as the camera, the location or a copyright notice."


@dataclass(frozen=True, slots=True, kw_only=True)
class _Form:
    is_lean: bool
    lists_addresses: bool


_FORMS: Final = tuple(_Form(is_lean=lean, lists_addresses=lists) for lists in (True, False) for lean in (False, True))


class CopyMaker:
    """Makes one step's copy. Afterwards, `losses` has a sentence for each part of the article that it lacks."""

    def __init__(self, env: WorkerContext, article: Mapping[str, Any], read_picture: ReadPicture) -> None:
        self._env = env
        self._article = article
        self._read_picture = read_picture
        self._changes: list[str] = []
        self.losses: list[str] = []

    async def make(self, arguments: Mapping[str, Any], limits: Mapping[str, ArgumentLimits]) -> StepCopy:
        """Raises IntakeRefused if the text or a picture argument cannot fit."""
        texts = {}
        pictures = {}
        html = {}
        inline = []
        for name, limit in limits.items():
            value = arguments.get(name)
            if not value or not isinstance(value, str):
                continue
            if limit.kind == "html":
                fitted = await self._fit_html(value, limit)
                html[name] = await self._store(fitted.encode(), "text/html")
                inline += stored_sources(fitted)
            elif limit.kind == "picture" and value == self._article["picture"]:
                pictures[name] = await self._fit_featured_image(name, value, limit)
            elif limit.kind == "text" and limit.chars_max and text_length(value) > limit.chars_max:
                texts[name] = shorten(value, limit.chars_max)
                self.losses.append(f"The {name} is shortened from {text_length(value)} characters to: {texts[name]}")
        return StepCopy(texts=texts, pictures=pictures, html=html, inline=inline, changes=self._changes)

    async def _fit_html(self, html: str, limit: ArgumentLimits) -> str:
        pictures = await self._fit_inline_pictures(html, limit)
        fitted, markup, form = await asyncio.to_thread(_fitting_markup, html, self._article["url"], pictures, limit)
        length = length_with_urls(fitted, URL_CHARS)
        styling = "the least styling, so that it fits" if form.is_lean else "plain styling instead of the site's"
        self._changes.append(f"The copy has {styling}. Its HTML has up to {length:,} characters.")
        if markup.unlinked:
            links = f"{markup.unlinked} {plural('link', markup.unlinked)}"
            self._changes.append(f"It has plain text for {links} that would work only on the article's own page.")
        removed = f"The system removes {len(markup.addresses)} {plural('link', len(markup.addresses))} to other sites"
        if markup.addresses and form.lists_addresses:
            self._changes.append(f"{removed}, so the copy ends with their addresses as numbered notes.")
        elif markup.addresses:
            self.losses.append(f"{removed}, and their addresses do not fit its limit. Readers get only their text.")
        if markup.missing:
            self.losses.append(f"The copy lacks what only the site can show: {list_first(markup.missing, _NAMED_MAX)}.")
        return fitted

    async def _fit_inline_pictures(self, html: str, limit: ArgumentLimits) -> dict[str, str]:
        """Return the new source of each picture that the copy keeps."""
        sources = picture_sources(html)
        kept = {source: source for source in sources if hosted_url(source, limit.hosts)}
        if (count := len(sources) - len(kept)) > PICTURES_MAX:
            detail = f"the article has {count} pictures, and a step uploads at most {PICTURES_MAX}"
            raise IntakeRefused("payload_too_large", detail=detail)
        for number, source in enumerate(sources, start=1):
            if source in kept:
                continue
            read = self._read_picture(absolute_url(self._article["url"], source))
            try:
                kept[source] = await self._fit_picture(f"Picture {number}", read, limit)
            except UnusablePicture as reason:
                self.losses.append(f"Picture {number} is missing from the copy, because {reason}.")
        return kept

    async def _fit_featured_image(self, name: str, reference: str, limit: ArgumentLimits) -> str:
        try:
            return await self._fit_picture(f"The {name}", self._env.performer.ports.artifacts.get(reference), limit)
        except UnusablePicture as reason:
            raise IntakeRefused("not_an_image", detail=f"the featured image cannot be its {name}: {reason}") from None

    async def _fit_picture(self, label: str, read: Awaitable[bytes | DownloadFailed], limit: ArgumentLimits) -> str:
        """Return the reference of a file that the system accepts. Raises UnusablePicture."""
        content = await self._env.performer.read(read)
        if isinstance(content, CannotTell):
            raise UnusablePicture(f"it could not be read ({content.code})")
        if isinstance(content, DownloadFailed):
            raise UnusablePicture(content.reason)
        stripped = await asyncio.to_thread(without_metadata, content)
        if stripped != content and _NO_METADATA not in self._changes:
            self._changes.append(_NO_METADATA)
        content = stripped
        if problem := picture_problem(content, limit.formats, limit.bytes_max):
            converted = await asyncio.to_thread(convert_picture, content, limit.formats, limit.bytes_max)
            content = converted.content
            if converted.was_animated:
                self.losses.append(f"{label} shows only the first frame of its animation, because {problem}.")
            else:
                self._changes.append(f"{label} becomes {converted.description}, because {problem}.")
        return await self._store(content, image_type(content) or "")

    async def _store(self, content: bytes, media_type: str) -> str:
        artifacts = self._env.performer.ports.artifacts
        assert isinstance(artifacts, WritableArtifacts), "a worker's store is writable"
        return ARTIFACT + await artifacts.put(content, media_type=media_type, now_ms=self._env.clock.now_ms())


def _fitting_markup(
    html: str, url: str, pictures: Mapping[str, str], limit: ArgumentLimits
) -> tuple[str, PlainMarkup, _Form]:
    """Return the first form of the copy that fits. Styling goes before addresses do. Raises IntakeRefused."""
    for form in _FORMS:
        markup = plain_markup(
            html, url, pictures, is_lean=form.is_lean, link_hosts=limit.link_hosts, lists_addresses=form.lists_addresses
        )
        for fitted in (markup.html, without_optional_end_tags(markup.html)) if form.is_lean else (markup.html,):
            length = length_with_urls(fitted, URL_CHARS)
            if limit.chars_max is None or length <= limit.chars_max:
                return fitted, markup, form
    raise _too_long(length, limit)


def _too_long(length: int, limit: ArgumentLimits) -> IntakeRefused:
    assert limit.chars_max is not None
    detail = (
        f"its copy is {length - limit.chars_max:,} characters too long: the HTML has {length:,}, and the limit is "
        f"{limit.chars_max:,}. Shorten or split the article"
    )
    if limit.setting:
        detail += f", or ask an operator to raise {limit.setting}"
    return IntakeRefused("payload_too_large", detail=detail)
