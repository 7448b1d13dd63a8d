"""Finds the places where a statement names a table, and the columns that may be taken from each.

The databases differ in which tables a name can see. So a column belongs to one table only where they all agree, and
otherwise to every table of the statement that has such a column.
"""

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from sqlglot import exp

from adapters.database.statement.syntax import Node, name_of

SCOPES: Final = (exp.Select, exp.Update, exp.Delete, exp.Insert)
_SEEING_OWN_TABLES: Final = ("expressions", "where", "group", "order", "returning")


@dataclass(eq=False)
class Reference:
    """One use of a table's name.

    Attributes:
        scope: The query or write that has it among its tables.
        names: The table's columns, in order.
        columns: The nodes of the columns that may be taken from it.
        rows: The nodes that may stand for all of its columns.
    """

    node: Node
    scope: Node
    names: Collection[str]
    kind: str
    columns: list[Node] = field(default_factory=list)
    rows: list[Node] = field(default_factory=list)

    @cached_property
    def lower_names(self) -> frozenset[str]:
        """The table's columns in lower case."""
        return frozenset(map(str.lower, self.names))

    @cached_property
    def qualifier(self) -> str:
        """The name that its columns can have before them, in lower case."""
        return str(self.node.alias_or_name).lower()

    @cached_property
    def joined_names(self) -> set[str]:
        """The columns that USING may compare, or `*` after a natural join."""
        joins = list(self.scope.find_all(exp.Join))
        names = {name.name.lower() for join in joins for name in join.args.get("using") or ()}
        return names | {"*" for join in joins if join.method == "NATURAL"}

    @cached_property
    def is_matched(self) -> bool:
        """Whether MySQL's MATCH searches one of its columns, which needs the table's own index."""
        return self.kind == "mysql" and any(node.find_ancestor(exp.MatchAgainst) for node in self.columns)

    def owns(self, column: Node) -> bool:
        """Return whether a column is certainly this table's, if it stands where it sees the table."""
        if not isinstance(column, exp.Column) or self._may_have_other_columns:
            return False
        if self.kind == "postgresql":
            has_column = name_of(column.this, self.kind) in self.names
        else:
            has_column = column.name.lower() in self.lower_names
        return has_column and (not column.table or self._is_qualifier(column.args["table"]))

    def _is_qualifier(self, name: Node) -> bool:
        """MySQL may tell aliases apart by case."""
        own = self.node.args["alias"].this if self.node.alias else self.node.this
        if self.kind == "mysql":
            return bool(name.name == own.name)
        return name_of(name, self.kind) == name_of(own, self.kind)

    @cached_property
    def _may_have_other_columns(self) -> bool:
        """It has if the statement renames them, or if it is a WITH query of the table's name."""
        queries = {each.alias.lower() for each in self.node.root().find_all(exp.CTE)}
        return bool(self.node.alias_column_names) or self.node.name.lower() in queries


def references(tree: Node, columns_of: Callable[[Node], Collection[str]], kind: str) -> list[Reference]:
    """Return the uses of the tables for whose nodes `columns_of` returns columns."""
    found = []
    for node in tree.find_all(exp.Table):
        is_deleted_alias = node.arg_key == "tables"  # MySQL's DELETE lists them before FROM
        if not is_deleted_alias and (names := columns_of(node)):
            found.append(Reference(node, node.find_ancestor(*SCOPES) or tree, names, kind))
            if node.alias_column_names:
                found[-1].rows.append(node.args["alias"])
    for node in tree.find_all(exp.Column, exp.Star) if found else ():
        if isinstance(node, exp.Column):
            _assign(node, found)
        elif not isinstance(node.parent, exp.Column | exp.Count):
            scope = node.find_ancestor(*SCOPES)
            for reference in (each for each in found if each.scope is scope):
                reference.rows.append(node)
    return found


def may_reach(star: Node, reference: Reference, column: str) -> bool:
    """Return False if `*` only offers its columns to an outer query, which has no way to use this one."""
    tree = star.root()
    if not all(map(_only_offers_names, tree.find_all(exp.Star))):
        return True
    aliases = list(tree.find_all(exp.TableAlias))
    if any(alias.columns for alias in aliases) or any(join.method for join in tree.find_all(exp.Join)):
        return True
    stored = {each.alias_or_name.lower() for each in tree.find_all(exp.Table)}
    queries = {each.alias.lower() for each in tree.find_all(exp.CTE, exp.Subquery)}
    derived = queries | {each.alias.lower() for each in tree.find_all(exp.Table) if each.name.lower() in queries}
    for node in tree.find_all(exp.Column):
        name = node.name.lower()
        may_be_call = node.table.lower() in derived - {""} and name not in reference.lower_names
        if may_be_call or name in stored | derived:
            return True
    # SQLite calls the second column of one name `name:1`.
    return any(name.name.lower().partition(":")[0] == column for name in tree.find_all(exp.Identifier, exp.Literal))


def _only_offers_names(star: Node) -> bool:
    """Whether it counts rows, or selects the columns of a subquery in FROM or WITH without comparing them."""
    item = star.parent if isinstance(star.parent, exp.Column) else star
    select = item.parent
    if not isinstance(select, exp.Select):
        return isinstance(select, exp.Count)
    query = select.parent if isinstance(select.parent, exp.Subquery) else select
    is_table = isinstance(query.parent, exp.CTE | exp.From | exp.Join) and query.arg_key == "this"
    keys = (key for clause in select.find_all(exp.Order) for key in clause.expressions)
    is_compared = (
        select.args.get("distinct") or select.args.get("group") or not all(key.find(exp.Column) for key in keys)
    )
    return is_table and not is_compared


def clause_of(node: Node) -> Node:
    """Return the part of the nearest query or write that contains a node."""
    while node.parent is not None and not isinstance(node.parent, SCOPES):
        node = node.parent
    return node


def _assign(column: Node, found: list[Reference]) -> None:
    clause = clause_of(column)
    owners = []
    if clause.arg_key in _SEEING_OWN_TABLES:
        owners = [each for each in found if each.scope is clause.parent and each.owns(column)]
    for reference in owners or (each for each in found if column.table.lower() in ("", each.qualifier)):
        if column.name.lower() in reference.lower_names:
            reference.columns.append(column)
        if _may_be_row(column, reference) and any(scope is reference.scope for scope in _scopes(column)):
            reference.rows.append(column)


def _may_be_row(column: Node, reference: Reference) -> bool:
    """PostgreSQL has row values, and reads `t.name` as the call `name(t)` if there is no such column."""
    if column.is_star:
        return True
    if reference.kind != "postgresql" or reference.owns(column):
        return False
    return bool(column.table) or column.name.lower() == reference.qualifier


def _scopes(node: Node) -> Iterator[Node]:
    while node := node.find_ancestor(*SCOPES):
        yield node
