"""Follows a column's values through statements, to find how much each use can tell about a secret in them.

Behind a subquery or an earlier write, it follows names without resolving them, so it errs on the side of a probe.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Any, Final

from sqlglot import exp

from adapters.database.privacy.probes.references import Reference
from adapters.database.privacy.value_flow import EXTRACTIONS

Path = tuple[str | int, ...]
_UNCHANGED: Final = (exp.Alias, exp.Paren, exp.Distinct, exp.Any, exp.Max, exp.Min, exp.Coalesce, exp.Collate)
_COMPARISONS: Final = (
    *(exp.EQ, exp.NEQ, exp.NullSafeEQ, exp.NullSafeNEQ, exp.In, exp.Is, exp.Nullif),
    *(exp.Group, exp.Ordered, exp.Window),
)
_SHAPE_TEST: Final = re.compile(r"count|exists|\w*(length|_size)|jsonb?_?(valid|type|typeof|contains\w*topkeys?)")
_DOCUMENT_BUILDER: Final = re.compile(
    r"tuple|array_?agg|(to_|row_to_)?jsonb?_?"
    r"(set|insert|replace|remove|deleteatpath|patch|merge\w*|(un)?quote|(build_)?(object|array)\w*|keyvalue|agg"
    r"|strip_?nulls|pretty|extract_path\w*)?"
)
_WHOLE_TYPE: Final = re.compile(r"\w*text|(var)?char|jsonb?", re.I)


class Depth(IntEnum):
    """How far a use looks into a value."""

    SHOWN = 0
    """It is returned or stored as it is, so its secrets are masked there."""
    WHOLE = 1
    """Its secrets stay in one piece, but may be compared or lose their names."""
    PROBED = 2


@dataclass(frozen=True)
class Use:
    """One use of a value.

    Attributes:
        path: The member of a document to which it is limited.
        replaced: The texts that replace() searches for, in a value that is stored again in its own place.
    """

    depth: Depth
    path: Path = ()
    replaced: frozenset[str] = frozenset()


@dataclass(frozen=True)
class _Value:
    """What an expression has of a column's value.

    Attributes:
        is_member: It is exactly the member at `path`, and not something that contains it.
        is_edited: Its text was changed, which only its own column's mask can follow.
        is_in_place: It has not left its row.
    """

    path: Path = ()
    is_member: bool = True
    is_edited: bool = False
    is_in_place: bool = True
    replaced: frozenset[str] = frozenset()


def uses_of(trees: Sequence[Any], reference: Reference, column: str) -> set[Use]:
    """Return the uses of one column of a table. `column` is in lower case."""
    flow = _Flow(trees, column)
    flow.add((node for node in reference.columns if node.name.lower() == column), _Value())
    for node in reference.rows:
        flow.add([node], _Value(is_member=node.is_star and isinstance(node.parent, exp.Select)))
    if not reference.joined_names.isdisjoint((column, "*")):
        flow.uses.add(Use(Depth.WHOLE))
    return flow.follow()


def is_probed(trees: Sequence[Any], nodes: Iterable[Any]) -> bool:
    """Return whether the statements probe the value of one of these expressions."""
    flow = _Flow(trees, "")
    flow.add(nodes, _Value())
    return any(use.depth is Depth.PROBED for use in flow.follow())


def function_name(node: Any) -> str:
    """Return the name of a function that the parser does not know, or else the parser's name of the node."""
    return str(node.name if isinstance(node, exp.Anonymous) else node.key).lower()


def is_assignment(node: Any) -> bool:
    """Return whether a node is an item of SET."""
    is_listed = isinstance(node.parent, exp.Update | exp.OnConflict) and node.arg_key == "expressions"
    return is_listed and isinstance(node, exp.EQ)


