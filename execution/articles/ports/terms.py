"""The port for the categories and tags of one WordPress site."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol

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


def tag_receipt(term_id: int) -> Receipt:
    """Return the receipt of a tag. The prefix keeps its ID distinct from post IDs, which are numbered separately."""
    return Receipt(resource_id=f"tag/{term_id}", data={"status": "exists"})
