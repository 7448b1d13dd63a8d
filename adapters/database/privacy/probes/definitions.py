"""Reads the query of a view, and what it does with the columns of its tables."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

from sqlglot import exp

from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.probes.uses import Depth, Use, UseReader
from adapters.database.statement.columns import Reference
from adapters.database.statement.json_paths import Path
from adapters.database.statement.syntax import Node, uncast

_PARSED_MAX: Final = 256
_TYPED_STRING: Final = re.compile(r"('(?:[^']|'')*')(?:::(?:text(?:\[\])?|character varying)(?![\w(]))?")


@lru_cache(maxsize=_PARSED_MAX)
def parsed(query: str, kind: str) -> tuple[Inspected, Node | None]:
    """Return a definition with its tree, or with None if it is not understood. Callers must not change the tree."""
    inspected = Inspected([_TYPED_STRING.sub(r"\1", query)], kind)
    if not inspected.trees or inspected.texts[0].find(";") < len(inspected.texts[0]) - 1:
        return inspected, None
    tree = inspected.trees[0].copy()
    for node in reversed(list(tree.walk())):
        if (plain := _as_written(node)) is not None:
            node.replace(plain)
    return inspected, tree


def _as_written(node: Node) -> Node | None:
    """Undo what a server adds when it prints a definition, and what would hide a plain path or condition."""
    if isinstance(node, exp.Introducer):
        return node.expression
    if isinstance(node, exp.Cast) and node.to.sql() == "TEXT" and isinstance(node.this, exp.Paren):
        return node.this.this if isinstance(node.parent, exp.Predicate) else None
    if isinstance(node, exp.JSONValue) and (kind := node.args.get("returning")) and kind.sql().startswith("CHAR(512)"):
        return exp.JSONValue(this=node.this, path=node.args["path"], on_condition=node.args.get("on_condition"))
    if isinstance(node, exp.EQ) and isinstance(node.expression, exp.Any):
        listed = uncast(node.expression.this)
        return exp.In(this=node.this, expressions=listed.expressions) if isinstance(listed, exp.Array) else None
    return None


def named_items(tree: Node, columns: Sequence[str]) -> dict[str, Node]:
    """Return the selected items by the view's names for them in lower case, as far as those are certain."""
    items = tree.expressions if isinstance(tree, exp.Select) else []
    if len(items) == len(columns) and not any(item.is_star for item in items):
        return dict(zip(map(str.lower, columns), items, strict=True))
    names = set(map(str.lower, columns))
    return {item.alias.lower(): item for item in items if item.alias.lower() in names}


def drop_items(tree: Node, unused: Iterable[Node]) -> None:
    """Replace these selected items with NULL, and then those of subqueries that nothing takes."""
    for item in [each for each in unused if not _decides_rows(each)]:
        item.replace(exp.null())
    if _has_column_lists(tree) or any(join.method or join.args.get("using") for join in tree.find_all(exp.Join)):
        return
    for select in list(tree.find_all(exp.Select)):
        if _is_table(select.parent if isinstance(select.parent, exp.Subquery) else select):
            for item in [each for each in select.expressions if _is_unread(each) and not _decides_rows(each)]:
                item.replace(exp.null())


def add_probe(item: Node, path: Path) -> None:
    """Make the query that selects an item probe one of its members, as a view above it does."""
    value = item.unalias().copy()
    if path:
        steps = [exp.JSONPathRoot(), *(exp.JSONPathKey(this=step) for step in path)]
        value = exp.JSONExtract(this=value, expression=exp.JSONPath(expressions=steps))
    item.parent.append("expressions", exp.Anonymous(this="probe", expressions=[value]))


def _is_unread(item: Node) -> bool:
    """SQLite numbers the columns that share a name, and the servers invent one for an expression."""
    name = item.alias_or_name.lower()
    select = item.parent
    if item.is_star or not isinstance(item, exp.Alias | exp.Column):
        return False
    is_shared = sum(each.is_star or each.alias_or_name.lower() == name for each in select.expressions) > 1
    return not is_shared and all(each.parent_select is select for each in _readers(item.root(), name))


