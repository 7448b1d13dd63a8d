"""Finds the conditions among a statement's tokens, and splits one into the parts that must all hold."""

from typing import Final

from adapters.database.statement.clauses import QUERY_WORDS, Statement
from adapters.database.statement.text import Fragment

_OPENING: Final = ("(", "[", "case")
_STARTING: Final = ("where", "having", "on", "when", "order")
_ENDING: Final = ("select", "set", "update", "join", "then", "else")
_KEYWORDS: Final = frozenset(
    {"null", "true", "false", "and", "or", "not", "is", "as", "interval", "current_timestamp", "current_date"}
)


def conjuncts(condition: Fragment) -> list[Fragment]:
    """Split a condition into the parts that must all hold."""
    if not condition:
        return []
    inside = condition.inside()
    if inside and inside.find(*QUERY_WORDS[:-1], "union", "except", "intersect", "order", "limit") == len(inside):
        return conjuncts(inside)
    ends = _and_positions(condition)
    if not ends:
        return [condition]
    bounds = zip([-1, *ends], [*ends, len(condition)], strict=True)
    return [part for previous, end in bounds for part in conjuncts(condition[previous + 1 : end])]


def _and_positions(condition: Fragment) -> list[int]:
    """Return the positions of AND, unless a weaker operator stands beside them."""
    weaker = ("or", "xor", "||", ":=") if condition.kind == "mysql" else ("or",)
    conjunctions = ("and", "&&") if condition.kind == "mysql" else ("and",)
    positions = []
    open_cases = 0
    open_betweens = 0
    for index, token in enumerate(condition.tokens):
        if token.depth != condition.tokens[0].depth or condition.at(index - 1) == ".":
            continue
        word = condition.at(index)
        if word == "case":
            open_cases += 1
        elif open_cases:
            open_cases -= word == "end"
        elif word in weaker:
            return []
        elif word == "between":
            open_betweens += 1
        elif word == "and" and open_betweens:
            open_betweens -= 1
        elif word in conjunctions:
            positions.append(index)
    return positions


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
