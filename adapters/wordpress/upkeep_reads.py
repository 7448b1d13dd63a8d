"""Reads what the upkeep connector has done to a post's terms, and which redirects lead to a post."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.wordpress.posts import Post
from adapters.wordpress.rest import WordPressReader, is_blocked_route
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.term_history import TermRemoval, earlier_terms
from execution.core.outcomes import CannotTell

_API: Final = "/wp-json/remit/v1"
_FIELDS: Final = {"category": "categories", "post_tag": "tags"}


async def read_term_removals(read: WordPressReader, post_id: str) -> tuple[TermRemoval, ...] | CannotTell:
    """Implements `HasUpkeep.term_removals`."""
    rows = await _read_list(read, "term-history", {"post": post_id}, "removals")
    try:
        return rows if isinstance(rows, CannotTell) else tuple(map(_parse_removal, rows))
    except KeyError, TypeError, ValueError:
        return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)


async def read_redirects_to(read: WordPressReader, url: str) -> tuple[str, ...] | CannotTell:
    """Implements `HasUpkeep.redirects_to`."""
    rows = await _read_list(read, "redirects-to", {"url": url}, "paths")
    return rows if isinstance(rows, CannotTell) else tuple(map(str, rows))


async def earlier_states(read: WordPressReader, post: Post, version: str) -> list[Post] | CannotTell:
    """Return the post with each set of terms that it can have had, unless its text has changed since the version."""
    if not version.endswith(post.raw_hash):
        return []
    removals = await read_term_removals(read, str(post.post_id))
    if isinstance(removals, CannotTell):
        return removals
    return [_with_terms(post, terms) for terms in earlier_terms(post.values, removals)]


def _with_terms(post: Post, terms: Mapping[str, Any]) -> Post:
    primary = {name: terms[name] for name in (PRIMARY_CATEGORY,) if name in terms}
    return replace(
        post, categories=tuple(terms["categories"]), tags=tuple(terms["tags"]), other={**post.other, **primary}
    )


async def has_version_but_for_upkeep(read: WordPressReader, post: Post, version: str) -> bool | CannotTell:
    """Like `Post.has_version`, but Remit's merges and deletions of terms are no change."""
    if post.has_version(version):
        return True
    if post.has_same_metadata(version):
        return False
    states = await earlier_states(read, post, version)
    return states if isinstance(states, CannotTell) else any(each.has_version(version) for each in states)


async def _read_list(read: WordPressReader, route: str, query: Mapping[str, str], key: str) -> list[Any] | CannotTell:
    document = await read.document(f"{_API}/{route}", query)
    if isinstance(document, CannotTell):
        return [] if is_blocked_route(document) else document
    rows = document.get(key) if isinstance(document, dict) else None
    return rows if isinstance(rows, list) else []


def _parse_removal(row: Mapping[str, Any]) -> TermRemoval:
    return TermRemoval(
        field=_FIELDS[row["taxonomy"]],
        term_id=int(row["term_id"]),
        name=str(row["name"]),
        heir_id=int(row["heir_id"]),
        heir_name=str(row["heir_name"]),
        is_merge=bool(row["is_merge"]),
        is_heir_added=bool(row["is_heir_added"]),
        is_undone=bool(row["is_undone"]),
    )
