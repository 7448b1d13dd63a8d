"""The port through which agents' reads reach a WordPress site."""

from collections.abc import Mapping
from typing import Any, Protocol


class SiteBrowser(Protocol):
    """Finds what is on a site. Methods return a read's result and raise ReadFailed.

    Without `unpublished`, a post that an anonymous visitor cannot read is treated as if it did not exist. Without
    `parts`, so are the parts of the site that are not posts.
    """

    async def post(
        self, reference: str, *, unpublished: bool, own_draft: str = "", parts: bool = False
    ) -> Mapping[str, Any]:
        """Return `LivePost.to_json` for an ID, URL, path, slug or title, or `posts` if it names none or several.

        `own_draft` is the ID of a draft that the caller may read in any case.
        """
        ...

    async def listing(
        self, kind: str, search: str, page: int, *, unpublished: bool, parts: bool = False
    ) -> Mapping[str, Any]:
        """Return one page of posts, pages, parts, categories, tags, authors or media, and `more` if another follows."""
        ...

    async def posts_with_terms(
        self, terms: Mapping[str, str], search: str, page: int, *, unpublished: bool
    ) -> Mapping[str, Any]:
        """Return one page of the posts that have a `category` and a `tag`, each given by its name or ID."""
        ...
