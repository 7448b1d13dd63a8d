"""Write a post together with the categories that it is the first to have.

A post's URL can contain its category, so unlike a new tag, a new category must exist when the post goes live. It is
public, so it must not exist before the approval. Both therefore belong to one attempt: the categories are created, and
the post is written with their IDs. The approved digest covers their names in place of those IDs.

The site refuses a second category of one name and parent, so a later attempt can repeat the creation.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply
from adapters.http.writes import HttpWrite, multi_request_bounds
from adapters.wordpress.posts import PRIMARY_FIELD
from adapters.wordpress.refusals import CREATE_CATEGORY
from adapters.wordpress.rest import API, WordPressReader
from adapters.wordpress.term_creation import TermCreation
from adapters.wordpress.terms import classify_term_creation
from adapters.wordpress.text_fields import escape_for_sanitizer
from execution.articles.ports.categories import PRIMARY_CATEGORY, NewCategory
from execution.articles.ports.wordpress import Article
from execution.core.events import canonical
from execution.core.outcomes import CannotTell, FailureClass, Landed, Lost, Unprepared, Unsent, WriteOutcome

CREATIONS_S: Final = 20.0
"""The post's request begins at most this long after the fence. Otherwise the next attempt sends it."""
_Ids = dict[tuple[str, ...], int]
_PostWrite = Callable[[dict[str, Any]], HttpWrite]


async def with_created_categories(read: WordPressReader, article: Article) -> Article | CannotTell:
    """Return the article as a post has it after the write. It differs from any post while a category is missing."""
    if not article.new_categories:
        return article
    ids = await _existing_ids(read, article.new_categories)
    if isinstance(ids, CannotTell):
        return ids
    listed = tuple(each.reference for each in article.new_categories if each.listed_as)
    fields = dict(article.fields)
    for category in article.new_categories:
        if category.is_primary:
            fields[PRIMARY_CATEGORY] = ids.get(category.path, 0)
        if category.listed_as and "categories" in fields:
            fields["categories"] = [*fields["categories"], ids.get(category.path, 0)]
    return replace(article, categories=(*article.categories, *listed), fields=fields, new_categories=())


async def write_with_categories(
    read: WordPressReader, categories: tuple[NewCategory, ...], fields: dict[str, Any], post_write: _PostWrite
) -> HttpWrite:
    """Prepare the write of a post whose `fields` lack these categories. Raises Unprepared."""
    if not categories:
        return post_write(fields)
    ids = await _existing_ids(read, categories)
    if isinstance(ids, CannotTell):
        raise Unprepared(FailureClass.TRANSIENT, ids.code, ids.retry_after_s)
    return _WriteWithCategories(read, categories, ids, fields, post_write)


async def _existing_ids(read: WordPressReader, categories: tuple[NewCategory, ...]) -> _Ids | CannotTell:
    """An earlier attempt, another article or a person may have created some by now."""
    matches = await read.find_terms("categories", tuple(each.reference for each in categories))
    if isinstance(matches, CannotTell):
        return matches
    return {each.path: match.term_id for each, match in zip(categories, matches, strict=True) if match.term_id}


class _WriteWithCategories(HttpWrite):
    """Each request has its own connection, because many hosts close one after a response. Parents come first."""

    def __init__(
        self,
        read: WordPressReader,
        categories: tuple[NewCategory, ...],
        existing: Mapping[tuple[str, ...], int],
        fields: dict[str, Any],
        post_write: _PostWrite,
    ) -> None:
        super().__init__(read.system, multi_request_bounds(read.system.bounds, CREATIONS_S), {}, _classify_creation)
        self._read = read
        self._categories = categories
        self._ids = dict(existing)
        self._fields = fields
        self._post_write = post_write

        # These are never sent. They hold the connections for requests that need IDs which are still unknown.
        self._post_holder = post_write(fields | {"new_categories": list(map(asdict, categories))})
        request = read.system.plan("POST", f"{API}/categories", b"")
        self._turns = {
            each: TermCreation(read.system, request, _classify_creation, name=each.reference)
            for each in categories
            if each.path not in existing
        }

    @property
    def request_digest(self) -> str:
        return self._post_holder.request_digest

    async def connect(self) -> WriteOutcome | None:
        await self.close()
        # With one order of turns, two articles never wait for each other.
        for category in sorted(self._turns, key=lambda each: each.reference.casefold()):
            if failure := await self._turns[category].connect():
                return failure
        return await self._post_holder.connect()

    async def close(self) -> None:
        for holder in (*self._turns.values(), self._post_holder):
            await holder.close()

    async def _send_on_connection(self, deadline_s: float) -> WriteOutcome:
        now_s = asyncio.get_running_loop().time
        until_s = now_s() + deadline_s
        try:
            for category, turn in self._turns.items():
                created = await self._send_over(turn, self._creation(category), until_s - now_s())
                if isinstance(created, Lost):  # harmless, because the post has not been sent
                    return Unsent(code=created.code)
                if not isinstance(created, Landed):
                    return created
                self._ids[category.path] = int(created.receipt.resource_id.rpartition("/")[2])
                if not self.may_write():
                    return Unsent(code=ErrorCode.SEND_BUDGET)
            post = self._post_write(self._fields_with_ids())
            return await self._send_over(self._post_holder, post, until_s - now_s())
        finally:
            await self.close()

    async def _send_over(self, holder: HttpWrite, write: HttpWrite, deadline_s: float) -> WriteOutcome:
        write.take_connection(holder)
        write.written = self.written
        try:
            return await write.send(deadline_s)
        finally:
            await holder.close()

    def _creation(self, category: NewCategory) -> HttpWrite:
        parent_id = self._ids[category.path[:-1]] if category.parent_id is None else category.parent_id
        fields = {"name": escape_for_sanitizer(category.path[-1]), "parent": parent_id, **self._read.language}
        body = canonical(fields).encode()
        return self._read.system.write("POST", f"{API}/categories", body, judge=_classify_creation)

    def _fields_with_ids(self) -> dict[str, Any]:
        listed = [self._ids[each.path] for each in self._categories if each.listed_as]
        fields = self._fields | {"categories": [*self._fields.get("categories", ()), *listed]}
        for category in self._categories:
            if category.is_primary:
                fields[PRIMARY_FIELD] = self._ids[category.path]
        return fields


def _classify_creation(reply: Reply) -> WriteOutcome:
    return classify_term_creation(reply, CREATE_CATEGORY)
