"""Says which columns of a table can shape each part of a query's result, where the query selects from it directly.

It only spares second runs and false alarms. A query without an outline is compared as if any column could shape any
cell, so no form of SQL has to be understood here.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from sqlglot import exp

from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.views import View, view_of
from adapters.database.statement.syntax import Node, conjuncts, constant_of, name_of

_OVER_MANY_ROWS: Final = (exp.AggFunc, exp.Window, exp.Query, exp.Anonymous)
"""An unknown function may be an aggregate."""
_COUNTS: Final = (exp.Count, exp.Sum, exp.Avg, exp.RowNumber, exp.Rank, exp.DenseRank)
_FILTERS: Final = ("where", "having", "qualify", "joins", "from", "from_", "laterals")


@dataclass(frozen=True)
class Output:
    """One column of a result.

    Attributes:
        column: The table's column that it shows as it is stored, if any.
        mentioned: The table's columns in its expression.
        inputs: The table's columns that can change it.
        view: How it shows the one column that it mentions, if it is a cast or a member of a JSON document.
        is_summary: It may be computed from several rows.
        is_aggregate: It certainly is.
        is_count: It counts or adds them, so it is not one of their keys, as a minimum or a list can be.
    """

    column: str = ""
    mentioned: frozenset[str] = frozenset()
    inputs: frozenset[str] = frozenset()
    view: View | None = None
    is_summary: bool = False
    is_aggregate: bool = False
    is_count: bool = False


@dataclass(frozen=True)
class Outline:
    """A query that has the table once in its own FROM.

    Attributes:
        alias: The table's name in the query.
        outputs: The result's columns.
        fixed: The columns that WHERE limits to a list of literals, with those.
        filters: The columns in all other conditions.
        shaping: The columns that decide which rows the result has, also through its groups and its order.
        is_only_use: The table occurs nowhere else, so a result's row says nothing of the table's other rows.
        is_total: It aggregates without GROUP BY, so it returns a row even if none meets its condition.
    """

    alias: str
    outputs: Sequence[Output]
    fixed: Mapping[str, Sequence[str | None]]
    filters: frozenset[str]
    shaping: frozenset[str]
    is_only_use: bool
    is_total: bool

    @property
    def used(self) -> frozenset[str]:
        """The columns that it uses in any way."""
        return self.shaping.union(*(output.inputs for output in self.outputs))


def outline_of(query: Node, labels: Sequence[str], dialect: Dialect, table: Table) -> Outline | None:
    """Return None unless the query selects from the table itself, once, and its columns can be told apart."""
    if not isinstance(query, exp.Select):
        return None
    name = dialect.name(table.name)
    if any(name_of(cte.args["alias"].this, dialect.kind) == name for cte in query.find_all(exp.CTE)):
        return None
    uses = [each for each in query.find_all(exp.Table) if name_of(each.this, dialect.kind) == name]
    direct = [each for each in uses if isinstance(each.parent, exp.From | exp.Join) and each.parent.parent is query]
    if len(direct) != 1 or direct[0].alias_column_names:
        return None
    schema = name_of(direct[0].args.get("db"), dialect.kind)
    if schema != dialect.name(table.schema) and (schema or table.label != table.name):
        return None
    alias = direct[0].args.get("alias")
    scope = _Scope(query, dialect, table, name_of(alias.this, dialect.kind) if alias else name, len(uses) == 1)
    return scope.outline(labels)


class _Scope:
    def __init__(self, query: Node, dialect: Dialect, table: Table, alias: str, is_only_use: bool) -> None:
        self._query = query
        self._dialect = dialect
        self._kind = dialect.kind
        self._alias = alias
        self._is_only_use = is_only_use
        self._columns = {dialect.name(name): name for name in table.columns}
        self._all = frozenset(table.columns)
        self._generated = {name for name, column in table.columns.items() if column.is_generated}
        self._plain = {name for name, column in table.columns.items() if spelling.is_plain(column)}
        joins = query.args.get("joins") or ()
        inner = [each.args.get("on") for each in joins if not each.side]
        self._copies = self._equated([query.args.get("where"), *inner])
        self._outer_copies = self._equated([each.args.get("on") for each in joins if each.side])

    def _equated(self, conditions: Sequence[Node]) -> dict[tuple[str, str], str]:
        """Return the columns of other tables that these conditions equate with the table's, by qualifier and name."""
        copies = {}
        for equality in (each for condition in conditions for each in conjuncts(condition)):
            if not isinstance(equality, exp.EQ):
                continue
            for own, other in ((equality.this, equality.expression), (equality.expression, equality.this)):
                column = self._own_column(own)
                if column in self._plain and isinstance(other, exp.Column) and not self._own_column(other):
                    copies[self._reference(other)] = column
        return copies

    def _reference(self, node: Node) -> tuple[str, str]:
        if not isinstance(node, exp.Column):
            return "", ""
        return name_of(node.args.get("table"), self._kind), name_of(node.this, self._kind)

    def _column_or_copy(self, node: Node) -> str:
        return self._own_column(node) or self._copies.get(self._reference(node), "")

    def outline(self, labels: Sequence[str]) -> Outline | None:
        query = self._query
        fixed = {}
        filters: set[str] = set()
        for condition in conjuncts(query.args.get("where")):
            column, literals = self._limited_column(condition)
            if column and column not in fixed:
                fixed[column] = literals
            else:
                filters |= self._inputs(condition)
        shaping = set(fixed)
        for clause in query.iter_expressions():
            if clause.arg_key == "expressions" or clause.arg_key == "where":
                continue
            is_filter = clause.arg_key in _FILTERS or isinstance(clause, exp.With)
            (filters if is_filter else shaping).update(self._inputs(clause))
        shaping |= filters | self._grouped_inputs()
        outputs = self._outputs(labels, frozenset(shaping))
        if outputs is None:
            return None
        aggregates = [each for item in query.expressions for each in item.find_all(exp.AggFunc)]
        is_total = any(each.find_ancestor(exp.Window, exp.Select) is query for each in aggregates)
        return Outline(
            alias=self._alias,
            outputs=outputs,
            fixed=fixed,
            filters=frozenset(filters),
            shaping=frozenset(shaping),
            is_only_use=self._is_only_use,
            is_total=is_total and not query.args.get("group"),
        )

    def _grouped_inputs(self) -> set[str]:
        """GROUP BY, ORDER BY and DISTINCT can refer to the selected expressions without naming their columns."""
        query = self._query
        if not (query.args.get("group") or query.args.get("distinct")):
            clauses = filter(None, [query.args.get("order")])
            is_by_position = any(each.this.is_number for clause in clauses for each in clause.expressions)
            if not (is_by_position and query.args.get("limit")):
                return set()
        items = (each for each in query.expressions if not each.find(exp.AggFunc) or not query.args.get("group"))
        return {name for item in items for name in self._mentioned(item)}

    def _outputs(self, labels: Sequence[str], shaping: frozenset[str]) -> list[Output] | None:
        items = self._query.expressions
        stars = [index for index, item in enumerate(items) if _is_star(item)]
        if not stars:
            return [self._output(item, shaping) for item in items] if len(items) == len(labels) else None
        first = stars[0]
        following = items[stars[-1] + 1 :]
        end = len(labels) - len(following)
        if end <= first or len(stars) != stars[-1] - first + 1:
            return None
        has_own = any(self._is_own_star(items[index]) for index in stars)
        if has_own:
            starred = self._starred(labels[first:end], shaping)
        else:
            starred = self._starred_copies([items[index] for index in stars], labels[first:end], shaping)
        before = [self._output(item, shaping) for item in items[:first]]
        return [*before, *starred, *(self._output(item, shaping) for item in following)]

    def _starred(self, labels: Sequence[str], shaping: frozenset[str]) -> list[Output]:
        """Joined tables may share the names of columns. The table's own are those that stand in its order."""
        names = [self._columns.get(self._dialect.name(label), "") for label in labels]
        own = [name for name in self._columns.values() if name in names]
        starts = [start for start in range(len(names)) if names[start : start + len(own)] == own]
        outputs = []
        for position, name in enumerate(names):
            is_in_order = len(starts) == 1 and 0 <= position - starts[0] < len(own)
            if name and (is_in_order or names.count(name) == 1):
                outputs.append(self._plain_output(name))
            else:
                mentioned = frozenset([name] if name and len(starts) != 1 else [])
                outputs.append(Output(mentioned=mentioned, inputs=shaping | mentioned))
        return outputs

    def _starred_copies(self, stars: Sequence[Node], labels: Sequence[str], shaping: frozenset[str]) -> list[Output]:
        """The columns of other tables may include one by which they are joined."""
        qualifiers = {self._reference(each)[0] for each in stars}
        copies = {name: column for (qualifier, name), column in self._copies.items() if qualifier in qualifiers}
        columns = (copies.get(self._dialect.name(label)) if labels.count(label) == 1 else "" for label in labels)
        return [self._plain_output(each) if each else Output(inputs=shaping) for each in columns]

    def _output(self, item: Node, shaping: frozenset[str]) -> Output:
        if column := self._column_or_copy(item.unalias()):
            return self._plain_output(column)
        if column := self._outer_copies.get(self._reference(item.unalias()), ""):  # it is there without a row too
            return Output(mentioned=frozenset([column]), inputs=shaping)
        mentioned = self._mentioned(item)
        is_summary = item.find(*_OVER_MANY_ROWS) is not None
        is_own = not is_summary and all(map(self._own_column, item.find_all(exp.Column)))
        inputs = self._with_sources(mentioned) | (frozenset() if is_own else shaping)
        view = view_of(item, self._kind, lambda node: bool(self._own_column(node)))
        is_count = item.find(*_COUNTS) is not None
        is_aggregate = is_count or item.find(exp.AggFunc, exp.Window) is not None
        return Output("", mentioned, inputs, view, is_summary=is_summary, is_aggregate=is_aggregate, is_count=is_count)

    def _plain_output(self, column: str) -> Output:
        own = frozenset([column])
        return Output(column, own, self._with_sources(own), View())

    def _limited_column(self, condition: Node) -> tuple[str, list[str | None]]:
        if isinstance(condition, exp.In) and condition.expressions:
            sides = [(condition.this, condition.expressions)]
        elif isinstance(condition, exp.EQ):
            sides = [(condition.this, [condition.expression]), (condition.expression, [condition.this])]
        else:
            sides = []
        for side, others in sides:
            constants = [constant_of(each) for each in others]
            if (column := self._column_or_copy(side)) and all(constants):
                return column, [each.text for each in constants if each]
        return "", []

    def _own_column(self, node: Node) -> str:
        if not isinstance(node, exp.Column) or name_of(node.args.get("table"), self._kind) not in ("", self._alias):
            return ""
        return self._columns.get(name_of(node.this, self._kind), "")

    def _is_own_star(self, node: Node) -> bool:
        return name_of(node.args.get("table"), self._kind) in ("", self._alias)

    def _inputs(self, clause: Node) -> frozenset[str]:
        """A clause may also use a selected expression by its alias."""
        names = {name_of(each.this, self._kind) for each in clause.find_all(exp.Column) if not each.table}
        aliases = (each for each in self._query.expressions if isinstance(each, exp.Alias))
        used = [each for each in aliases if name_of(each.args["alias"], self._kind) in names]
        return self._with_sources(self._mentioned(clause).union(*map(self._mentioned, used)))

    def _with_sources(self, columns: frozenset[str]) -> frozenset[str]:
        """A generated column may be computed from any other."""
        return columns if columns.isdisjoint(self._generated) else self._all

    def _mentioned(self, root: Node) -> frozenset[str]:
        found = set()
        for node in root.walk():
            if self._is_whole_row(node):
                return self._all
            if not isinstance(node, exp.Identifier):
                continue
            column = self._columns.get(name_of(node, self._kind), "")
            parent = node.parent
            if isinstance(parent, exp.Column):
                is_own = node is parent.this and (self._own_column(parent) or not self._is_only_use)
            else:
                is_own = not isinstance(parent, exp.Table | exp.TableAlias | exp.Alias)
            if column and is_own:
                found.add(column)
        return frozenset(found)

    def _is_whole_row(self, node: Node) -> bool:
        if isinstance(node, exp.Join):
            return node.method.lower() == "natural"
        if _is_star(node) and isinstance(node, exp.Column):
            return self._is_own_star(node) or not self._is_only_use
        if isinstance(node, exp.Star):
            return isinstance(node.parent, exp.Select) and (node.parent is self._query or not self._is_only_use)
        if not isinstance(node, exp.Column) or node.table:
            return False
        name = name_of(node.this, self._kind)
        return name == self._alias and name not in self._columns


def _is_star(item: Node) -> bool:
    return isinstance(item, exp.Star) or (isinstance(item, exp.Column) and isinstance(item.this, exp.Star))
