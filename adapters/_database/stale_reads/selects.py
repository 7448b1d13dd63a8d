"""Divides an agent's SELECT far enough to tell which table and row each plain column of its result comes from."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from adapters._database.statement.text import Fragment, tokenize
from remit import Rejected

STAR: Final = "*"
_AFTER_WHERE: Final = ("group", "having", "window", "order", "limit", "offset", "fetch", "for", ";")
_COMBINING: Final = ("union", "intersect", "except")
_SUBTOTALS: Final = frozenset({"rollup", "cube", "grouping"})
_JOINING: Final = ("inner", "left", "right", "full", "cross", "natural", "join", "straight_join")
_PARSED_MAX: Final = 512


class Equality(NamedTuple):
    """A condition that every row meets. `value` is the text of a plain number or string, if it is one."""

    qualifier: str
    column: str
    value: str | None


class Item(NamedTuple):
    """An entry of the select list. `column` is empty for an expression, and `label` is the name in the result."""

    qualifier: str
    column: str
    label: str
    names: frozenset[str]


class Source(NamedTuple):
    """A table in the FROM clause. A subquery or a function has no `table`."""

    schema: str = ""
    table: str = ""
    alias: str = ""


@dataclass(frozen=True)
class Select:
    """is_lookup: nothing but `conditions` decides which rows of its only table it returns."""

    items: tuple[Item, ...]
    sources: tuple[Source, ...]
    conditions: tuple[Equality, ...]
    is_lookup: bool


@lru_cache(maxsize=_PARSED_MAX)
def parse_select(sql: str, kind: str) -> Select | None:
    """Return None for another statement, or a query whose rows need not be rows of its tables."""
    try:
        text = tokenize(sql, kind)
    except Rejected:
        return None
    start = text.find("select") if text.at(0) == "with" else 0
    shadowed = {token.text for token in text.tokens[:start] if token.depth == 0}
    text = text[start:]
    if text.at(0) != "select" or text.find(*_COMBINING) < len(text) or text.words & _SUBTOTALS:
        return None
    from_at = text.find("from")
    end = text.find(*_AFTER_WHERE, start=from_at)
    where_at = min(text.find("where", start=from_at), end)
    if (text.at(end), text.at(end + 1)) == ("for", "system_time"):
        return None
    where = text[where_at + 1 : end]
    sources = tuple(_source(each, shadowed) for each in _joined_parts(text[from_at + 1 : where_at]))
    conditions = tuple(equalities(where))
    is_unlimited = text.find("group", "having", "limit", "offset", "fetch") == len(text)
    return Select(
        items=tuple(map(_item, text[2 if text.at(1) in ("distinct", "all") else 1 : from_at].split())),
        sources=sources,
        conditions=conditions,
        is_lookup=len(sources) == 1 and is_unlimited and len(conditions) == len(_conjuncts(where)),
    )


def equalities(where: Fragment) -> list[Equality]:
    """Return the conditions that a column equals a literal, or is NULL, which no OR can bypass."""
    found = []
    for condition in _conjuncts(where):
        operator_at = condition.find("=", "==", "<=>", "is", "in")
        left = condition[:operator_at]
        right = condition[operator_at + 1 :]
        if condition.at(operator_at) == "in":
            right = right.inside() or right[:0]
        elif left.is_constant:
            left, right = right, left
        name = _column_name(left)
        is_single = bool(right) and right.find(",") == len(right)
        if name is not None and is_single and right.is_literal:
            found.append(Equality(*name, _literal_text(right)))
    return found


def _conjuncts(where: Fragment) -> list[Fragment]:
    where = where.inside() or where
    if where.find("or", "xor", "||", "case") < len(where):
        return [where[:0]]
    parts = []
    start = 0
    while start < len(where):
        end = where.find("and", start=start)
        if where.find("between", start=start) < end:
            end = where.find("and", start=end + 1)
        part = where[start:end]
        parts += _conjuncts(part) if part.inside() else [part]
        start = end + 1
    return parts


def _literal_text(value: Fragment) -> str | None:
    value = value[: value.find("::")]
    if len(value) == 1 and value.tokens[0].kind in ("string", "symbol"):
        return value.tokens[0].text
    return f"-{value.at(1)}" if len(value) == 2 and value.at(0) == "-" else None


def _dotted_names(text: Fragment) -> list[str] | None:
    """Return the parts of a name such as `shop.product.stock`, whose last part may be a star."""
    parts = text.tokens[::2]
    has_dots = len(text) % 2 == 1 and all(text.at(index) == "." for index in range(1, len(text), 2))
    if not has_dots or not all(
        each.is_name or (each is parts[-1] and text.at(len(text) - 1) == STAR) for each in parts
    ):
        return None
    return [each.text for each in parts]


def _column_name(text: Fragment) -> tuple[str, str] | None:
    names = _dotted_names(text)
    return None if names is None else (["", *names][-2], names[-1])


def _without_alias(text: Fragment) -> tuple[Fragment, str]:
    end = len(text)
    if end < 2 or not text.tokens[-1].is_name or text.at(end - 2) == ".":
        return text, ""
    return text[: end - 2 if text.at(end - 2) == "as" else end - 1], text.tokens[-1].text


def _item(text: Fragment) -> Item:
    value, alias = _without_alias(text)
    qualifier, column = _column_name(value) or ("", "")
    return Item(qualifier, column, alias or column, text.names)


def _joined_parts(tables: Fragment) -> list[Fragment]:
    parts = []
    start = 0
    while start < len(tables):
        end = tables.find(",", "join", "straight_join", start=start)
        parts.append(tables[start : min(end, tables.find("on", "using", *_JOINING, start=start))])
        start = end + 1
    return parts


def _source(text: Fragment, shadowed: set[str]) -> Source:
    name, alias = _without_alias(text[text.at(0) == "only" :])
    schema, table = _column_name(name) or ("", "")
    if not schema and table in shadowed:
        return Source(alias=alias or table)
    return Source(schema, table, alias or table)
