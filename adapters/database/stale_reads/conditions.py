"""Finds the columns that the condition of a write compares with literals."""

from typing import NamedTuple

from adapters.database.statement.conditions import conjuncts
from adapters.database.statement.text import Fragment


class Equality(NamedTuple):
    """A column that a condition compares with literals."""

    qualifier: str
    column: str


def equalities(where: Fragment) -> list[Equality]:
    """Return the conditions that a column equals a literal, or is NULL, which no OR can bypass."""
    found = []
    for condition in conjuncts(where):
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
            found.append(Equality(*name))
    return found


def selecting_columns(where: Fragment) -> list[Equality]:
    """Return the columns of a condition that only compares columns with literals or lists of them, or else nothing."""
    found = []
    for condition in conjuncts(where):
        operator_at = condition.find("=", "==", "in")
        name = _column_name(condition[:operator_at])
        right = condition[operator_at + 1 :]
        if name is None or not right or not right.is_literal:
            return []
        found.append(Equality(*name))
    return found


def _dotted_names(text: Fragment) -> list[str] | None:
    """Return the parts of a name such as `shop.product.stock`, or None."""
    parts = text.tokens[::2]
    has_dots = len(text) % 2 == 1 and all(text.at(index) == "." for index in range(1, len(text), 2))
    if not has_dots or not all(each.is_name for each in parts):
        return None
    return [each.text for each in parts]


def _column_name(text: Fragment) -> tuple[str, str] | None:
    names = _dotted_names(text)
    return None if names is None else (["", *names][-2], names[-1])
