"""Follows an agent's SELECT through its joins, CTEs and subqueries to the tables' columns.

The parser's own scopes need the definition of every table, and a write knows only that of its own.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import count
from typing import Final, NamedTuple

from sqlglot import exp

from adapters.database.stale_reads.relations import Output, Scan, Term, term_named, unknown_columns, without
from adapters.database.stale_reads.syntax import Constant, Node, conjuncts, constant_of, name_of, parse
from adapters.database.stale_reads.views import operand_of, view_through

_TRACED_MAX: Final = 512
_SOURCES_MAX: Final = 200
"""A CTE is followed once for each use, so a short query can have very many."""
_QUERY_STARTS: Final = ("select", "with", "(", "-", "/")


class Target(NamedTuple):
    """The written table, with its names as a statement has them. `schemas` has the empty one if it needs none."""

    schemas: tuple[str, ...]
    name: str
    columns: tuple[str, ...]


@dataclass
class Fact:
    """A term equals another, or one of some constants, in each row from which none of `sides` is missing."""

    term: Term
    other: Term | None = None
    constants: tuple[Constant, ...] = ()
    sides: set[int] = field(default_factory=set)


@dataclass(frozen=True)
class Select:
    """A traced query. `names` has the words in each entry of its select list.

    lookup: the scan that has no row with the key in its conditions if the result is empty.
    has_only_equalities: it returns every row that agrees with `facts`.
    """

    outputs: Sequence[Output]
    scans: Sequence[Scan]
    facts: Sequence[Fact]
    lookup: Scan | None
    names: Sequence[frozenset[str]]
    has_only_equalities: bool


@dataclass
class _Scope:
    """What the names of one SELECT refer to. Each CTE comes with the scope of its definition."""

    ctes: Mapping[str, tuple[Node, _Scope] | None] = field(default_factory=dict)
    outer: _Scope | None = None
    sources: dict[str, list[Output]] = field(default_factory=dict)
    outputs: list[Output] = field(default_factory=list)


class _TooManySources(Exception):
    pass


@lru_cache(maxsize=_TRACED_MAX)
def trace_select(sql: str, kind: str, target: Target) -> Select | None:
    """Return None for another statement, or one that the parser does not know."""
    tree = parse(sql, kind) if sql.lstrip().lower().startswith(_QUERY_STARTS) else None
    if not isinstance(tree, exp.Query):
        return None
    tracer = _Tracer(kind, target)
    try:
        outputs, lookup = tracer.query(tree, _Scope())
    except (_TooManySources, RecursionError):
        return None
    names = [
        frozenset(each.name.lower() for each in item.find_all(exp.Identifier, exp.JSONPathKey)) for item in tree.selects
    ]
    has_only_equalities = tracer.knows_all_conditions and not any(map(_narrows_otherwise, tree.walk()))
    return Select(outputs, tracer.scans, tracer.facts, lookup, names, has_only_equalities)


class _Tracer:
    def __init__(self, kind: str, target: Target) -> None:
        self.scans: list[Scan] = []
        self.facts: list[Fact] = []
        self.knows_all_conditions = True
        self._kind = kind
        self._target = target
        self._sides = count()
        self._sources = count()

    def query(self, node: Node, around: _Scope) -> tuple[list[Output], Scan | None]:
        """Return its columns, and its only scan if nothing but equalities decides whether it has a row."""
        while isinstance(node, exp.Subquery) and not node.args.get("with_"):
            if any(node.args.get(each) for each in ("limit", "offset")):
                return self.query(node.this, around)[0], None
            node = node.this
        if not isinstance(node, exp.Select) or _has_subtotals(node):
            return unknown_columns(), None
        start = self._mark()
        scope = _Scope(self._ctes(node, around), around)
        source = node.args["from_"].this if node.args.get("from_") else None
        if source is not None:
            scope.outputs = self._joined(source, node.args.get("joins") or (), scope)
        only = self._only_scan(source, scope, start)
        facts = self._conditions(node.args.get("where"), scope)
        lookup = _lookup_columns(only, facts) if only and only is self.scans[-1] else frozenset()
        outputs = [output for item in node.expressions for output in self._outputs(item, scope)]
        if _may_total(node, outputs):  # a total has a row even if the tables have none
            self._make_optional(start, self._mark())
            return outputs, None
        if only is None or _may_drop_rows(node):
            return outputs, None
        only.lookup = lookup
        return outputs, only

    def _ctes(self, node: Node, around: _Scope) -> dict[str, tuple[Node, _Scope] | None]:
        ctes = dict(around.ctes)
        named = {self._name(each.args["alias"].this): each for each in node.ctes}
        if named and (self._kind == "sqlite" or node.args["with_"].args.get("recursive")):
            ctes |= dict.fromkeys(named)  # there, a CTE also sees itself and the later ones
        for name, cte in named.items():
            ctes[name] = (cte, _Scope(dict(ctes), around))
        return ctes

    def _joined(self, first: Node, joins: Sequence[Node], scope: _Scope) -> list[Output]:
        start = self._mark()
        outputs = self._source(first, scope)
        for join in joins:
            middle = self._mark()
            scope.outputs = outputs
            right = self._source(join.this, scope)
            only = self._only_scan(join.this, scope, middle)
            end = self._mark()
            if join.method and join.side:  # nothing tells which columns a natural join merges
                outputs = [*outputs, *unknown_columns()] if join.side == "LEFT" else unknown_columns()
            else:
                outputs = self._join(join, outputs, right, scope, only if join.side == "LEFT" else None)
            conditions = self.facts[end[1] :]
            if join.side in ("LEFT", "FULL"):
                self._make_optional(middle, end, conditions)
            if join.side in ("RIGHT", "FULL"):
                self._make_optional(start, middle, conditions)
        return outputs

    def _join(
        self, join: Node, left: list[Output], right: list[Output], scope: _Scope, only: Scan | None
    ) -> list[Output]:
        common = {}
        facts: list[Fact | None] = []
        for each in join.args.get("using") or ():
            name = self._name(each.this if isinstance(each, exp.Column) else each)
            first = term_named(left, name)
            second = term_named(right, name)
            facts.append(Fact(first, second) if first and second else None)
            common[name] = {"": first or second, "LEFT": first, "RIGHT": second}.get(join.side)
        self.facts += filter(None, facts)
        scope.outputs = [Output(common), *without([*left, *right], common)] if common else [*left, *right]
        facts += self._conditions(join.args.get("on"), scope)
        self.knows_all_conditions &= all(facts)
        if only is not None and only is self.scans[-1]:  # a subquery in the condition may have no row
            only.lookup = _lookup_columns(only, facts)
        return scope.outputs

    def _source(self, node: Node, scope: _Scope) -> list[Output]:
        if next(self._sources) > _SOURCES_MAX:
            raise _TooManySources
        alias = node.args.get("alias")
        name = self._name(alias.this) if alias else ""
        inner = node.this
        if isinstance(node, exp.Table):
            name = name or self._name(inner)
            outputs = self._table(node, scope)
        elif isinstance(node, exp.Subquery) and isinstance(inner, exp.Table) and not alias:
            return self._joined(inner, inner.args.get("joins") or (), scope)
        elif isinstance(node, exp.Subquery):
            outputs = self.query(inner, _Scope(scope.ctes, scope.outer))[0]
        elif isinstance(node, exp.Lateral):
            outputs = self.query(inner, scope)[0]
        else:
            outputs = unknown_columns()
        outputs = [replace(each, is_single=False) for each in self._renamed(outputs, alias)]
        scope.sources[name] = outputs
        return outputs

    def _table(self, node: Node, scope: _Scope) -> list[Output]:
        name = self._name(node.this)
        schema = self._name(node.args.get("db"))
        if not schema and name in scope.ctes:
            definition = scope.ctes[name]
            if definition is None:
                return unknown_columns()
            cte, around = definition
            return self._renamed(self.query(cte.this, around)[0], cte.args["alias"])
        target = self._target
        is_present_state = not (node.args.get("version") or node.args.get("when"))
        scan = Scan(name, is_target=name == target.name and schema in target.schemas and is_present_state)
        self.scans.append(scan)
        if scan.is_target:
            return [Output({column: Term(scan, column) for column in target.columns})]
        return [Output(others=scan)]

    def _renamed(self, outputs: list[Output], alias: Node) -> list[Output]:
        names = [self._name(each) for each in alias.columns] if alias else []
        if not names:
            return outputs
        if len(names) > len(outputs) or not all(each.is_single for each in outputs[: len(names)]):
            return unknown_columns()
        renamed = [Output({name: each.only_term}, is_single=True) for name, each in zip(names, outputs, strict=False)]
        return [*renamed, *outputs[len(names) :]]

    def _outputs(self, item: Node, scope: _Scope) -> list[Output]:
        if isinstance(item, exp.Star):
            return scope.outputs
        if isinstance(item, exp.Column) and isinstance(item.this, exp.Star):
            return scope.sources.get(self._name(item.args.get("table"))) or unknown_columns()
        if isinstance(item, exp.Dot) and item.is_star:
            return unknown_columns()
        term = self._term(item, scope)
        if isinstance(item, exp.Alias | exp.Column):
            return [Output({self._name(item.args.get("alias") or item.this): term}, is_single=True)]
        return [Output({"": term}, others=Scan(), is_single=True)]  # each database names an expression in its own way

    def _term(self, node: Node, scope: _Scope) -> Term | None:
        if isinstance(node, exp.Column):
            return self._column(node, scope)
        if isinstance(node, exp.Subquery):
            start = self._mark()
            term = self._value_of(node, scope)
            self._make_optional(start, self._mark())
            return term
        operand = operand_of(node) if isinstance(node, exp.Expr) else None
        term = self._term(operand, scope) if isinstance(operand, exp.Expr) else None
        view = view_through(node, term.view, self._kind) if term else None
        return term._replace(view=view) if term and view else None

    def _value_of(self, subquery: Node, scope: _Scope) -> Term | None:
        outputs, _ = self.query(subquery, scope)
        return outputs[0].only_term if len(outputs) == 1 and outputs[0].is_single else None

    def _column(self, node: Node, scope: _Scope | None) -> Term | None:
        name = self._name(node.this)
        qualifier = self._name(node.args.get("table"))
        while scope is not None:
            if qualifier and qualifier in scope.sources:
                term = term_named(scope.sources[qualifier], name)
                if term is not None:
                    term.scan.named.add(term.column)
                return term
            if not qualifier and any(each.may_have(name) for each in scope.outputs):
                return term_named(scope.outputs, name)
            scope = scope.outer
        return None

    def _conditions(self, condition: Node, scope: _Scope) -> list[Fact | None]:
        """Record the facts of a condition, and return them with None for each part that gives none."""
        facts = [self._fact(each, scope) for each in conjuncts(condition)]
        self.facts += filter(None, facts)
        self.knows_all_conditions &= all(facts)
        return facts

    def _fact(self, node: Node, scope: _Scope) -> Fact | None:
        left = node.this
        if isinstance(node, exp.EQ):
            values = [node.expression]
            if constant_of(left):
                left, values = node.expression, [left]
        elif isinstance(node, exp.In):
            values = node.expressions or list(filter(None, [node.args.get("query")]))
        elif isinstance(node, exp.Is | exp.NullSafeEQ) and not node.args.get("negate"):
            values = [node.expression]
        elif isinstance(node, exp.Column | exp.Not) and self._kind == "postgresql":  # elsewhere any number is true
            is_negated = isinstance(node, exp.Not)
            left = left if is_negated else node
            values = [exp.Boolean(this=not is_negated)]
        else:
            return None
        term = self._term(left, scope)
        if term is None or term.view.fallback or not values:
            return None
        constants = [constant_of(each) for each in values]
        if all(constants):
            is_truth_test = isinstance(node, exp.Is) and isinstance(values[0], exp.Boolean)
            is_vague = is_truth_test and self._kind != "postgresql"
            return None if is_vague else Fact(term, constants=tuple(filter(None, constants)))
        other = None
        if isinstance(node, exp.EQ | exp.In) and len(values) == 1:
            # The condition holds, so its subquery has a row.
            other = (
                self._value_of(values[0], scope)
                if isinstance(values[0], exp.Subquery)
                else self._term(values[0], scope)
            )
        return Fact(term, other) if other and not other.view.fallback else None

    def _only_scan(self, source: Node, scope: _Scope, start: tuple[int, int]) -> Scan | None:
        """Return the scan of a source that is a table, if it is the only one since `start`."""
        is_table = isinstance(source, exp.Table) and self._name(source.this) not in scope.ctes
        return self.scans[-1] if is_table and len(self.scans) == start[0] + 1 else None

    def _mark(self) -> tuple[int, int]:
        return len(self.scans), len(self.facts)

    def _make_optional(self, start: tuple[int, int], end: tuple[int, int], conditions: Sequence[Fact] = ()) -> None:
        side = next(self._sides)
        for scan in self.scans[start[0] : end[0]]:
            scan.sides.add(side)
        for fact in (*self.facts[start[1] : end[1]], *conditions):
            fact.sides.add(side)

    def _name(self, identifier: Node) -> str:
        return name_of(identifier, self._kind)


def _lookup_columns(scan: Scan, facts: Sequence[Fact | None]) -> frozenset[str]:
    """Return the scan's columns if each condition gives one of them one value from elsewhere, or else nothing."""
    columns = []
    for fact in facts:
        own = [each for each in (fact.term, fact.other) if each and each.scan is scan] if fact else []
        if fact is None or len(own) != 1 or len(fact.constants) > 1 or own[0] != Term(scan, own[0].column):
            return frozenset()
        columns.append(own[0].column)
    return frozenset(columns) if len(set(columns)) == len(columns) else frozenset()


