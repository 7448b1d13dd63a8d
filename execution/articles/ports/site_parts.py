"""The texts of a site that are not posts: synced patterns, templates, menus, widgets, terms and the site's title.

A part is read and edited like a post. Its ID is `KIND:KEY`, such as `pattern:12`. The content of `media:12` is the
alt text of that picture in the library.
"""

from collections.abc import Mapping
from typing import Final, Protocol

from execution.articles.ports.live_post import LivePost
from execution.core.outcomes import CannotTell, Receipt
from execution.core.request import Prepared

MEDIA: Final = "media"
PART_NAMES: Final = {
    "pattern": "synced pattern",
    "template-part": "template part",
    "template": "template",
    "navigation": "navigation menu",
    "widget": "widget",
    "menu-item": "menu item",
    "category": "category",
    "tag": "tag",
    "site": "site title and tagline",
    MEDIA: "picture's alt text",
}
TERM_KINDS: Final = ("category", "tag")
PLAIN_KINDS: Final = (*TERM_KINDS, "menu-item", "site", MEDIA)
"""Their content is a line of text, which cannot hold blocks."""
ALTERED: Final = "altered"
"""A key in the `Receipt.data` of a part's write. It lists the other fields that the site changed, joined by commas."""
CUSTOMIZED: Final = "Saving this makes a copy of the theme's version, which updates of the theme no longer change."
ALT_TEXT_REACH: Final = (
    "featured images and later insertions, but not to posts that already have the picture in their content"
)
PICTURE_FIELD: Final = "picture"
"""In a plan's preview of an alt text, the field with the reference of Remit's copy of the picture."""
TEXT_FIELD: Final = "text that becomes public"
FIGURES_FIELD: Final = "ratings and prices in the structured data (not checked)"
"""Further fields in a plan's preview of an edit."""
TEXT_NOTES_FIELD: Final = "may not read as written"
"""The label of the notes on the text of an edit in a plan."""
UNCHANGED_SUFFIX: Final = ", unchanged"
"""Ends the name of such a field if the edit makes its value public without writing it."""
KEPT_FEATURED: Final = "featured, unchanged"
"""The `use` of the featured image that a hidden post already has, among the pictures of a request to publish it."""
UNSAVABLE: Final = "account_cannot_save"
"""A key in the read of a post or part. For each text, it names the markup that Remit's account could not write."""


def part_kind(post_id: str) -> str:
    """Return the kind of part that an ID names, or an empty string for anything else."""
    kind, _, key = post_id.partition(":")
    return kind if kind in PART_NAMES and key else ""


def writable_fields(kind: str) -> tuple[str, ...]:
    """Return the fields that an edit of such a part can write."""
    if kind in TERM_KINDS:
        return ("title", "content", "slug")
    return ("content",) if kind in ("widget", "menu-item", MEDIA) else ("title", "content")


class SiteParts(Protocol):
    """The parts of one site. `values` are raw, by the names in `writable_fields`."""

    async def read(self, part_id: str) -> LivePost | CannotTell | None:
        """Return the part as it is now, or None if the site does not show such a part."""
        ...

    async def obstacle(self, part: LivePost, values: Mapping[str, str]) -> str | CannotTell:
        """Say why the site would not store these values as they are, or return an empty string."""
        ...

    async def write(self, part_id: str, values: Mapping[str, str]) -> Prepared:
        """Prepare the write of these fields. Raises Unprepared."""
        ...

    def stamps(self, values: Mapping[str, str]) -> dict[str, str]:
        """Hash each value, ignoring the differences in spelling that the site makes when it stores one."""
        ...

    def receipt(self, part: LivePost) -> Receipt:
        """Describe the part for the journal."""
        ...
