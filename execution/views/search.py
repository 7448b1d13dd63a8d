"""Finds commands by text and by the state that their status shows, one page at a time."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from execution.core.command import Command
from execution.core.states import State
from execution.store.commands import registry
from execution.store.commands.attachments import readable_params
from execution.store.commands.registry import PageCursor
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.store.objects.search import (
    OPEN,
    SearchCandidate,
    candidates,
    exact_matches,
    fold_text,
    text_of_command,
    with_plain_i,
)
from execution.views.summary import summarize_saga

SCANNED_MAX: Final = 10_000
LOADED_MAX: Final = 500
"""A page ends after scanning or loading this many commands, even if it is not full."""
SCANNED_AFTER_EXACT_MAX: Final = 100
"""A first page that has exact matches checks only this many other commands."""
_ID_WORD_CHARS_MIN: Final = 6
"""A shorter word would occur in random IDs by chance."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchCriteria:
    """Selects commands. An empty field matches everything.

    text: words that must all occur in the title, the object's name, the request ID, the reason or the command's ID.
    state: a status state, or `open`. NEEDS_REVIEW selects every command with an open review.
    workflows: objects that the text names exactly. Their commands come first, however old they are.
    latest_only: only the newest command of each object.
    visible: only the commands for which it returns True.
    """

    tenant: str
    text: str = ""
    state: str = ""
    site: str = ""
    principal: str = ""
    object_kind: str = ""
    object_id: str = ""
    workflows: frozenset[str] = frozenset()
    latest_only: bool = False
    visible: Callable[[Command | None], bool] | None = None


def search(
    conn: Connection, wanted: SearchCriteria, limit: int, after: PageCursor | None = None
) -> tuple[list[str], PageCursor | None]:
    """Return the IDs of matching commands, newest first, and where to continue if older ones remain."""
    named = exact_matches(conn, wanted.tenant, wanted.text, wanted.workflows, limit)
    first = [row.command_id for row in named if _matches_columns(row, wanted) and _matches_status(conn, row, wanted)]
    found, words, loaded = [] if after else list(first), search_words(wanted.text), 0
    scanned_max = min(SCANNED_AFTER_EXACT_MAX, SCANNED_MAX) if found else SCANNED_MAX
    for scanned, row in enumerate(_candidates_with_words(conn, wanted, words, after)):
        if scanned and (len(found) >= limit or scanned >= scanned_max or loaded >= max(limit, LOADED_MAX)):
            return found, after
        if row.command_id not in first and _matches_columns(row, wanted) and _matches_words(conn, row, words):
            loaded += 1
            if _matches_status(conn, row, wanted):
                found.append(row.command_id)
        after = PageCursor(created_at_ms=row.created_at_ms, command_id=row.command_id)
    if words and wanted.visible is not None and len(found) >= limit:
        return found, after  # otherwise the link to a next page would reveal that a hidden command matches
    return found, None


def _candidates_with_words(
    conn: Connection, wanted: SearchCriteria, words: list[str], after: PageCursor | None
) -> Iterator[SearchCandidate]:
    text = None
    if words:
        from execution.store.commands.search_query import TextQuery  # `remit ls` starts faster without it

        text = TextQuery(words=words, id_words=[word for word in words if len(word) >= _ID_WORD_CHARS_MIN])
    return candidates(conn, wanted.tenant, wanted.state, wanted.principal, after, text)


def _matches_columns(row: SearchCandidate, wanted: SearchCriteria) -> bool:
    names = ("tenant", "site", "principal", "object_kind", "object_id")
    return all(getattr(wanted, name) in ("", getattr(row, name)) for name in names)


def _matches_words(conn: Connection, row: SearchCandidate, words: list[str]) -> bool:
    if not words:
        return True
    text = searchable_text(row.object_id, readable_params(conn, row.command_id, row.params))
    return all(word in text or (len(word) >= _ID_WORD_CHARS_MIN and word in row.command_id.lower()) for word in words)


def search_words(text: str) -> list[str]:
    """Split a query into the words to look for in `searchable_text`."""
    return with_plain_i(fold_text(text)).split()


def searchable_text(object_id: str, params: str) -> str:
    """Return a command's title, object name, slug, request ID and reason, ignoring case and Unicode composition."""
    return with_plain_i(text_of_command(object_id, json.loads(params or "{}")))


def _matches_status(conn: Connection, row: SearchCandidate, wanted: SearchCriteria) -> bool:
    if wanted.visible is not None and not wanted.visible(registry.find(conn, row.command_id)):
        return False
    if wanted.latest_only:
        newest = object_history.newest_root(conn, row.tenant, row.workflow_id)
        if newest is None or newest.command_id != row.command_id:
            return False
    if not wanted.state:
        return True
    saga = registry.load_saga(conn, row.command_id)
    if wanted.state == State.NEEDS_REVIEW:
        return any(review.closed_at_ms is None for review in saga.reviews)
    return not saga.root.is_terminal if wanted.state == OPEN else summarize_saga(saga, None, None).word == wanted.state