class _Flow:
    """The expressions that a value has reached."""

    def __init__(self, trees: Sequence[Any], column: str) -> None:
        self.uses: set[Use] = set()
        self._trees = trees
        self._column = column
        self._pending: list[tuple[Any, _Value]] = []
        self._seen: set[tuple[int, _Value]] = set()

    def add(self, nodes: Iterable[Any], value: _Value) -> None:
        for node in nodes:
            if (id(node), value) not in self._seen:
                self._seen.add((id(node), value))
                self._pending.append((node, value))

    def follow(self) -> set[Use]:
        while self._pending:
            self._step(*self._pending.pop())
        return self.uses

    def _step(self, node: Any, value: _Value) -> None:
        parent = node.parent
        if isinstance(parent, exp.Select | exp.Returning) and node.arg_key == "expressions":
            self._select(node, value)
        elif isinstance(parent, exp.Values) and isinstance(parent.parent, exp.Insert):
            self._store(parent.parent, _inserted_names(parent.parent), replace(value, is_in_place=False))
        elif is_assignment(parent):
            if node is not parent.this:
                self._store(parent, {each.name.lower() for each in parent.this.find_all(exp.Column)}, value)
        elif carried := _carried(node, value):
            self.add([parent], carried)
        elif not _tests_shape(node):
            self.uses.update(_tests(node, value))

    def _select(self, item: Any, value: _Value) -> None:
        """Pass a selected value on to whatever uses its query."""
        value = replace(value, is_in_place=False, is_member=value.is_member and not value.path)
        select = item.parent
        query = select
        names = {item.alias_or_name.lower()}
        if isinstance(item, exp.Alias):  # SQLite and MySQL accept an alias in a condition
            self.add((each for each in select.find_all(exp.Column) if each.name.lower() in names), value)
        while isinstance(query.parent, exp.SetOperation | exp.Subquery):
            query = query.parent
            if isinstance(query, exp.SetOperation):  # sorted among the agent's constants, it could be searched for
                self.uses.add(Use(Depth.PROBED if query.root().find(exp.Order) else Depth.WHOLE, value.path))
                names.update(map(str.lower, query.named_selects))
        if query.parent is None or isinstance(select, exp.Returning):
            is_plain = value.is_member and not select.args.get("distinct")
            self.uses.add(
                Use(Depth.PROBED if value.is_edited else Depth.SHOWN if is_plain else Depth.WHOLE, value.path)
            )
        elif isinstance(query.parent, exp.Insert):
            self._store(query.parent, _inserted_names(query.parent), value)
        elif isinstance(query.parent, exp.CTE | exp.Lateral):
            self._derive(query.parent, names, value)
        elif isinstance(query.parent, exp.From | exp.Join) or query.alias:
            self._derive(query, names, value)
        else:
            self.add([query], value)

    def _derive(self, table: Any, names: set[str], value: _Value) -> None:
        """Reach the columns of a subquery in FROM or WITH."""
        tree = table.root()
        names = names | set(map(str.lower, table.alias_column_names))
        aliases = {table.alias.lower()}
        for use in tree.find_all(exp.Table):
            if use.name.lower() == table.alias.lower():
                aliases.add(use.alias.lower())
                names.update(map(str.lower, use.alias_column_names))
        if "*" in names:
            names.add(self._column)
        is_recursive = bool(table.parent.args.get("recursive"))
        inner = set() if is_recursive else {id(node) for node in table.walk()}
        for node in tree.find_all(exp.Column, exp.Star):
            is_listed = isinstance(node, exp.Column) or isinstance(node.parent, exp.Select)
            if id(node) in inner or not is_listed:
                continue
            if node.is_star or node.name.lower() in aliases:
                self.add([node], replace(value, is_member=False))
                # A star passes these names on, to a query that may not be outside this one.
                self.add(_columns([tree], names - {"*"}) if node.find_ancestor(exp.CTE, exp.Subquery) else (), value)
            elif node.name.lower() in names:
                self.add([node], value)

    def _store(self, place: Any, names: Collection[str] | None, value: _Value) -> None:
        """Write a value to columns, from which the later statements can read it. None stands for all columns."""
        is_own = value.is_in_place and names == {self._column}
        if value.is_edited and not is_own:
            self.uses.add(Use(Depth.PROBED, value.path))
        elif value.replaced:
            self.uses.add(Use(Depth.WHOLE, value.path, value.replaced))
        if value.path or not is_own:
            position = next(index for index, tree in enumerate(self._trees) if tree is place.root())
            self.add(_columns(self._trees[position + 1 :], names), _Value(value.path, False, is_in_place=False))


