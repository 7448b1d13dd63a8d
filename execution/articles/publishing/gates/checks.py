"""Checks that the validation gate runs on the frozen article, without any I/O.

A finding opens a review, where an operator continues or abandons the publication. A missing optional field is a finding
only if the site requires it.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, Final
from urllib.parse import urldefrag, urlsplit

from _remit.error_codes import ErrorCode
from execution.articles.publishing.content.content import ParsedContent, parse_content
from execution.articles.publishing.content.picture_markup import image_sources
from execution.articles.publishing.params import PublishParams
from execution.articles.text.elements import count_nested_links
from execution.articles.text.json_ld.documents import documents_in
from execution.articles.text.json_ld.essentials import problems_of
from execution.articles.text.lint import is_image_reference, lint
from execution.articles.text.outline import parse_outline
from execution.articles.text.slugs import is_slug
from execution.core.definition import CheckFinding
from execution.text.invisible_chars import suspicious_characters

TITLE_CHARS_MAX: Final = 200
LISTED_MAX: Final = 10
"""The most findings of one kind that are reported."""
_OTHER_SCHEMES: Final = frozenset({"mailto", "tel"})


def article_findings(params: PublishParams, html: str, *, with_lint: bool = True) -> tuple[CheckFinding, ...]:
    """Return the problems of the frozen article. `with_lint` includes the blocking content warnings."""
    reading = parse_content(html)
    documents = [params.structured_data] if params.structured_data else documents_in(html)
    return (
        *_title_findings(params),
        *_invisible_char_findings("title", params.title),
        *_slug_findings(params),
        *_content_findings(reading, html),
        *(_lint_findings(params, html) if with_lint else ()),
        *_link_findings(params, reading, set(filter(is_image_reference, image_sources(html)))),
        *_structured_data_findings(documents, html),
        *_missing_field_findings(replace(params, structured_data=documents)),
    )


def _title_findings(params: PublishParams) -> Iterator[CheckFinding]:
    if not params.title.strip():
        yield CheckFinding(code="title_missing", where="title")
    if len(params.title) > TITLE_CHARS_MAX:
        yield CheckFinding(
            code="title_too_long",
            where="title",
            detail=f"{len(params.title)} characters; the limit is {TITLE_CHARS_MAX}",
        )


def _invisible_char_findings(where: str, text: str) -> Iterator[CheckFinding]:
    for found in suspicious_characters(text)[:LISTED_MAX]:
        yield CheckFinding(code="hidden_character", where=where, detail=f"{found.name} at {found.position}")


def _slug_findings(params: PublishParams) -> Iterator[CheckFinding]:
    if params.post_id is None and not is_slug(params.slug):  # an existing post keeps the slug it has
        yield CheckFinding(code="slug_invalid", where="slug")
        yield from _invisible_char_findings("slug", params.slug)


def _content_findings(reading: ParsedContent, html: str) -> Iterator[CheckFinding]:
    if not reading.text and not reading.shows and not parse_outline(html).dynamic:
        yield CheckFinding(code=ErrorCode.CONTENT_EMPTY, where="content")
    if len(reading.links) > 1 and count_nested_links(html):
        detail = "The content has one link inside another. Remove one of the two."
        yield CheckFinding(code="markup_broken", where="content", detail=detail)


def _lint_findings(params: PublishParams, html: str) -> Iterator[CheckFinding]:
    for notice in lint(html, params.content_format):
        if notice.blocking:
            yield CheckFinding(code=notice.code, where="content", detail=notice.message)


def _link_findings(params: PublishParams, reading: ParsedContent, stored: set[str]) -> Iterator[CheckFinding]:
    only_https = "links_https" in params.require
    named = [
        (where, link) for where, link in _links_by_field(params, reading) if where != "content" or link not in stored
    ]
    broken = [(where, link) for where, link in named if not is_link(link, absolute=where == "sources")]
    for where, link in broken[:LISTED_MAX]:
        yield CheckFinding(code="link_invalid", where=where, detail=link[:200])
    plain = [(where, link) for where, link in named if only_https and link.lower().startswith("http:")]
    for where, link in plain[:LISTED_MAX]:
        yield CheckFinding(code=ErrorCode.LINK_NOT_HTTPS, where=where, detail=link[:200])


def _links_by_field(params: PublishParams, reading: ParsedContent) -> tuple[tuple[str, str], ...]:
    content = [("content", link) for link in reading.links if not _is_inline_image(link)]
    return tuple(dict.fromkeys([*content, *(("sources", link) for link in params.sources)]))


def external_urls(params: PublishParams, html: str) -> dict[str, str]:
    """Map each URL of another page, without its fragment, to the first field that links to it."""
    found: dict[str, str] = {}
    for where, link in _links_by_field(params, parse_content(html)):
        if is_link(link, absolute=True):
            found.setdefault(urldefrag(link).url, where)
    return {address: where for address, where in found.items() if address.rstrip("/") != params.url.rstrip("/")}


def _is_inline_image(link: str) -> bool:
    return link.strip().lower().startswith("data:image/")


def is_link(link: str, *, absolute: bool) -> bool:
    """Whether this is an http(s) URL or, unless `absolute`, a relative URL, an anchor, mailto or tel."""
    if not link or any(char.isspace() or not char.isprintable() for char in link):
        return False
    try:
        parts = urlsplit(link)
        parts.port  # noqa: B018 - a malformed port shows only when it is read
    except ValueError:
        return False
    if parts.scheme in ("http", "https"):
        return bool(parts.hostname)
    return not absolute and (parts.scheme in _OTHER_SCHEMES or not parts.scheme)


def _structured_data_findings(documents: list[Any], html: str) -> Iterator[CheckFinding]:
    for problem in problems_of(documents, html)[:LISTED_MAX]:
        yield CheckFinding(code="structured_data_invalid", where="structured_data", detail=problem)


_PRESENT: Final[dict[str, Callable[[PublishParams], bool]]] = {
    "featured_image": lambda params: bool(params.featured_image),
    "meta_description": lambda params: bool(params.meta_description.strip()),
    "sources": lambda params: bool(params.sources),
    "structured_data": lambda params: bool(params.structured_data),
}


def _missing_field_findings(params: PublishParams) -> Iterator[CheckFinding]:
    for name, is_present in _PRESENT.items():
        if name in params.require and not is_present(params):
            yield CheckFinding(code=ErrorCode.REQUIRED_FIELD_MISSING, where=name)
