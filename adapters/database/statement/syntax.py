"""The only place that parses SQL into a tree, and what reads the names, literals and conditions in one.

The parser knows many dialects and accepts more than it understands. So the names among a statement's tokens are
compared with its tree, and a caller treats those that the tree has lost as used in an unknown way.
"""

import logging
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache
from typing import Any, Final, NamedTuple

from sqlglot import Dialect, ErrorLevel, exp
from sqlglot.errors import SqlglotError

from adapters.database.statement.text import Fragment, Lexer, fold, tokenize
from remit import Rejected

Node = Any
"""A node of the parser's tree, whose children are not typed."""
_DIALECTS: Final = {"postgresql": "postgres"}
_PARSED_MAX: Final = 512
_LONG_CHARS: Final = 100_000
"""The tree of a longer text, such as one with the rows of a file, can take a hundred megabytes."""
_PARSER_ERRORS: Final = (SqlglotError, RecursionError, AttributeError, LookupError, TypeError, ValueError)
"""The parser raises plain errors for some functions with unexpected arguments."""
_NAME_HOLDERS: Final = (
    *(exp.Column, exp.Table, exp.TableAlias, exp.Alias, exp.Schema, exp.Join, exp.Window),
    *(exp.ColumnDef, exp.JSONColumnDef),
)
"""The nodes in which a name has a known meaning."""

logging.getLogger("sqlglot").disabled = True  # its warnings quote the statement


@dataclass(frozen=True)
class Syntax:
    """The trees of the statements in a text."""

    sql: str
    kind: str
    trees: tuple[Node, ...]

    @cached_property
    def text(self) -> Fragment:
        """Their tokens. Raises Rejected."""
        return tokenize(self.sql, self.kind)

    @cached_property
    def lost_names(self) -> frozenset[str]:
        """The words, in lower case, that could name a table or a column where the trees have no such name.

        Most of them are keywords, so compare them with the names of the tables and columns that matter.
        """
        text = self.text
        names = (node for tree in self.trees for node in tree.find_all(exp.Identifier, exp.Literal))
        starts = {node.meta.get("start") for node in names if _has_known_meaning(node)}
        return frozenset(
            token.text.lower()
            for index, token in enumerate(text.tokens)
            if token.start not in starts and _may_be_name(text, index)
        )


def _has_known_meaning(name: Node) -> bool:
    if isinstance(name, exp.Literal):
        return isinstance(name.parent, exp.Column)
    return isinstance(name.parent, _NAME_HOLDERS) or function_call(name.parent)[0] == "values"


def _may_be_name(text: Fragment, index: int) -> bool:
    """Return False for the name of a function, a type or a unit. SQLite takes a string beside a dot for a name."""
    token = text.tokens[index]
    previous = text.at(index - 1)
    if token.kind == "string":
        return "." in (previous, text.at(index + 1))
    if not token.is_name or text.at(index + 1) == "(" or previous in ("::", "as"):
        return False
    is_unit = text.at(index - 2) == "interval" and (text.tokens[index - 1].kind == "string" or previous.isdigit())
    return not (is_unit or (text.at(index - 2), previous) == ("extract", "("))


class Constant(NamedTuple):
    """A literal. NULL has no text."""

    text: str | None
    is_string: bool = False


def syntax_of(sql: str, kind: str) -> Syntax | None:
    """Parse normalized text. Return None if the parser rejects it."""
    try:
        tokens = Lexer.of(kind)().tokenizer().tokenize(sql)
        trees = _parser_class(kind)(dialect=_dialect(kind)).parse(tokens, sql)
    except _PARSER_ERRORS:
        return None
    return Syntax(sql, kind, tuple(tree for tree in trees if tree and not isinstance(tree, exp.Semicolon)))


_shared_syntax: Final = lru_cache(maxsize=_PARSED_MAX)(syntax_of)
_last_long_syntax: Final = lru_cache(maxsize=1)(syntax_of)


def parse(sql: str, kind: str, names: Iterable[str] = ()) -> Node | None:
    """Return the tree of one statement, or None if it is not understood. Callers share it, and must not change it.

    `names` are those of the tables and columns that the caller looks for. The tree must have lost none of them.
    """
    syntax = (_last_long_syntax if len(sql) > _LONG_CHARS else _shared_syntax)(sql, kind)
    if syntax is None or not syntax.trees:
        return None
    try:
        return None if any(name.lower() in syntax.lost_names for name in names) else syntax.trees[0]
    except Rejected:
        return None


def sql_of(node: Node, kind: str) -> str:
    """Generate the text of an expression. It keeps the meaning only of plain ones."""
    return str(node.sql(_dialect(kind), comments=False, unsupported_level=ErrorLevel.IGNORE))


def _dialect(kind: str) -> str:
    return _DIALECTS.get(kind, kind)


@cache
def _parser_class(kind: str) -> Any:
    """These databases have no lambdas, which the parser would see in `coalesce(doc -> 'a', '0')`."""
    return type("Parser", (Dialect.get_or_raise(_dialect(kind)).parser_class,), {"LAMBDAS": {}})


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
    """Yield the conditions that must all hold, of a condition, a WHERE clause or None."""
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