def _columns(trees: Sequence[Any], names: Collection[str] | None) -> Iterator[Any]:
    for tree in trees:
        yield from (node for node in tree.find_all(exp.Column) if names is None or node.name.lower() in names)


def _inserted_names(insert: Any) -> set[str] | None:
    return {each.name.lower() for each in insert.this.expressions} or None


def _carried(node: Any, value: _Value) -> _Value | None:
    """Return what a node's parent has of the value, if that is in one piece."""
    parent = node.parent
    is_subject = node is parent.this
    contained = replace(value, is_member=False)
    if isinstance(parent, _UNCHANGED):
        return value
    if isinstance(parent, exp.Cast):
        return value if _WHOLE_TYPE.fullmatch(parent.to.sql()) else None
    if isinstance(parent, exp.If | exp.Case):
        return None if is_subject else value
    if isinstance(parent, (*EXTRACTIONS, exp.JSONValue)) and is_subject:
        steps = _path_steps(parent) if value.is_member and not value.is_edited else None
        return contained if steps is None else replace(value, path=value.path + steps)
    if isinstance(parent, exp.Concat | exp.DPipe):
        return replace(contained, is_edited=True)
    if isinstance(parent, exp.Replace) and is_subject and parent.expression.is_string:
        return replace(contained, is_edited=True, replaced=value.replaced | {parent.expression.name})
    is_removal = isinstance(parent, exp.Sub) and is_subject and parent.expression.is_string
    return contained if is_removal or _DOCUMENT_BUILDER.fullmatch(function_name(parent)) else None


def _path_steps(extraction: Any) -> Path | None:
    """Return None unless it takes one member by constant keys."""
    paths = [each for each in (extraction.expression, extraction.args.get("path"), *extraction.expressions) if each]
    if len(paths) != 1:
        return None
    (path,) = paths
    if isinstance(path, exp.JSONPath):
        parts = path.expressions[1:]
        steps = tuple(part.this for part in parts)
        is_plain = all(isinstance(part, exp.JSONPathKey | exp.JSONPathSubscript) for part in parts)
        return steps if is_plain and all(isinstance(step, str | int) for step in steps) else None
    if path.is_string and isinstance(extraction, exp.Bracket):
        return (path.name,)
    is_list = path.is_string and re.fullmatch(r"\{[A-Za-z_]\w*(,[A-Za-z_]\w*)*\}", path.name)
    return tuple(path.name[1:-1].split(",")) if is_list else None


def _tests_shape(node: Any) -> bool:
    parent = node.parent
    is_null_test = isinstance(parent, exp.Is) and isinstance(parent.expression, exp.Null)
    return is_null_test or bool(_SHAPE_TEST.fullmatch(function_name(parent)))


def _tests(node: Any, value: _Value) -> list[Use]:
    """Return the uses by a parent that passes nothing on."""
    parent = node.parent
    if value.is_edited:
        return [Use(Depth.PROBED, value.path)]
    if isinstance(parent, exp.ArrayContainsAll) and value.is_member and parent.expression.is_string:
        return [Use(Depth.WHOLE, value.path + path) for path in _contained_paths(parent.expression.name)]
    return [Use(Depth.WHOLE if isinstance(parent, _COMPARISONS) else Depth.PROBED, value.path)]


def _contained_paths(text: str) -> list[Path]:
    """Return the members that `@>` compares."""
    try:
        return list(_leaves(json.loads(text)))
    except ValueError, RecursionError:
        return [()]


def _leaves(document: object) -> Iterator[Path]:
    if not isinstance(document, dict):
        yield ()
        return
    for key, member in document.items():
        yield from ((key, *path) for path in _leaves(member))