def _narrows_otherwise(node: Node) -> bool:
    if isinstance(node, exp.Join):
        return bool(node.side or node.method)
    return isinstance(
        node, exp.Limit | exp.Fetch | exp.Offset | exp.Having | exp.Group | exp.Distinct | exp.SetOperation
    )


def _has_subtotals(node: Node) -> bool:
    group = node.args.get("group")
    return group is not None and group.find(exp.Rollup, exp.Cube, exp.GroupingSets) is not None


def _may_total(node: Node, outputs: Sequence[Output]) -> bool:
    """A function that the parser does not know is no aggregate if a column stands beside it."""
    if node.args.get("group"):
        return False
    has_column = any(each.only_term or not each.is_single for each in outputs)
    functions = (exp.AggFunc,) if has_column else (exp.Func,)
    calls = (call for item in node.expressions for call in item.find_all(*functions))
    return bool(node.args.get("having")) or any(call.find_ancestor(exp.Select, exp.Window) is node for call in calls)


def _may_drop_rows(node: Node) -> bool:
    limit = node.args.get("limit")
    rows = constant_of(limit.args.get("expression")) if limit else Constant("1")
    has_room = rows is not None and bool((rows.text or "").strip("0"))
    may_give_no_row = any(item.find(exp.Anonymous, exp.UDTF, exp.Explode) for item in node.expressions)
    return not has_room or may_give_no_row or any(node.args.get(each) for each in ("joins", "group", "offset", "locks"))
