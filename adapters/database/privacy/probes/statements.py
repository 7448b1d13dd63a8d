"""The statements of one call, as the search for probes needs them."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from sqlglot import exp

from adapters.database.statement.columns import SCOPES
from adapters.database.statement.syntax import Node, Syntax, syntax_of
from adapters.database.statement.text import Fragment, tokenize
from remit import Rejected

_READS_ROWS: Final = re.compile(r"\b(select|table|update|delete)\b", re.I)
_NEVER_RUN: Final = (exp.Create, exp.Alter, exp.Drop, exp.TruncateTable, exp.Merge, exp.Command)


@dataclass
class Inspected:
    """The statements, in the order in which they run.

    Attributes:
        pending: The rows that a plan's earlier calls will have written, by the quoted name of their table and their ID.
    """

    statements: Sequence[str]
    kind: str
    is_write: bool = False
    pending: Mapping[str, Mapping[Any, Mapping[str, object]]] = field(default_factory=dict)

    @cached_property
    def reads_rows(self) -> bool:
        """Whether they can name a stored row. A plain INSERT cannot, and it can be too long to parse quickly."""
        return any(map(_READS_ROWS.search, self.statements))

    @cached_property
    def trees(self) -> list[Node] | None:
        """Their syntax, or None if the parser rejects one. Other statements than queries and writes never run."""
        if self._syntaxes is None:
            return None
        trees = [tree for syntax in self._syntaxes for tree in syntax.trees if not isinstance(tree, _NEVER_RUN)]
        return trees if all(isinstance(tree, (exp.Query, exp.Values, *SCOPES)) for tree in trees) else None

    @cached_property
    def lost_names(self) -> frozenset[str]:
        """The names that are used in a way which the trees do not show."""
        return frozenset(name for syntax in self._syntaxes or () if self.trees for name in syntax.lost_names)

    @cached_property
    def texts(self) -> list[Fragment]:
        """Their tokens. A statement with an unclosed string or bracket has none, and the database rejects it."""
        if self._syntaxes:
            return [syntax.text for syntax in self._syntaxes]
        texts = []
        for sql in self.statements:
            with suppress(Rejected):
                texts.append(tokenize(sql, self.kind))
        return texts

    @cached_property
    def names(self) -> frozenset[str]:
        """Whatever could name a table or a column that they read."""
        if not self.reads_rows:
            return frozenset()
        tables = {node.name for tree in self.trees or () for node in tree.find_all(exp.Table)}
        return frozenset(tables.union(self.lost_names, *(text.names for text in self.texts)) - {""})

    @cached_property
    def _syntaxes(self) -> list[Syntax] | None:
        found = [syntax_of(sql, self.kind) for sql in self.statements if self.reads_rows]
        return list(filter(None, found)) if all(found) else None
