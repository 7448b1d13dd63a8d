"""What Remit's merges and deletions of terms have done to a post. They are nobody's edit of that post."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Protocol, runtime_checkable

from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.post_fields import changed_fields
from execution.core.outcomes import CannotTell

TAXONOMIES: Final = ("categories", "tags")
TERM_FIELDS: Final = frozenset({*TAXONOMIES, PRIMARY_CATEGORY})
_STATES_MAX: Final = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class TermRemoval:
    """A merge or deletion of a term that the post had.

    field: `categories` or `tags`. heir_id: the term that took its place, or 0. is_heir_added: the post lacked that one.
    """

    field: str
    term_id: int
    name: str
    heir_id: int
    heir_name: str
    is_merge: bool
    is_heir_added: bool
    is_undone: bool


@runtime_checkable
class HasUpkeep(Protocol):
    """A site whose terms and redirects Remit may look after. Without the current plugin, both lists are empty."""

    async def term_removals(self, post_id: str) -> tuple[TermRemoval, ...] | CannotTell:
        """Return the removals of terms that the post had, newest first."""
        ...

    async def redirects_to(self, url: str) -> tuple[str, ...] | CannotTell:
        """Return the paths that Remit's plugin redirects to this URL."""
        ...


def earlier_terms(post: Mapping[str, Any], removals: Sequence[TermRemoval]) -> Iterator[dict[str, Any]]:
    """Yield the values of the `TERM_FIELDS` from which these removals and their undos can have led to the post's.

    The site does not record when an undo ran, so every order is tried, the likeliest first.
    """
    present = {name: sorted(post[name]) for name in TAXONOMIES}
    if PRIMARY_CATEGORY in post:
        present[PRIMARY_CATEGORY] = post[PRIMARY_CATEGORY]
    seen = [present]
    pending = [present]
    while pending and len(seen) < _STATES_MAX:
        later = pending.pop()
        for removal in reversed(removals):
            for terms in _states_before(later, removal):
                if terms not in seen:
                    seen.append(terms)
                    pending.append(terms)
                    yield terms


def changed_by_upkeep(
    post: Mapping[str, Any], stamps: Mapping[str, str], removals: Sequence[TermRemoval]
) -> tuple[str, ...]:
    """Name the fields that no longer have these stamps only because of the removals."""
    of_terms = {name: stamp for name, stamp in stamps.items() if name in TERM_FIELDS}
    changed = changed_fields(post, of_terms)
    unexplained = set(changed)
    for terms in earlier_terms(post, removals):
        unexplained &= set(changed_fields(terms, of_terms))
    return tuple(name for name in changed if name not in unexplained)


def _states_before(terms: Mapping[str, Any], removal: TermRemoval) -> Iterator[dict[str, Any]]:
    """Yield what the post had before the removal, or before its undo. Either may have moved the primary category."""
    ids = set(terms[removal.field])
    added = {removal.heir_id} if removal.is_heir_added else set()
    if removal.is_undone:
        if removal.term_id not in ids:
            return
        ids = (ids - {removal.term_id}) | added
        primary_now, primary_before = removal.term_id, removal.heir_id if removal.is_merge else 0
    else:
        if removal.term_id in ids or removal.heir_id not in {0, *ids}:
            return
        ids = (ids - added) | {removal.term_id}
        primary_now, primary_before = removal.heir_id if removal.is_merge else 0, removal.term_id
    earlier = {**terms, removal.field: sorted(ids)}
    yield earlier
    if removal.field == "categories" and terms.get(PRIMARY_CATEGORY) == primary_now:
        yield earlier | {PRIMARY_CATEGORY: primary_before}