def _decides_rows(item: Node) -> bool:
    """Whether a selected item may also choose, merge or sort the rows."""
    select = item.parent
    keys = (key for clause in select.find_all(exp.Group, exp.Order) for key in clause.iter_expressions())
    if select.args.get("distinct") or not all(key.find(exp.Column) for key in keys):
        return True
    return bool(_alias_uses(item))


def _alias_uses(item: Node) -> list[Node]:
    """Return the columns that may mean a selected item in its own query, as in HAVING."""
    own = set(map(id, item.find_all(exp.Column)))
    others = (each for each in item.parent.find_all(exp.Column) if id(each) not in own and not each.table)
    return [each for each in others if each.name.lower() == item.alias.lower()]


def keeps_rows_apart(tree: Node) -> bool:
    """Return whether each row of the result depends only on the rows that it joins."""
    is_cut = any(tree.args.get(clause) for clause in ("distinct", "group", "limit", "offset"))
    return isinstance(tree, exp.Select) and not (is_cut or tree.find(exp.AggFunc, exp.Window))


def uses_in_view(reference: Reference, column: str) -> set[Use]:
    """Return the uses of a column, which is followed by name through subqueries and unions that only select it."""
    starts = [node for node in reference.columns if node.name.lower() == column]
    return set(_followed([*starts, *reference.rows], reference, column))


def _followed(starts: Collection[Node], reference: Reference, column: str) -> Iterator[Use]:
    tree = reference.node.root()
    reader = UseReader([tree], reference.kind, reference)
    pending = [(node, column) for node in starts]
    followed: set[tuple[int, str]] = set()
    while pending:
        node, name = pending.pop()
        if (id(node), name) in followed:
            continue
        followed.add((id(node), name))
        item = node.parent if isinstance(node.parent, exp.Alias) else node
        if not (isinstance(item.parent, exp.Select) and item.arg_key == "expressions"):
            is_row = isinstance(node, exp.Star | exp.TableAlias) or any(node is each for each in reference.rows)
            yield from reader.of_row(node, column) if is_row else reader.of_value(node)
            continue
        pending += ((each, item.alias.lower()) for each in _alias_uses(item))
        query: Node = item.parent
        while isinstance(query.parent, exp.Subquery | exp.SetOperation):
            query = query.parent
        if query.parent is None or isinstance(query.parent, exp.Exists):
            continue
        if _is_value(query) and not item.is_star:
            pending.append((query, name))
        elif _is_table(query) and (offered := _offered_name(query, item, name)):
            pending += ((each, offered) for each in _readers(tree, offered))
        else:
            yield Use(Depth.PROBED)


def _is_table(query: Node) -> bool:
    return isinstance(query.parent, exp.CTE | exp.From | exp.Join) and query.arg_key == "this"


def _has_column_lists(tree: Node) -> bool:
    return any(each.columns for each in tree.find_all(exp.TableAlias))


def _is_value(query: Node) -> bool:
    """A subquery after LATERAL, or in brackets with a join, is a table."""
    is_table = _is_table(query) or isinstance(query.parent, exp.Lateral | exp.Table)
    return isinstance(query, exp.Subquery) and not is_table


def _offered_name(query: Node, item: Node, name: str) -> str:
    """Return the name by which the outer query gets an item, or an empty string if that is not certain."""
    if _has_column_lists(query.root()):
        return ""
    inner = query.unnest()
    if inner is item.parent:
        return name if item.is_star else str(item.alias_or_name).lower()
    if any(each.is_star for each in (*inner.selects, *item.parent.selects)):
        return ""
    return str(inner.selects[item.index].alias_or_name).lower()


def _readers(tree: Node, name: str) -> Iterator[Node]:
    """Yield whatever may take a subquery's column of this name, alone or in a whole row."""
    queries = {each.alias.lower() for each in tree.find_all(exp.CTE, exp.Subquery)}
    queries |= {each.alias.lower() for each in tree.find_all(exp.Table) if each.name.lower() in queries}
    for node in tree.find_all(exp.Column, exp.Star):
        if isinstance(node, exp.Star):
            if isinstance(node.parent, exp.Select):
                yield node
        elif node.table.lower() in {"", *queries} and (
            node.is_star or node.name.lower().partition(":")[0] in {name, *queries}
        ):
            yield node
