"""Finds the articles and the upkeep of a site that keep one another from being undone, because they share a term."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from execution.articles.status.term_use import ArticleTerms, UpkeepTerms, article_terms, upkeep_terms, waiting_terms
from execution.core.calls.undo import undoes
from execution.core.command import Command, SagaState, parse_params
from execution.core.root_kinds import Kind
from execution.core.states import State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by

_SEARCHED_MAX: Final = 500
_Terms = ArticleTerms | UpkeepTerms


@dataclass(frozen=True, slots=True, kw_only=True)
class TermObstacles:
    """`undoable` make way once they are undone. `lasting` do not, or have no undo.

    `suspects` have restored a deleted term, and the journal does not tell to which posts.
    """

    undoable: list[Command] = field(default_factory=list)
    lasting: list[Command] = field(default_factory=list)
    suspects: list[Command] = field(default_factory=list)


def term_obstacles(conn: Connection, originals: Sequence[SagaState]) -> TermObstacles:
    """The result includes what is in the way of the obstacles' own undos."""
    found = TermObstacles()
    own_ids = {each.root.command_id for each in originals}
    for site in {each.root.site for each in originals}:
        blocked = [(each.root, _terms_of(conn, each)) for each in originals if each.root.site == site]
        since_ms = min(root.completed_at_ms or 0 for root, _ in blocked)
        for later in _later_commands(conn, blocked[0][0].tenant, site, since_ms):
            root = later.root
            if root.command_id in own_ids or undone_by(conn, root):
                continue
            terms = _terms_of(conn, later)
            start_ms = _start_of_effect_ms(conn, root)
            earlier = [each for other, each in blocked if start_ms < _order(other) < _order(root)]
            if not any(_is_in_the_way(terms, each) for each in earlier):
                is_restoration = root.is_undo and isinstance(terms, UpkeepTerms) and terms.created
                if is_restoration and any(isinstance(each, ArticleTerms) for each in earlier):
                    found.suspects.append(root)
            elif root.is_undo or not root.is_terminal or (isinstance(terms, ArticleTerms) and _is_new_post(later)):
                found.lasting.append(root)
            else:
                found.undoable.append(root)
                blocked.append((root, terms))
    return found


def _is_in_the_way(later: _Terms, earlier: _Terms) -> bool:
    match earlier, later:
        case ArticleTerms(), UpkeepTerms():
            own = earlier.before | earlier.after
            return bool((later.removed | later.heirs_taken) & own or later.created & earlier.former)
        case UpkeepTerms(), ArticleTerms():
            return bool(earlier.heirs & (later.before - later.after) or earlier.created & (later.after - later.before))
        case UpkeepTerms(), UpkeepTerms():
            return bool((earlier.heirs | earlier.created) & (later.removed | later.heirs))
        case _:
            return False  # two commands on one article are compared by their fields


def _terms_of(conn: Connection, saga: SagaState) -> _Terms:
    if not saga.kind.writes_article:
        return upkeep_terms(conn, saga)
    if saga.root.is_terminal:
        return article_terms(conn, saga)
    return ArticleTerms(before=frozenset(), after=waiting_terms(saga))


def _is_new_post(saga: SagaState) -> bool:
    """Its undo leaves a draft, which keeps the terms."""
    return parse_params(saga.root.params)["plan"].get("post_id") is None


def _start_of_effect_ms(conn: Connection, root: Command) -> float:
    """An undo matters only to what ran after its original. For anything earlier, the two cancel out."""
    original_id = undoes(root)
    original = registry.find(conn, original_id) if original_id else None
    return _order(original) if original else 0


def _order(root: Command) -> float:
    return root.completed_at_ms or math.inf


def _later_commands(conn: Connection, tenant: str, site: str, since_ms: int) -> Iterator[SagaState]:
    """Yield what has succeeded on the site since then, oldest first, and then its waiting articles."""
    ended = registry.RootFilter(tenant=tenant, site=site, states=frozenset({State.SUCCESS}), ended_since_ms=since_ms)
    roots, _ = registry.page_of_roots(conn, ended, limit=_SEARCHED_MAX)
    unfinished = registry.RootFilter(tenant=tenant, site=site, unfinished=True)
    waiting, _ = registry.page_of_roots(conn, unfinished, limit=_SEARCHED_MAX)
    for root in (*sorted(roots, key=_order), *(each for each in waiting if each.saga_kind is Kind.ARTICLE)):
        yield registry.load_saga(conn, root.command_id)
