"""Tells whether the list that a preview has read is the whole list, or one page of it."""

from dataclasses import dataclass, replace
from typing import Any, Final

from adapters.upstream.responses import CallResponse
from execution.core.calls.readings import Reading
from server.intents.declared.paging import _NEXT_LINK
from server.intents.declared.responses.envelopes import PagingEnvelope
from server.intents.declared.schema import CallTable

PAGE_ITEMS_MIN: Final = 10
"""A shorter list is taken to be complete unless its response says otherwise, because default pages are longer."""
_ENVELOPES_MAX: Final = 3
_LIST_NAMES: Final = ("content", "data", "entries", "items", "records", "result", "results", "rows", "value", "values")


@dataclass(frozen=True, slots=True, kw_only=True)
class PartialList:
    """A list that is incomplete or, without `is_certain`, does not say where it ends. `total` is 0 if unknown."""

    count: int
    total: int
    is_certain: bool

    @property
    def warning(self) -> str:
        if not self.is_certain:
            return (
                f"Remit read {self.count:,} items, which may be only the first page of this list. "
                "The call may also change or delete items that are not shown."
            )
        of_total = f" of {self.total:,}" if self.total > self.count else ""
        return (
            f"Remit read only the first {self.count:,}{of_total} items of this list. "
            "The call may also change or delete the others, which Remit neither shows, checks nor saves."
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class PageReading(Reading):
    """The reading of such a list."""

    page: PartialList


def partial_list(call: CallTable, response: CallResponse, value: Any) -> PartialList | None:
    """Return None if the list is complete, or if `value`, which was selected from the response, shows no list."""
    name, items = _longest_list(response.body)
    if not items or not _longest_list(value)[1]:
        return None
    envelope = PagingEnvelope(response.body, f'"{name}"', items)
    resource = (call.request or "").partition("?")[0].rstrip("/").rpartition("/")[2]
    is_collection = name in ("", resource, *_LIST_NAMES)
    total = envelope.total(response.headers)
    if is_collection and isinstance(response.body, dict):
        total = max(total, _stated_size(response.body, len(items)))
    if total > len(items) or announces_more(envelope, response):
        return PartialList(count=len(items), total=total, is_certain=True)
    if total or envelope.is_last_page() or not is_collection or call.tool or len(items) < PAGE_ITEMS_MIN:
        return None
    return PartialList(count=len(items), total=0, is_certain=False)


def partial_inner_list(call: CallTable, response: CallResponse, shown: Any, depth: int = 0) -> PartialList | None:
    """Like `partial_list`, for a list that is shown with its envelopes, and says there that it is incomplete."""
    if not isinstance(shown, dict) or "id" in shown or depth > _ENVELOPES_MAX:
        return None
    page = partial_list(call, replace(response, body=shown), shown)
    if page is not None and page.is_certain:
        return page
    inner_pages = (partial_inner_list(call, response, member, depth + 1) for member in shown.values())
    return next(filter(None, inner_pages), None)


def _longest_list(value: Any) -> tuple[str, list[Any]]:
    """Return the items, and the name of the member that holds them. An object with an ID is an item itself."""
    if isinstance(value, list):
        return "", value
    if not isinstance(value, dict) or "id" in value:
        return "", []
    lists = [(name, member) for name, member in value.items() if isinstance(member, list)]
    return max(lists, key=lambda each: len(each[1]), default=("", []))


def _stated_size(body: dict[str, Any], count: int) -> int:
    """A `count` that equals the number of items may be that of the page alone."""
    if isinstance(body.get("total"), int):
        return int(body["total"])
    stated = body.get("count")
    return stated if isinstance(stated, int) and stated > count else 0


def announces_more(envelope: PagingEnvelope, response: CallResponse) -> bool:
    """Whether the response says that further items follow."""
    if envelope.has_more() or envelope.names_next_page() or envelope.is_cut_short(is_list=True):
        return True
    return envelope.has_several_pages(response.headers) or bool(_NEXT_LINK.search(response.headers.get("link", "")))
