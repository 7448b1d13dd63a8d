"""Parses a query or an expression, and reads the names, literals and JSON paths in its tree."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import cache, lru_cache
from typing import Any, Final, NamedTuple

from sqlglot import Dialect, exp
from sqlglot.errors import SqlglotError

from adapters.database.privacy.value_flow import parser_dialect
from adapters.database.stale_reads.documents import Path
from adapters.database.statement.text import Lexer, fold

Node = Any
"""A node of the parser's tree, whose children are not typed."""
_PARSED_MAX: Final = 512
_PARSER_ERRORS: Final = (SqlglotError, RecursionError, AttributeError, LookupError, TypeError, ValueError)
"""The parser raises plain errors for some functions with unexpected arguments."""
_STEP: Final = re.compile(r'\.(?:([^\s."\[*\\]+)|"([^"\\]*)")|\[(\d+)\]')
_PLAIN_ELEMENT: Final = re.compile(r'\s*(?:"([^"\\]*)"|([^"\\{}]+?))\s*')
_FROM_END: Final = re.compile(r"-\d+")


class Constant(NamedTuple):
    """A literal. NULL has no text."""

    text: str | None
    is_string: bool = False


@lru_cache(maxsize=_PARSED_MAX)
def parse(sql: str, kind: str) -> Node | None:
    """Return the tree of normalized text, or None. Callers share the tree, and must not change it."""
    try:
        tokens = Lexer.of(kind)().tokenizer().tokenize(sql)
        trees = _parser_class(kind)(dialect=parser_dialect(kind)).parse(tokens, sql)
    except _PARSER_ERRORS:
        return None
    return trees[0] if trees else None


@cache
def _parser_class(kind: str) -> Any:
    """These databases have no lambdas, which the parser would see in `coalesce(doc -> 'a', '0')`."""
    return type("Parser", (Dialect.get_or_raise(parser_dialect(kind)).parser_class,), {"LAMBDAS": {}})


def name_of(identifier: Node, kind: str) -> str:
    """Return a name as the database folds it, or an empty string if there is none."""
    if not isinstance(identifier, exp.Identifier):
        return ""
    keeps_case = identifier.quoted and not Lexer.of(kind).folds_quoted_names
    return identifier.name if keeps_case else fold(identifier.name)


def function_call(node: Node) -> tuple[str, list[Node]]:
    """Return a function's name in lower case and its arguments. Anything else has an empty name."""
    if isinstance(node, exp.Anonymous):
        return node.name.lower(), list(node.expressions)
    if isinstance(node, exp.Func):
        return node.sql_name().lower(), list(node.iter_expressions())
    return "", []


def conjuncts(condition: Node) -> Iterator[Node]:
    """Yield the conditions that must all hold."""
    pending = [] if condition is None else [condition]
    while pending:
        node = pending.pop()
        if isinstance(node, exp.And):
            pending += [node.expression, node.this]
        elif isinstance(node, exp.Paren | exp.Where):
            pending.append(node.this)
        else:
            yield node


def uncast(node: Node) -> Node:
    """Return an expression without the parentheses and casts around it."""
    while isinstance(node, exp.Paren | exp.Cast):
        node = node.this
    return node


def constant_of(node: Node) -> Constant | None:
    """Return the literal that an expression is. A cast may change a number, or cut a text to a length."""
    while isinstance(node, exp.Paren | exp.Cast):
        if isinstance(node, exp.Cast) and (node.to.expressions or "." in node.this.name):
            return None if node.to.expressions or not node.this.is_string else Constant(node.this.name, is_string=True)
        node = node.this
    if isinstance(node, exp.Null):
        return Constant(None)
    if isinstance(node, exp.Boolean):
        return Constant("true" if node.this else "false")
    if isinstance(node, exp.Neg) and isinstance(node.this, exp.Literal):
        return Constant(f"-{node.this.name}")
    return Constant(node.name, node.is_string) if isinstance(node, exp.Literal) else None


def path_of_steps(nodes: Sequence[Node]) -> Path | None:
    """Return the path whose steps are these literals."""
    steps = []
    for node in nodes:
        constant = constant_of(node)
        if constant is None or constant.text is None or _FROM_END.fullmatch(constant.text):
            return None
        steps.append(constant.text)
    return tuple(steps)


def path_of(node: Node) -> Path | None:
    """Return the path to one member, from `$.a[0]`, `{a,0}` or an ARRAY."""
    node = uncast(node)
    if isinstance(node, exp.Array):
        return path_of_steps(node.expressions)
    if isinstance(node, exp.JSONPath):
        return _parsed_path(node)
    if not (isinstance(node, exp.Literal) and node.is_string):
        return None
    text = node.name.strip()
    if text.startswith("$") and not _STEP.sub("", text[1:]):
        return tuple("".join(groups) for groups in _STEP.findall(text))
    if not (text.startswith("{") and text.endswith("}")):
        return None
    steps = []
    for element in text[1:-1].split(",") if text != "{}" else ():
        found = _PLAIN_ELEMENT.fullmatch(element)
        if found is None or _FROM_END.fullmatch(element.strip()):
            return None
        steps.append(found[2] or found[1])
    return tuple(steps)


def _parsed_path(path: Node) -> Path | None:
    steps = []
    for part in path.expressions:
        if isinstance(part, exp.JSONPathRoot):
            continue
        is_step = isinstance(part, exp.JSONPathKey | exp.JSONPathSubscript) and isinstance(part.this, str | int)
        if not is_step or _FROM_END.fullmatch(str(part.this)):
            return None
        steps.append(str(part.this))
    return tuple(steps)
