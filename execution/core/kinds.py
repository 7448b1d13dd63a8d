"""How each kind of object appears in stored names and receipts.

This is part of the journal's format, so it does not come from the catalog: retention and status must read a command
whose intent is no longer configured. New kinds use the defaults and need no entry.
"""

from dataclasses import dataclass
from typing import Final

ARTICLE: Final = "article"
ARTICLE_LIVE: Final = "publish"
ARTICLE_GONE: Final = frozenset({"gone", "trash"})
DESCRIPTION_DROPPED: Final = "description_dropped"
"""A key in a publication's receipt: the site did not store the approved description, or printed another one."""
STAMPS: Final = "written"
"""A key in the `Receipt.data` of an edit. It holds the stamps of the written fields, as JSON text."""
SEARCH_FIELD: Final = "search result"
"""The field of an edit's preview that shows the article as a search engine would."""
DRAFT_KEPT: Final = "kept"
"""Set in the receipt of a removal step that left the object alone, because someone had worked on it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectKind:
    """The stored conventions of one kind.

    live_status: the `status` in a pivot's receipt while the object is in effect. Only such a kind can be withdrawn;
        any other stays in effect from its pivot on.
    gone_statuses: statuses in which a later version cannot reuse the external object.
    is_implied: statuses and lists do not name the kind, because it was the only one when their format was fixed.
    has_own_presenter: the general wording of a status would be wrong for it.
    """

    resource_prefix: str
    in_workflow_id: bool = True
    live_status: str | None = None
    gone_statuses: frozenset[str] = frozenset()
    is_implied: bool = False
    has_own_presenter: bool = False

    @property
    def can_be_withdrawn(self) -> bool:
        """Whether the object can go out of effect again. Its status then says "live" instead of "verified"."""
        return self.live_status is not None


_KINDS: Final = {
    ARTICLE: ObjectKind(
        resource_prefix="site",
        in_workflow_id=False,
        live_status=ARTICLE_LIVE,
        gone_statuses=ARTICLE_GONE,
        is_implied=True,
        has_own_presenter=True,
    )
}


def kind_of(name: str) -> ObjectKind:
    """Return the conventions of a kind."""
    return _KINDS.get(name) or ObjectKind(resource_prefix=name)
