"""The places where statements name a table, and the columns that belong to each."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from sqlglot import exp

from adapters.database.statement.syntax import syntax_of

_SCOPES: Final = (exp.Select, exp.Update, exp.Delete, exp.Insert)
_NEVER_RUN: Final = (exp.Create, exp.Alter, exp.Drop, exp.TruncateTable, exp.Merge, exp.Command)


@dataclass(eq=False)
class Reference:
    """One use of a table's name.

    Attributes:
        position: That of its statement in the call.
        scope: The query or write that has it among its tables.
        columns: The nodes of the columns that are taken from it.
        rows: The nodes that stand for all of its columns.
    """

    node: Any
    position: int
    scope: Any
    columns: list[Any] = field(default_factory=list)
    rows: list[Any] = field(default_factory=list)

    @property
    def qualifier(self) -> str:
        """The name that its columns can have before them, in lower case."""
        return str(self.node.alias_or_name).lower()

    @cached_property
    def joined_names(self) -> set[str]:
        """The columns that USING may compare, or `*` after a natural join."""
        joins = list(self.scope.find_all(exp.Join))
        names = {name.name.lower() for join in joins for name in join.args.get("using") or ()}
        return names | {"*" for join in joins if join.method == "NATURAL"}


def parsed(statements: Sequence[str], kind: str) -> list[Any] | None:
    """Return the statements' trees, or None if the parser does not understand one of them.

    Other statements than queries and writes never run, so they are omitted.
    """
    syntaxes = [syntax_of(sql, kind) for sql in statements]
    if not all(syntaxes):
        return None
    found = [tree for syntax in syntaxes if syntax for tree in syntax.trees]
    found = [tree for tree in found if not isinstance(tree, _NEVER_RUN)]
    return found if all(isinstance(tree, (exp.Query, exp.Values, *_SCOPES)) for tree in found) else None


def references(trees: Sequence[Any], columns_of: Callable[[Any], Collection[str]], kind: str) -> list[Reference]:
    """`columns_of` returns the lower-case names of the columns of a table's node."""
    found = []
    for position, tree in enumerate(trees):
        by_scope = defaultdict(list)
        for node in tree.find_all(exp.Table):
            scope = node.find_ancestor(*_SCOPES)
            if scope and node.arg_key != "tables" and columns_of(node):  # MySQL's DELETE lists aliases first
                found.append(Reference(node, position, scope))
                by_scope[id(scope)].append(found[-1])
        for node in tree.find_all(exp.Column, exp.Star):
            if isinstance(node, exp.Column):
                _assign(node, by_scope, columns_of, has_row_values=kind == "postgresql")
            elif isinstance(node.parent, exp.Select | exp.Returning):
                for reference in by_scope[id(node.find_ancestor(*_SCOPES))]:
                    reference.rows.append(node)
    return found


def _assign(
    column: Any,
    by_scope: dict[int, list[Reference]],
    columns_of: Callable[[Any], Collection[str]],
    *,
    has_row_values: bool,
) -> None:
    """Give a column to the tables of the nearest query that may have it."""
    name = column.name.lower()
    qualifier = column.table.lower()
    for scope in _scopes(column):
        named = [each for each in by_scope[id(scope)] if qualifier in ("", each.qualifier)]
        owners = [each for each in named if name in columns_of(each.node)]
        for reference in named:
            is_renamed = name in map(str.lower, reference.node.alias_column_names)
            # PostgreSQL reads `t.name` as the call `name(t)` if there is no such column.
            is_row = has_row_values and not owners and (qualifier or name == reference.qualifier)
            if column.is_star or is_renamed or is_row:
                reference.rows.append(column)
            elif reference in owners:
                reference.columns.append(column)
        if owners:
            return


def _scopes(node: Any) -> Iterator[Any]:
    while node := node.find_ancestor(*_SCOPES):
        yield node
