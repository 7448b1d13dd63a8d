"""The pictures that an approver is shown."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capabilities.details import GrantAction
from execution.articles.ports.site_parts import KEPT_FEATURED, PICTURE_FIELD
from execution.articles.text.lint import ARTIFACT
from execution.proposal import CallView


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownPicture:
    """`sha256` names Remit's copy of the file. Without one, the approver can only open `url`."""

    source: str
    url: str
    alt: str | None
    sha256: str | None
    use: str = "in the content"

    @property
    def is_featured(self) -> bool:
        """Whether it is the post's featured image."""
        return self.use in ("featured", KEPT_FEATURED)

    @property
    def is_downloaded(self) -> bool:
        """Whether Remit copied it from an address other than the one that readers get."""
        return bool(self.sha256) and self.source.startswith("http") and self.source != self.url


def featured_among(pictures: Sequence[ShownPicture]) -> ShownPicture | None:
    """Return the featured image, if there is one."""
    return next((each for each in pictures if each.is_featured), None)


def picture_of_call(call: CallView) -> ShownPicture | None:
    """Return the picture whose alt text a call of a plan changes. Only the preview of an edit can name one."""
    stored = ARTIFACT.fullmatch(str(call.arguments.get(PICTURE_FIELD)))
    if call.intent != GrantAction.PUBLISH.action or stored is None:
        return None
    return ShownPicture(use="in the library", source=stored[0], url="", alt=call.title, sha256=stored[1])


def shown_pictures(subject: Mapping[str, Any], proposed: str, live: str) -> tuple[ShownPicture, ...]:
    """Return the subject's pictures, followed by the other images that the content adds.

    Subjects of saga versions 1 and 2 list none, and refer to stored files only.
    """
    from execution.articles.publishing.content.picture_markup import image_sources

    found = [ShownPicture(**fields) for fields in subject.get("pictures", ())]
    # An editor may have replaced the featured image of the waiting draft.
    found = [one for one in found if one.use != "featured" or one.source == subject.get("featured_image")]
    if not found and (stored := ARTIFACT.fullmatch(str(subject.get("featured_image")))):
        found.append(ShownPicture(use="featured", source=stored[0], url="", alt=subject["title"], sha256=stored[1]))
    listed, before = {fields["source"] for fields in subject.get("pictures", ())}, image_sources(live)
    for source, alt in image_sources(proposed).items():
        stored = ARTIFACT.fullmatch(source)
        if source not in listed and (stored or (source not in before and source.startswith(("http", "/")))):
            found.append(ShownPicture(source=source, url=source, alt=alt, sha256=stored[1] if stored else None))
    return tuple(found)
