"""Reads everything that a lookup could match. A search that cannot reach the end fails, so it never proves absence."""

import re
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final

from execution.core.outcomes import FailureClass, Unprepared
from server.intents.declared.expressions import Expression, Scope, condition_holds, evaluate, reads_any_name, root_names
from server.intents.declared.outcomes import UnusableLookup, is_found
from server.intents.declared.responses.envelopes import PagingEnvelope
from server.intents.declared.schema import LookupTable
from server.intents.declared.systems import SystemConnection

_NEXT_LINK: Final = re.compile(r'<([^<>]*)>[^<]*?;\s*rel\s*=\s*(?:"(?:[^"]* )?)?next(?![\w-])', re.IGNORECASE)
_LIST_DEPTH_MAX: Final = 4
_PROJECTION: Final = re.compile(r"(?<!`)\[[]*?]")


async def candidate_scopes(lookup: LookupTable, connection: SystemConnection, scope: Scope) -> AsyncIterator[Scope]:
    """Yield a scope with `item` for the one object or for each listed item. Raises Unprepared."""
    position: dict[str, Any] = {"page": lookup.first_page, "offset": 0, "cursor": None}
    target, previous = None, None
    for index in range(lookup.pages_max):
        response = await connection.read(lookup, {**scope, **position}, target)
        page = response.add_to_template_scope({**scope, **position})
        if not is_found(lookup, connection.system, page, response, one_object=not lookup.items):
            _require_usable_lookup(
                index == 0 or _uses_page_number_or_offset(lookup), "lookup_incomplete", temporary=True
            )
            return
        if not lookup.items:
            yield _single_object_scope(lookup, page)
            return
        items = [] if response.status == 204 else evaluate(lookup.items, page)
        if not isinstance(items, list):
            raise _no_list_error(lookup.items, response.body)
        _require_usable_lookup(not items or items != previous, "lookup_page_repeated")
        envelope = PagingEnvelope(response.body, lookup.items, items)
        _require_usable_lookup(not envelope.is_cut_short(is_list=True), "lookup_incomplete", temporary=True)
        _require_usable_lookup(index or lookup.cursor or not envelope.has_previous(), "lookup_incomplete")
        for item in items:
            yield {**page, "item": item}
        following = _next_page(lookup, page, items, envelope)
        if following is None:
            return
        if not (lookup.cursor or _uses_page_number_or_offset(lookup)):
            target = connection.resolve_next_page_link(str(following), lookup, page)
        position = {"page": page["page"] + 1, "offset": page["offset"] + len(items), "cursor": following}
        previous = items
    _require_usable_lookup(False, "lookup_pages_max_reached")


def _no_list_error(source: str, body: Any) -> Unprepared:
    """A list in another place shows that `items` is wrong. A response without any may come from a failing system."""
    path = next(_list_paths(body, "body"), None)
    if path is None:
        return Unprepared(FailureClass.TRANSIENT, "lookup_items_not_a_list")
    message = f"The lookup's `items` is {source}, but the response has a list at {path}."
    return UnusableLookup(FailureClass.TRANSIENT, "lookup_items_not_a_list", message=message)


def _list_paths(value: Any, path: str) -> Iterator[str]:
    """Agents see the path, so it has only plain names."""
    if isinstance(value, list):
        yield path
    elif isinstance(value, dict) and path.count(".") < _LIST_DEPTH_MAX:
        for name in (name for name in value if re.fullmatch(r"[A-Za-z_]{1,40}", name)):
            yield from _list_paths(value[name], f"{path}.{name}")


def _single_object_scope(lookup: LookupTable, page: Scope) -> Scope:
    item = evaluate(lookup.item, page)
    if lookup.match and reads_any_name(lookup.match, "item", "body"):
        readable = page["body"] is not None or item is not None or page["text"].strip() == "null"
        _require_usable_lookup(readable, "unexpected_response", temporary=True)
        by_field = any(name[0] == "item" and name[1:] for name in Expression(lookup.match).references())
        _require_usable_lookup(not (by_field and isinstance(item, list)), "lookup_needs_items")
    found = {**page, "item": item}
    if lookup.match and not condition_holds(lookup.match, found):  # `item` or `match` may itself search a list
        envelope = PagingEnvelope(page["body"], f"{lookup.item} {lookup.match}")
        _require_usable_lookup(not envelope.is_cut_short(is_list=False), "lookup_incomplete", temporary=True)
        _require_usable_lookup(not envelope.has_more(), "lookup_incomplete")
        if _PROJECTION.search(f"{lookup.item} {lookup.match}"):
            has_next = envelope.names_next_page() or _NEXT_LINK.search(page["headers"].get("link", ""))
            _require_usable_lookup(not has_next, "lookup_incomplete")
    return found


def _uses_page_number_or_offset(lookup: LookupTable) -> bool:
    return not root_names(lookup.templates()).isdisjoint({"page", "offset"})


def _next_page(lookup: LookupTable, page: Scope, items: list[Any], envelope: PagingEnvelope) -> object:
    """Return the next page's cursor or link, True if it is numbered, or None after the last page."""
    link = _NEXT_LINK.search(page["headers"].get("link", ""))
    announced = envelope.has_more() or envelope.names_next_page()
    if lookup.more and not (more := evaluate(lookup.more, page)):
        _require_usable_lookup(more is not None or not announced, "lookup_incomplete")  # a misspelled field is null
        return None
    if source := lookup.cursor or lookup.next_url:
        following = evaluate(source, page)
    elif _uses_page_number_or_offset(lookup):
        return True if items or lookup.more or envelope.has_more() else None
    else:
        following = link[1] if link else None
        _require_usable_lookup(
            following or envelope.total(page["headers"]) <= page["offset"] + len(items), "lookup_incomplete"
        )
        _require_usable_lookup(
            following or page["cursor"] or not envelope.has_several_pages(page["headers"]), "lookup_incomplete"
        )
    _require_usable_lookup(following or not (lookup.more or announced), "lookup_incomplete")
    return following or None


def _require_usable_lookup(condition: object, code: str, *, temporary: bool = False) -> None:
    if not condition:
        raise (Unprepared if temporary else UnusableLookup)(FailureClass.TRANSIENT, code)
