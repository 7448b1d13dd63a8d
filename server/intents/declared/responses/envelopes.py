"""Recognizes the common ways in which a response says that its list is not the whole result.

A declaration can overlook or misspell its paging fields. These checks keep such a lookup from proving absence.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

_DEPTH_MAX: Final = 16
# Names are compared in lower case and without separators.
_PAGING_OBJECTS: Final = re.compile(r"(response)?meta(data)?|links|paging|pagination|page(s|info)?|resultinfo")
_CUT_SHORT: Final = re.compile(r"incomplete(results?|search)|partialresults?")
_CUT_SHORT_IF_LIST: Final = re.compile(r"timedout|terminatedearly|(is)?(partial|incomplete)")
_MORE: Final = re.compile(r"has(more|next)(pages?|results|items)?|more(results|items|records)?|(is)?truncated")
_LAST: Final = re.compile(r"(is)?last(page)?")
_NEXT: Final = re.compile(
    r"(odata)?next(page|records)?(cursor|link|ur[il]|token|marker|offset|continuationtoken)?"
    r"|continue|continuation(token)?|lastevaluatedkey"
)
_TOTAL: Final = re.compile(r"total(count|results|elements|items|entries|records|hits)|odatacount|nbhits")
_PAGE_COUNT: Final = re.compile(r"(total|num|nb)?pages|pagecount|lastpage")


class PagingEnvelope:
    """The fields of every object on the path from a response's body to its items, and of their paging objects."""

    def __init__(self, body: object, expression: str, items: Collection[object] = ()) -> None:
        path = {quoted or plain for quoted, plain in re.findall(r'"([^"]*)"|(\w+)', expression)}
        self._objects = list(_enclosing_objects(body, path, set(map(id, items)), 0))

    def is_cut_short(self, *, is_list: bool) -> bool:
        """Whether the search itself was abandoned, so that no further page completes it."""
        return True in self._values_of_named_fields(_CUT_SHORT) or (
            is_list and True in self._values_of_named_fields(_CUT_SHORT_IF_LIST)
        )

    def has_more(self) -> bool:
        """Whether a flag says that more items follow."""
        more, last = self._values_of_named_fields(_MORE), self._values_of_named_fields(_LAST)
        return any(value in (True, "true") for value in more) or any(value is False for value in last)

    def is_last_page(self) -> bool:
        """Whether the response has a field that would announce a further page, and that announces none."""
        has_field = any(map(self._values_of_named_fields, (_MORE, _LAST, _NEXT)))
        return has_field and not (self.has_more() or self.names_next_page())

    def has_previous(self) -> bool:
        return True in self._values_of_named_fields(re.compile("haspreviouspage"))

    def names_next_page(self) -> bool:
        """An `offset` that is not a number is a cursor, as in Airtable."""
        offsets = self._values_of_named_fields(re.compile("offset"))
        return any(self._values_of_named_fields(_NEXT)) or any(
            isinstance(each, str) and each.strip("0123456789") for each in offsets
        )

    def has_several_pages(self, headers: Mapping[str, str]) -> bool:
        counts = [
            *self._values_of_named_fields(_PAGE_COUNT),
            *map(headers.get, ("x-total-pages", "x-wp-totalpages", "x-next-page")),
        ]
        return _largest_number(counts) > 1

    def total(self, headers: Mapping[str, str]) -> int:
        """Return the number of items that are said to exist. A `total` without paging fields may be a price."""
        totals: list[object] = [headers.get(name) for name in ("x-total-count", "x-total", "x-wp-total")]
        totals += [headers.get("content-range", "").rpartition("/")[2], *self._values_of_named_fields(_TOTAL)]
        for fields, is_paging in self._objects:
            total = fields.get("total")
            if isinstance(total, dict) and "relation" in total:  # Elasticsearch
                totals.append(total.get("value"))
            elif is_paging or fields.keys() & {"page", "offset", "limit", "startat"}:
                totals.append(total)
        return _largest_number(totals)

    def _values_of_named_fields(self, names: re.Pattern[str]) -> list[Any]:
        return [value for fields, _ in self._objects for name, value in fields.items() if names.fullmatch(name)]


def _enclosing_objects(
    value: object, path: set[str], items: set[int], depth: int, *, is_paging: bool = False, is_row: bool = False
) -> Iterator[tuple[dict[str, Any], bool]]:
    if depth > _DEPTH_MAX or (depth and id(value) in items):
        return
    if isinstance(value, list):
        for row in value:
            yield from _enclosing_objects(row, path, items, depth + 1, is_row=True)
    elif isinstance(value, dict):
        holds_list = not is_row or any(isinstance(value.get(name), list) for name in path)
        if holds_list:
            yield {_normalize_name(name): member for name, member in value.items()}, is_paging
        for name, member in value.items():
            if name in path:
                yield from _enclosing_objects(member, path, items, depth + 1)
            elif holds_list and _PAGING_OBJECTS.fullmatch(_normalize_name(name)):
                yield from _enclosing_objects(member, set(), items, depth + 1, is_paging=True)


def _largest_number(values: list[object]) -> int:
    return max((int(value[:18]) for value in map(str, values) if value.isdecimal()), default=0)


def _normalize_name(name: str) -> str:
    return re.sub(r"[\W_]", "", name.lower())
