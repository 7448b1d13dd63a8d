"""Finds the conditions that a table's rows must meet to be reached by a statement."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Any, Final

from sqlglot import exp

from adapters.database.privacy.probes.uses import is_assignment
from adapters.database.statement.columns import Reference
from adapters.database.statement.syntax import conjuncts, sql_of

# None of these is true for the NULLs of an outer join, so a row that fails one has no effect on the result.
_STRICT: Final = (exp.EQ, exp.NEQ, exp.GT, exp.GTE, exp.LT, exp.LTE, exp.In, exp.Between, exp.Like, exp.ILike)
_CONNECTIVES: Final = (exp.And, exp.Or, exp.Not, exp.Paren)
_OPERANDS: Final = (exp.Literal, exp.Boolean, exp.Neg, exp.Identifier)


def row_condition(trees: Sequence[Any], reference: Reference, usable: Mapping[str, str]) -> str:
    """Return the statement's plain tests of some columns as one condition, which may be empty.

    `usable` has the names of those columns by their lower case.
    """
    earlier = takewhile(lambda tree: tree is not reference.node.root(), trees)
    assignments = (node for tree in earlier for node in tree.find_all(exp.EQ))
    assigned = {each.name.lower() for node in filter(is_assignment, assignments) for each in node.this.walk()}
    usable = {name: usable[name] for name in usable.keys() - assigned}
    own = {id(node) for node in reference.columns if node.name.lower() in usable and reference.owns(node)}

    def unqualified(node: Any) -> Any:
        return exp.column(usable[node.name.lower()], quoted=True) if isinstance(node, exp.Column) else node

    if isinstance(reference.scope, exp.Insert):
        tests = _conflicting_rows(reference.scope, usable)
    else:
        tests = [test for test in _required_tests(reference) if _is_plain(test, own)]
    return " AND ".join(f"({sql_of(test.transform(unqualified), reference.kind)})" for test in tests)


def is_fixed(reference: Reference, column: str) -> bool:
    """Return whether the statement reaches only rows in which a column has one of the strings that it lists."""
    for test in _required_tests(reference):
        is_listed = all(each.is_string for each in test.iter_expressions() if each is not test.this)
        is_own = reference.owns(test.this) and test.this.name.lower() == column.lower()
        if isinstance(test, exp.EQ | exp.In) and is_listed and is_own:
            return True
    return False


def _required_tests(reference: Reference) -> Iterator[Any]:
    yield from conjuncts(reference.scope.args.get("where"))
    join = reference.node.parent
    if isinstance(join, exp.Join) and join.side in ("", "LEFT"):
        yield from conjuncts(join.args.get("on"))


def _is_plain(test: Any, columns: set[int]) -> bool:
    """Whether it only compares these columns with constants."""
    for node in test.walk():
        if isinstance(node, _CONNECTIVES):
            is_plain = all(isinstance(each, _STRICT + _CONNECTIVES) for each in node.iter_expressions())
        elif isinstance(node, _STRICT):
            is_plain = id(node.this) in columns and (bool(node.expressions) or not isinstance(node, exp.In))
        else:
            is_plain = id(node) in columns or _is_constant(node)
        if not is_plain:
            return False
    return isinstance(test, _STRICT + _CONNECTIVES)


def _is_constant(node: Any) -> bool:
    """The parser does not keep the meaning of every backslash."""
    return isinstance(node, _OPERANDS) and "\\" not in node.name


def _conflicting_rows(insert: Any, usable: Mapping[str, str]) -> list[Any]:
    """An upsert reaches only rows that share the value of a key with a new row."""
    conflict = insert.args.get("conflict")
    if not (conflict and isinstance(insert.expression, exp.Values)):
        return []
    keys = {each.name.lower() for key in conflict.args.get("conflict_keys") or () for each in key.find_all(exp.Column)}
    rows = [row.expressions for row in insert.expression.expressions]
    tests = []
    for index, column in enumerate(insert.this.expressions):
        name = column.name.lower()
        values = [row[index] for row in rows if index < len(row)]
        if name in usable and (name in keys or not keys):
            if not all(isinstance(value, exp.Literal) and _is_constant(value) for value in values):
                return []
            tests.append(exp.column(name).isin(*values))
    return [exp.or_(*tests)] if tests else []
