"""The port for the categories and tags of one WordPress site."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, Protocol

from execution.core.editor_changes import TAG_IDS
from execution.core.outcomes import CannotTell, Receipt
from execution.core.request import Prepared

TERM_IDS: Final = "term_ids"
"""A key in a draft's receipt, which holds `Article.term_ids` as JSON."""
WRITTEN_TERMS: Final = "written_terms"
"""A key in a publication's receipt: JSON with the IDs that the post got, for each taxonomy that was written."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TermMatch:
    """The result of looking up one name.

    term_id: None if no term matches or several do. candidates: the full paths of the matches, if there are several.
    existing: for an unknown category, the site's categories, or some of them if there are many.
    """

    name: str
    term_id: int | None = None
    candidates: tuple[str, ...] = ()
    existing: tuple[str, ...] = ()


class SiteTerms(Protocol):
    """Looks up categories and tags by name, and creates tags."""

    async def find(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        """Return one match per name, in order. `taxonomy` is `categories` or `tags`.

        Case is ignored. A category can be given as a path, such as `Tulips > Care`.
        """
        ...

    def create_tag(self, name: str) -> Prepared:
        """Prepare the creation of a tag. The site refuses a second tag of that name, so repeating it is safe."""
        ...


def known_term_ids(draft: Receipt | None, revision: Mapping[str, Any]) -> dict[str, dict[str, int]]:
    """Return `Article.term_ids`. Once the draft has a term, its name stands for that term."""
    known: dict[str, dict[str, int]] = json.loads(str(draft.data.get(TERM_IDS, "{}"))) if draft else {}
    if "tags" in revision.get("changed", ()):
        known["tags"] = revision.get(TAG_IDS, {})
    return known


def tag_receipt(term_id: int) -> Receipt:
    """Return the receipt of a tag. The prefix keeps its ID distinct from post IDs, which are numbered separately."""
    return Receipt(resource_id=f"tag/{term_id}", data={"status": "exists"})
