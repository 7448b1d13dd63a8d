"""Reads everything that a lookup could match. A search that cannot reach the end fails, so it never proves absence."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from typing import Any, Final

from execution.core.outcomes import FailureClass, Unprepared
from server.intents.declared.expressions import Expression, Scope, evaluate, holds, reads, roots
from server.intents.declared.outcomes import is_found
from server.intents.declared.schema import Lookup
from server.intents.declared.systems import Connection

_NEXT_LINK: Final = re.compile(r'<([^<>]*)>[^<]*?;\s*rel\s*=\s*(?:"(?:[^"]* )?)?next(?![\w-])', re.IGNORECASE)
_SIGNS_OF_MORE: Final = re.compile(
    r"has_?(more|next(_?page)?)|(@odata\.)?next_?(cursor|link|url|(page)?_?(token)?)", re.I
)
_ENVELOPES: Final = ("meta", "links", "_links", "paging", "pagination", "response_metadata")


async def candidates(lookup: Lookup, connection: Connection, scope: Scope) -> AsyncIterator[Scope]:
    """Yield a scope with `item` for the one object or for each listed item. Raises Unprepared."""
    position: dict[str, Any] = {"page": lookup.first_page, "offset": 0, "cursor": None}
    target, previous = None, None
    for index in range(lookup.pages_max):
        response = await connection.read(lookup, {**scope, **position}, target)
        page = response.added_to({**scope, **position})
        if not is_found(lookup, connection.system, page, response, one_object=not lookup.items):
            _require(index == 0 or _is_numbered(lookup), "lookup_incomplete")
            return
        if not lookup.items:
            yield _one_object(lookup, page)
            return
        items = [] if response.status == 204 else evaluate(lookup.items, page)
        _require(isinstance(items, list), "lookup_items_not_a_list")
        _require(not items or items != previous, "lookup_page_repeated")
        for item in items:
            yield {**page, "item": item}
        following = _following(lookup, page, items)
        if following is None:
            return
        if not (lookup.cursor or _is_numbered(lookup)):
            target = connection.target_of(str(following), lookup, page)
        position = {"page": page["page"] + 1, "offset": page["offset"] + len(items), "cursor": following}
        previous = items
    _require(False, "lookup_pages_max_reached")


def _one_object(lookup: Lookup, page: Scope) -> Scope:
    item = evaluate(lookup.item, page)
    if lookup.match and reads(lookup.match, "item", "body"):
        _require(page["body"] is not None or item is not None or page["text"].strip() == "null", "unexpected_response")
        by_field = any(name[0] == "item" and name[1:] for name in Expression(lookup.match).references())
        _require(not (by_field and isinstance(item, list)), "lookup_needs_items")
    return {**page, "item": item}


def _is_numbered(lookup: Lookup) -> bool:
    return not roots(lookup.templates()).isdisjoint({"page", "offset"})


def _following(lookup: Lookup, page: Scope, items: list[Any]) -> object:
    """Return the next page's cursor or link, True if it is numbered, or None after the last page."""
    if lookup.more and not holds(lookup.more, page):
        return None
    if source := lookup.cursor or lookup.next_url:
        following = evaluate(source, page)
    elif _is_numbered(lookup):
        return True if items or lookup.more else None
    else:
        following = link[1] if (link := _NEXT_LINK.search(page["headers"].get("link", ""))) else None
        _require(following or _total(page) <= page["offset"] + len(items), "lookup_incomplete")
    _require(following or not (lookup.more or _announces_more(page["body"])), "lookup_incomplete")
    return following or None


def _total(page: Scope) -> int:
    """Return the number of items that the response says exist. A `total` without paging fields may be a price."""
    body = page["body"] if isinstance(page["body"], dict) else {}
    totals = [page["headers"].get(name) for name in ("x-total-count", "x-total")]
    for table in (body, *(body[name] for name in _ENVELOPES if isinstance(body.get(name), dict))):
        paged = table is not body or table.keys() & {"page", "offset", "limit", "startAt"}
        totals += [table.get(name) for name in ("total_count", "totalCount", *(("total",) if paged else ()))]
    return max((int(total) for total in map(str, totals) if total.isdecimal()), default=0)


def _announces_more(body: object) -> bool:
    """Recognize common paging fields, in case the declaration overlooks or misspells them."""
    return isinstance(body, dict) and any(
        _announces_more(value) if name in _ENVELOPES else value and _SIGNS_OF_MORE.fullmatch(name)
        for name, value in body.items()
    )


def _require(condition: object, code: str) -> None:
    if not condition:
        raise Unprepared(FailureClass.TRANSIENT, code)
