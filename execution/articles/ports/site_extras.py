"""Optional abilities of a site's adapter. The publishing saga uses each one if the adapter has it."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from execution.articles.ports.wordpress import WordPress
from execution.core.outcomes import CannotTell, Receipt
from execution.core.request import Prepared
from execution.ports.media import LibraryImage

DELETED: Final = "deleted"
"""A key in the `Receipt.data` of a draft that is known to be deleted permanently."""


@runtime_checkable
class DeletesDrafts(Protocol):
    """A site on which a draft need not stay in the trash."""

    def delete_draft(self, *, post_id: str, expected_version: str) -> Prepared:
        """Like `trash`, and then delete the draft permanently if it still has that version."""
        ...


@runtime_checkable
class MovesUploads(Protocol):
    """A site that attaches an uploaded file to the post in which it was uploaded."""

    async def trash_and_move_uploads(
        self, *, post_id: str, expected_version: str, media_ids: Collection[str], to_post_id: str
    ) -> Prepared:
        """Like `trash`. Those of these files that the post has are first given to the other. Raises Unprepared."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Move:
    """Where a file belongs. Visitors can list it if it is not private, and its post is public or it has none."""

    media_id: str
    post_id: str = ""
    is_private: bool = False


@runtime_checkable
class HidesUploads(Protocol):
    """A site that keeps a file from visitors' lists while it is private, or attached to a post that is not public."""

    async def own_uploads(self, media_ids: Sequence[str]) -> tuple[LibraryImage, ...] | CannotTell:
        """Return those of these files that Remit has uploaded, and that the account may change."""
        ...

    def then_attach(self, creation: Prepared, media_ids: Sequence[str]) -> Prepared:
        """Extend the request that creates a draft, so that it also tries to attach these private files to it."""
        ...

    def then_detach(self, write: Prepared, media_ids: Sequence[str]) -> Prepared:
        """Extend the request that publishes a post, so that it also tries to detach these files from it."""
        ...

    def after_moves(self, write: Prepared, moves: Sequence[Move]) -> Prepared:
        """Extend a request, so that it is sent only once these files have been moved. Its digest stays the same."""
        ...


@runtime_checkable
class RedirectsPosts(Protocol):
    """A site that may be able to send the readers of an unpublished post to another page."""

    async def can_redirect(self, *, post_id: str) -> bool | CannotTell:
        """Return whether Remit's plugin offers that for this post."""
        ...

    def unpublish_and_redirect(self, *, post_id: str, target: str) -> Prepared:
        """Like `unpublish`. The post's URL redirects to the target until the post is published again."""
        ...


@runtime_checkable
class KeepsKeyStrategy(Protocol):
    """A site whose key strategy can change while a command waits."""

    def after_draft(self, draft: Receipt, *, is_audit: bool) -> WordPress:
        """Return the site with the strategy of this draft, which decides the bytes of the approved request."""
        ...


@runtime_checkable
class ReadsAhead(Protocol):
    """A site that can read many posts in one request."""

    async def read_ahead(self, post_ids: Sequence[str]) -> None:
        """Read the first post, and others that will be needed soon. A failure is left to the later reads."""
        ...


@runtime_checkable
class TranslatesTags(Protocol):
    """The terms of one language of a site."""

    async def create_tag_in_language(self, name: str) -> Prepared:
        """Like `create_tag`, for a name that another language may have too. Raises Unprepared."""
        ...
