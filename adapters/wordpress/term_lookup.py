"""Resolve category and tag names to WordPress term IDs.

The REST API has no exact lookup by name: `search` matches substrings of the stored HTML. A taxonomy that fits on one
page is read in one request. In a larger one, tags are first requested by their likely slugs, and each remaining name
is searched for page by page. Names are always compared here, ignoring case, entities and repeated spaces.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import UnreadableResponse, integer_field, text_field
from adapters.wordpress.text_fields import plain_text
from capabilities.strict_json import JsonValue
from execution.articles.ports.terms import TermMatch
from execution.core.outcomes import CannotTell

PER_PAGE: Final = 100
PAGES_MAX: Final = 200
DEPTH_MAX: Final = 20
SEARCHES_AT_ONCE: Final = 4
SLUG_QUERY_BYTES_MAX: Final = 1_500
_SPELLED_VARIOUSLY: Final = re.compile(r"""[&<>"'%\\]""")

ListPage = Callable[[str, dict[str, str]], Awaitable[list[JsonValue] | CannotTell]]


@dataclass(frozen=True, slots=True)
class _Term:
    term_id: int
    name: str
    parent: int
    slug: str = ""


def _normalized_name(name: str) -> str:
    return plain_text(name).lower()


def _path_key(path: str) -> tuple[str, ...]:
    return tuple(part.strip() for part in _normalized_name(path).split(">"))


