"""The categories and tags of a WordPress site: `execution.ports.Terms` over the REST API."""

import json
import re
from collections.abc import Iterable, Mapping
from functools import partial

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, integer_field, parse_object
from adapters.http.system import HttpSystem
from adapters.wordpress.posts import error_code
from adapters.wordpress.refusals import CREATE_TAG, Refusals, classify_refusal
from adapters.wordpress.rest import API, WordPressReader, is_blocked_route
from adapters.wordpress.term_creation import TermCreation
from adapters.wordpress.term_lookup import TermLookup
from adapters.wordpress.text_fields import escape_for_sanitizer, plain_text
from execution.articles.ports.categories import PrimaryCategorySupport
from execution.articles.ports.terms import TermMatch, tag_receipt
from execution.core.outcomes import CannotTell, FailureClass, Landed, Lost, Unprepared, WriteOutcome
from execution.core.request import Prepared


class WordPressTerms:
    """Shares its connections and account with the site's post adapter."""

    def __init__(self, system: HttpSystem, language: str = "") -> None:
        self._system = system
        self._read = WordPressReader(system, language)

    async def find(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        return await self._read.find_terms(taxonomy, names)

    def create_tag(self, name: str) -> Prepared:
        return self._prepare_creation(name, {})

    async def create_tag_in_language(self, name: str) -> Prepared:
        """If another language has the slug, WordPress would report that language's tag as the one it created."""
        query = {"slug": re.sub(r"[\s,]+", "-", plain_text(name)), "context": "view", "_fields": "slug"}
        match await WordPressReader(self._system).list_objects("tags", query):
            case CannotTell() as failed:
                raise Unprepared(FailureClass.TRANSIENT, failed.code, failed.retry_after_s)
            case [{"slug": str(taken)}, *_]:
                return self._prepare_creation(name, {"slug": f"{taken}-{self._read.language['lang']}"})
            case _:
                return self.create_tag(name)

    async def may_create_categories(self) -> bool | CannotTell:
        match await self._read.account():
            case CannotTell() as failed:
                return failed
            case {"capabilities": {"manage_categories": True}}:
                return True
            case _:
                return False

    async def primary_category_support(self) -> PrimaryCategorySupport | CannotTell:
        match await self._read.document("/wp-json/remit/v1/primary-category", {}):
            case CannotTell() as failed if not is_blocked_route(failed):
                return failed
            case {"chosen_by": str(chosen_by)}:
                return PrimaryCategorySupport(has_plugin=True, chosen_by=chosen_by)
            case _:
                return PrimaryCategorySupport(has_plugin=False)

    async def category_labels(self, ids: Iterable[int]) -> Mapping[int, str] | CannotTell:
        return await TermLookup(self._read.list_objects, "categories").term_names_by_id(ids)

    async def category_slugs(self, ids: Iterable[int]) -> Mapping[int, str] | CannotTell:
        return await TermLookup(self._read.list_objects, "categories").slug_paths_by_id(ids)

    def _prepare_creation(self, name: str, more: dict[str, str]) -> Prepared:
        fields = {"name": escape_for_sanitizer(plain_text(name)), **self._read.language, **more}
        body = json.dumps(fields, ensure_ascii=False).encode()
        request = self._system.plan("POST", f"{API}/tags", body)
        return TermCreation(self._system, request, partial(self._classify_and_remember, name), name=plain_text(name))

    def _classify_and_remember(self, name: str, reply: Reply) -> WriteOutcome:
        """The response shows the stored tag but not its language. Reading the post later proves that the tag exists."""
        if reply.status == 201 and not self._read.language:
            tag = parse_object(reply.body)
            if plain_text(str(tag.get("name"))) == plain_text(name):
                self._read.remember_tag(TermMatch(name=name, term_id=integer_field(tag, "id")))
        return classify_term_creation(reply, CREATE_TAG)


def classify_term_creation(reply: Reply, refusals: Refusals) -> WriteOutcome:
    """A term that already exists counts as created. The receipt's `resource_id` ends with its ID."""
    if reply.status == 201:
        return Landed(receipt=tag_receipt(integer_field(parse_object(reply.body), "id")))
    if error_code(reply.body, reply.status) != "term_exists":
        return classify_refusal(reply, refusals)
    match parse_object(reply.body):
        case {"data": {"term_id": int(term_id)}}:
            return Landed(receipt=tag_receipt(term_id))
        case _:
            return Lost(code=ErrorCode.ALREADY_EXISTS)
