"""Tells the parts of a statement that choose its rows from those that compute the values to store."""

from __future__ import annotations

from typing import Final

from adapters.database.statement.clauses import Statement

_OPENING: Final = ("(", "[", "case")
_STARTING: Final = ("where", "having", "on", "when", "order")
_ENDING: Final = ("select", "set", "update", "join", "then", "else")
_KEYWORDS: Final = frozenset(
    {"null", "true", "false", "and", "or", "not", "is", "as", "interval", "current_timestamp", "current_date"}
)


def condition_positions(statement: Statement) -> set[int]:
    """Return the positions in `statement.text` of the tokens in conditions, at any depth."""
    text = statement.text
    positions = _source_positions(statement)
    enclosing = [("", False)]
    is_condition = False
    for index, token in enumerate(text.tokens):
        word = "" if token.is_name and text.at(index - 1) == "." else text.at(index)
        opener, is_inside_condition = enclosing[-1]
        if word in _OPENING:
            enclosing.append((word, is_condition))
        elif opener and (word in (")", "]") or (opener, word) == ("case", "end")):
            _, is_condition = enclosing.pop()
        elif word in _STARTING and text.at(index - 1) != "distinct":
            is_condition = True
        elif word in _ENDING:
            is_condition = is_inside_condition
        if is_condition:
            positions.add(index)
    return positions


def _source_positions(statement: Statement) -> set[int]:
    """WITH queries and joined tables only choose rows, unless an assigned value uses one of their names."""
    if statement.action == "insert":
        return set()
    used = {name for each in statement.assignments for name in each.value.names - each.value.calls - _KEYWORDS}
    sources = (statement.ctes, statement.joined)
    if any(used & source.names for source in sources):
        return set()
    starts = {token.start for source in sources for token in source.tokens}
    return {index for index, token in enumerate(statement.text.tokens) if token.start in starts}
