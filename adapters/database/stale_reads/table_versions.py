"""Rewrites a query so that it sees some rows of its tables differently, also through its views."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from sqlglot import exp

from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.settings import quoted
from adapters.database.stale_reads.written import is_readable
from adapters.database.statement.syntax import Node, parse
from adapters.database.statement.text import tokenize

Values = dict[str, str | None]
"""Stored values by column."""
Identity = tuple[tuple[str, Any], ...]
_VIEW_DEPTH_MAX: Final = 8


def identity_of(values: Mapping[str, Any]) -> Identity:
    """Return the values that identify a row as a key for dictionaries."""
    return tuple(sorted(values.items()))


@dataclass
class TableVersion:
    """A table with other values in some stored rows, without some, and with further ones.

    `removed_keys` are values of `key`, which are faster to test than those in `removed`.
    """

    table: Table
    updated: dict[Identity, Values] = field(default_factory=dict)
    removed: list[Identity] = field(default_factory=list)
    added: list[Values] = field(default_factory=list)
    key: Sequence[str] = ()
    removed_keys: Sequence[Sequence[str]] = ()

    def update(self, identity: Values, values: Values) -> None:
        """Give a row other values."""
        row = self._added_row(identity)
        if row is None:
            row = self.updated.setdefault(identity_of(identity), {})
        row.update(values)

    def remove(self, identity: Values) -> None:
        """Leave a row out."""
        row = self._added_row(identity)
        if row is None:
            self.removed.append(identity_of(identity))
        else:
            self.added.remove(row)

    def _added_row(self, identity: Values) -> Values | None:
        return next((row for row in self.added if identity.items() <= row.items()), None)

    def query(self, dialect: Dialect) -> str:
        """Return a query of its readable columns."""
        table = self.table
        columns = [column for column in table.columns.values() if is_readable(column)]
        items = ", ".join(f"{self._expression(dialect, each.name)} AS {quoted(each.name)}" for each in columns)
        # SQLite limits the length of a chain of OR, but not that of a CASE.
        tests = [self._condition(dialect, each) for each in self.removed]
        if self.removed_keys:
            tests.append(dialect.among([table.columns[name] for name in self.key], self.removed_keys))
        query = f"SELECT {items} FROM {table.sql}"
        if tests:
            query += f" WHERE CASE {' '.join(f'WHEN {each} THEN 0' for each in tests)} ELSE 1 END = 1"
        if self.added:
            rows = [[row.get(each.name) for each in columns] for row in self.added]
            query += f" UNION ALL SELECT * FROM ({dialect.values(columns, rows)}) AS remit_added"
        return query

    def _expression(self, dialect: Dialect, name: str) -> str:
        cases = [
            f"WHEN {self._condition(dialect, identity)} THEN {dialect.literal(values[name], self.table.columns[name])}"
            for identity, values in self.updated.items()
            if name in values
        ]
        return f"CASE {' '.join(cases)} ELSE {quoted(name)} END" if cases else quoted(name)

    def _condition(self, dialect: Dialect, identity: Identity) -> str:
        tests = []
        for name, value in identity:
            test = "IS NULL" if value is None else f"= {dialect.literal(value, self.table.columns[name])}"
            tests.append(f"{quoted(name)} {test}")
        return " AND ".join(tests)


@dataclass(frozen=True)
class Rewriter:
    """`definitions` has the code of views and functions by name."""

    dialect: Dialect
    versions: Sequence[TableVersion]
    definitions: Mapping[str, Sequence[str | None]]

    def rewritten(self, sql: str, depth: int = 0) -> str | None:
        """Return the query with a subquery for each of the tables, or None if it is not known to use any."""
        tree = parse(sql, self.dialect.kind) if depth <= _VIEW_DEPTH_MAX else None
        edits = sorted(self._edits(sql, tree, depth), reverse=True) if tree else []
        if not any(text for _, _, text in edits):
            return None
        for start, end, text in edits:
            sql = f"{sql[:start]}{text}{sql[end:]}"
        return sql

    def _edits(self, sql: str, tree: Node, depth: int) -> Iterator[tuple[int, int, str]]:
        ctes = {each.alias.lower() for each in tree.find_all(exp.CTE)}
        for node in tree.find_all(exp.Table):
            if not isinstance(node.this, exp.Identifier) or not all("start" in each.meta for each in node.parts):
                continue
            query = None if node.name.lower() in ctes and not node.db else self._replacement(node, depth)
            if query is not None:
                end = node.this.meta["end"] + 1
                alias = "" if node.alias else f" AS {sql[node.this.meta['start'] : end]}"
                yield node.parts[0].meta["start"], end, f" ({query}){alias} "
        for column in tree.find_all(exp.Column):
            if column.db:  # a subquery is in no schema
                yield column.parts[0].meta["start"], column.args["table"].meta["start"], ""

    def _replacement(self, node: Node, depth: int) -> str | None:
        name = node.name.lower()
        for version in self.versions:
            if name == version.table.name.lower() and node.db.lower() in ("", version.table.schema.lower()):
                return version.query(self.dialect)
        codes = self.definitions.get(name, ())
        if len(codes) != 1 or not codes[0]:
            return None
        text = tokenize(codes[0], self.dialect.kind)
        text = text[: text.find(";")]
        header = text[: text.find("as")] if text.at(0) == "create" else text[:0]
        query = self.rewritten(str(text[len(header) + 1 :] if header else text), depth + 1)
        labels = header[header.find("(") :]
        return f"WITH remit_view{labels} AS ({query}) SELECT * FROM remit_view" if query and labels else query