class TermLookup:
    """One lookup in `categories` or `tags`. It collects the terms it reads and is not reused."""

    def __init__(self, list_page: ListPage, taxonomy: str) -> None:
        self._list_page, self._taxonomy = list_page, taxonomy
        self._terms: dict[int, _Term] = {}
        self._failure: CannotTell | None = None

    async def find(self, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        """Return one match per name, or CannotTell if any read failed."""
        tags = self._taxonomy == "tags"
        if names and await self._read_page({}):
            await (self._read_tags(names) if tags else self._read_categories(names))
        return self._failure or tuple(
            self._match_tag(name) if tags else self._match_category(name, names) for name in names
        )

    async def term_names_by_id(self, ids: Iterable[int]) -> dict[int, str] | CannotTell:
        """Return the names of those terms that exist. A subcategory is named by its path."""
        found = await self._read_by_id(ids)
        return self._failure or {term.term_id: self._category_path_text(term) for term in found}

    async def slug_paths_by_id(self, ids: Iterable[int]) -> dict[int, str] | CannotTell:
        """Return the slugs of those terms that exist, each after those of its ancestors."""
        lineages = [self._term_with_ancestors(term) for term in await self._read_by_id(ids)]
        return self._failure or {terms[-1].term_id: "/".join(term.slug for term in terms) for terms in lineages}

    async def _read_by_id(self, ids: Iterable[int]) -> list[_Term]:
        wanted = sorted(set(ids))
        for start in range(0, len(wanted), PER_PAGE):
            await self._read_page({"include": ",".join(map(str, wanted[start : start + PER_PAGE]))})
        found = [self._terms[term_id] for term_id in wanted if term_id in self._terms]
        await self._read_ancestors(found)
        return found

    async def _read_tags(self, names: tuple[str, ...]) -> None:
        slugs = ",".join(re.sub(r"[\s,]+", "-", _normalized_name(name)) for name in names)
        await self._read_page({"slug": slugs.encode()[:SLUG_QUERY_BYTES_MAX].decode(errors="ignore")})
        await self._search_terms_by_name(name for name in names if self._match_tag(name).term_id is None)

    async def _read_categories(self, names: tuple[str, ...]) -> None:
        leaves = {_path_key(name)[-1] for name in names}
        await self._search_terms_by_name(leaves)
        await self._read_ancestors([term for term in self._terms.values() if _path_key(term.name)[-1] in leaves])

    async def _read_ancestors(self, matches: list[_Term]) -> None:
        for _ in range(DEPTH_MAX):
            unread = sorted({self._term_with_ancestors(term)[0].parent for term in matches} - {0})
            if not unread:
                return
            await self._read_page({"include": ",".join(map(str, unread[:PER_PAGE]))})

    async def _search_terms_by_name(self, names: Iterable[str]) -> None:
        """Search for the longest part of each name that WordPress cannot have stored as an entity."""
        parts = sorted({max(_SPELLED_VARIOUSLY.split(plain_text(name)), key=len).strip() for name in names})
        for start in range(0, len(parts), SEARCHES_AT_ONCE):
            await asyncio.gather(*map(self._search_pages, parts[start : start + SEARCHES_AT_ONCE]))

    async def _search_pages(self, part: str) -> None:
        # X-WP-TotalPages is not used: PHP cannot send it after a plugin has printed something.
        for page in range(1, PAGES_MAX + 1):
            if not await self._read_page({"search": part, "page": str(page)}):
                return
        self._failure = CannotTell(code="too_many_terms")

    async def _read_page(self, query: dict[str, str]) -> bool:
        """Collect one page of terms, and return whether more may follow."""
        query = {**query, "orderby": "id", "context": "view", "_fields": "id,name,parent,slug"}
        rows = self._failure or await self._list_page(self._taxonomy, query)
        if isinstance(rows, CannotTell):
            self._failure = rows
            return False
        try:
            self._terms.update({term.term_id: term for term in map(_parse_term, rows)})
        except UnreadableResponse:
            self._failure = CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        return len(rows) >= PER_PAGE

    def _match_tag(self, name: str) -> TermMatch:
        """Tags with equal names look the same to readers, so the oldest is used."""
        key = _normalized_name(name)
        ids = (term.term_id for term in self._terms.values() if term.name.lower() == key)
        return TermMatch(name=name, term_id=min(ids, default=None))

    def _match_category(self, name: str, listed: tuple[str, ...]) -> TermMatch:
        """Match the end of a path. Among several matches, prefer a child of another listed category.

        A leading `>` anchors the path at the top level.
        """
        found = self._terms_whose_path_ends_with(name)
        if not found:
            return TermMatch(name=name, existing=tuple(sorted(map(self._category_path_text, self._terms.values()))))
        if len(found) > 1:
            others = (self._terms_whose_path_ends_with(other) for other in listed if other != name)
            parents = {terms[0].term_id for terms in others if len(terms) == 1}
            found = [term for term in found if term.parent in parents] or found
        paths = sorted({self._category_path_text(term) if term.parent else f"> {term.name}" for term in found})
        if len(paths) > 1:
            return TermMatch(name=name, candidates=tuple(paths))
        return TermMatch(name=name, term_id=min(term.term_id for term in found))

    def _terms_whose_path_ends_with(self, name: str) -> list[_Term]:
        wanted = _path_key(name)
        named = [term for term in self._terms.values() if term.name.lower().endswith(wanted[-1])]
        paths = {term: _path_key(f"> {self._category_path_text(term)}") for term in named}
        complete = [term for term, path in paths.items() if len(wanted) > 1 and path[1:] == wanted]
        return complete or [term for term, path in paths.items() if path[-len(wanted) :] == wanted]

    def _category_path_text(self, term: _Term) -> str:
        return " > ".join(each.name for each in self._term_with_ancestors(term))

    def _term_with_ancestors(self, term: _Term) -> list[_Term]:
        """Return the ancestors read so far, outermost first, followed by the term."""
        lineage = [term]
        while lineage[0].parent in self._terms and len(lineage) < DEPTH_MAX:
            lineage.insert(0, self._terms[lineage[0].parent])
        return lineage


def _parse_term(row: JsonValue) -> _Term:
    if not isinstance(row, dict):
        raise UnreadableResponse
    return _Term(
        integer_field(row, "id"),
        plain_text(text_field(row, "name")),
        integer_field(row, "parent") if "parent" in row else 0,
        str(row.get("slug", "")),
    )
