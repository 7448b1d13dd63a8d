"""Says how much each use of a column can tell about a secret in it.

A use is a probe unless it has one of the forms that this module shows to be plain. Nothing is followed through a
subquery, a set operation or a later statement.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Final

from sqlglot import exp

from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.secret_names import is_secret_key
from adapters.database.privacy.value_flow import is_ordinary_key
from adapters.database.statement.columns import SCOPES, Reference, clause_of, may_reach
from adapters.database.statement.json_paths import EXTRACTIONS, Path, extracted_path
from adapters.database.statement.syntax import Node, constant_of, function_call

_EQUALITIES: Final = (exp.EQ, exp.NEQ, exp.NullSafeEQ, exp.NullSafeNEQ, exp.In)
_SHAPE_TESTS: Final = frozenset(
    {"count", "length", "octet_length", "pg_column_size", "json_length", "json_array_length", "jsonb_array_length"}
    | {"json_valid", "json_type", "json_typeof", "jsonb_typeof"}
)
_PARSING_TESTS: Final = ("json_length", "json_type")
_KEY_TESTS: Final = (exp.JSONBContainsTopKey, exp.JSONBContainsAnyTopKeys, exp.JSONBContainsAllTopKeys)
_DOCUMENT_EDITS: Final = frozenset(
    f"{prefix}_{edit}"
    for prefix in ("json", "jsonb")
    for edit in ("set", "insert", "replace", "remove", "patch", "merge_patch", "strip_nulls", "array_append")
)
_INFALLIBLE: Final = (
    *(exp.Column, exp.Identifier, exp.Literal, exp.Null, exp.Boolean, exp.Star, exp.Alias, exp.Paren, exp.Subquery),
    *(*_EQUALITIES, exp.GT, exp.GTE, exp.LT, exp.LTE, exp.Between, exp.Like, exp.ILike, exp.Is),
    *(exp.And, exp.Or, exp.Not, exp.Lower, exp.Upper, exp.Trim, exp.Coalesce, exp.JSONPathPart, exp.JSONPath),
    *EXTRACTIONS,
)
_NO_MEMBER: Final = ""
"""A step that reaches a secret only if the value is no document."""


class Depth(IntEnum):
    """How far a use looks into a value."""

    SHOWN = 0
    """It is returned or stored again as it is, so its secrets are masked there."""
    EQUATED = 1
    """It is compared with a constant, which tells only whether that is the whole value."""
    WHOLE = 2
    """Its secrets stay in one piece, but are sorted, compared with other values, or lose their names."""
    PROBED = 3


@dataclass(frozen=True)
class Use:
    """One use of a value.

    Attributes:
        path: The member of a document to which it is limited.
        may_run_early: The database may evaluate it for rows that the statement's other conditions exclude, and an
            error would tell about those.
        replacements: The texts that replace() searches for and inserts, in order, in a value that is stored.
        is_sorted: It orders or groups rows.
        is_copy: The value is stored in another column or row, or under another name.
        new_name: The name that a setting gets, if it is a constant.
    """

    depth: Depth
    path: Path = ()
    may_run_early: bool = False
    replacements: tuple[tuple[str, str], ...] = ()
    is_sorted: bool = False
    is_copy: bool = False
    new_name: str = ""

    @property
    def names_secret(self) -> bool:
        """Whether its path has a key such as `password`."""
        return any(map(is_secret_key, self.path))

    @property
    def is_ordinary_member(self) -> bool:
        """Whether it is limited to a member whose keys suggest no secret."""
        return bool(self.path) and all(map(is_ordinary_key, self.path))


def uses_of(trees: Sequence[Node], reference: Reference, column: str) -> set[Use]:
    """Return the uses of one column of a table. `column` is in lower case."""
    reader = UseReader(trees, reference.kind, reference)
    uses = {use for node in reference.columns if node.name.lower() == column for use in reader.of_value(node)}
    uses.update(use for node in reference.rows for use in reader.of_row(node, column))
    if not reference.joined_names.isdisjoint((column, "*")):
        uses.add(Use(Depth.WHOLE))
    return uses


def uses_by_renaming(reference: Reference, column: str, name_column: str) -> Iterator[Use]:
    """Yield a use of a setting's value for each assignment to its name, unless the write replaces the value too."""
    own = [node for node in reference.columns if node.name.lower() == column]
    if own and all(is_assignment(node.parent) and _is_subject(node) and reference.owns(node) for node in own):
        return
    for node in reference.columns:
        if node.name.lower() == name_column and _is_assigned(node) and node.find_ancestor(exp.EQ):
            value = node.parent.expression if is_assignment(node.parent) else None
            yield Use(Depth.SHOWN, is_copy=True, new_name=value.name if value and value.is_string else "")


def is_assignment(node: Node) -> bool:
    """Return whether a node is an item of SET."""
    is_listed = isinstance(node.parent, exp.Update | exp.OnConflict) and node.arg_key == "expressions"
    return is_listed and isinstance(node, exp.EQ)


class UseReader:
    """Reads what the statements of one call do with an expression. `reference` is the table that it comes from."""

    def __init__(self, trees: Sequence[Node], kind: str, reference: Reference | None = None) -> None:
        self._trees = trees
        self._whole_types = ProbeSql.of(kind).whole_types
        self._reference = reference

    def of_row(self, node: Node, column: str = "") -> Iterator[Use]:
        """Yield the uses of a column by `*` or a row value."""
        if _tests_shape(node) or (isinstance(node.parent, exp.Select) and isinstance(node.parent.parent, exp.Exists)):
            return
        if self._reference and node.is_star and not may_reach(node, self._reference, column):
            return
        if node.is_star and (use := self._shown(node, is_bare=True, column=column) or self._stored(node, None)):
            yield use
        else:
            yield Use(Depth.PROBED, may_run_early=_may_run_early(node))

    def of_value(self, source: Node) -> Iterator[Use]:
        """Yield the uses of a column, or of a function's result."""
        if _is_assigned(source):
            return
        node = source
        path: Path = ()
        has_fallback = False
        while (steps := self._steps_to_parent(node)) is not None:
            node = node.parent
            path += steps
            has_fallback |= isinstance(node, exp.Coalesce)
            if isinstance(node, exp.Cast) and node.is_type("json", "jsonb"):  # its error would quote the value
                yield Use(Depth.WHOLE, (*path, _NO_MEMBER), _may_run_early(source))
        if path or function_call(node.parent)[0] in _PARSING_TESTS:  # MySQL's error tells where parsing has stopped
            yield Use(Depth.WHOLE, (_NO_MEMBER,))
        if _tests_shape(node):
            return
        if (members := _equated_members(node)) is not None:
            yield from (Use(Depth.EQUATED, path + each) for each in members)
            return
        use = self._shown(node, is_bare=node is source) or (
            self._copied(node, path) if path else self._stored(node, source)
        )
        if use is None and isinstance(node.parent, (*_EQUALITIES, exp.Group, exp.Ordered)):
            use = Use(Depth.WHOLE, is_sorted=not isinstance(node.parent, _EQUALITIES))
        if use is None or (use.is_sorted and has_fallback):  # sorted among the agent's values, it can be searched for
            use = Use(Depth.PROBED, may_run_early=_may_run_early(source))
        yield replace(use, path=path)

    def _steps_to_parent(self, node: Node) -> Path | None:
        """Return the path to the member that the parent is, which is empty if it is the value itself, or None."""
        parent = node.parent
        if isinstance(parent, exp.Paren | exp.Coalesce):
            return ()
        if not _is_subject(node):
            return None
        if isinstance(parent, exp.Cast):
            return () if parent.to.sql().lower() in self._whole_types else None
        if isinstance(parent, exp.Nullif):
            return () if _is_text(parent.expression) else None
        return () if function_call(parent)[0] == "json_unquote" else extracted_path(parent)

    def _shown(self, node: Node, *, is_bare: bool, column: str = "") -> Use | None:
        """Return the use by an item of the outermost SELECT or of RETURNING, or None if it is something else."""
        item = node.parent if isinstance(node.parent, exp.Alias) else node
        select = item.parent
        if item.arg_key != "expressions":
            return None
        if isinstance(select, exp.Returning) and select.parent is select.root():
            return Use(Depth.SHOWN if is_bare else Depth.WHOLE)
        if not isinstance(select, exp.Select) or select.parent is not None or select.args.get("into"):
            return None
        mentions = _mentions(item, is_bare=is_bare)
        if not all(isinstance(each.parent, exp.Group | exp.Ordered) for each in mentions):
            return None
        is_sorted = bool(mentions or select.args.get("distinct")) or _may_be_key(select, self._position(item, column))
        return Use(Depth.SHOWN if is_bare and not is_sorted else Depth.WHOLE, is_sorted=is_sorted)

    def _position(self, item: Node, column: str) -> int | None:
        """Return the number of a selected value in the result, if that is certain."""
        select = item.parent
        if any(each.is_star for each in select.expressions[: item.index]):
            return None
        if not item.is_star:
            return int(item.index) + 1
        names = [name.lower() for name in self._reference.names] if self._reference else []
        return item.index + names.index(column) + 1 if column in names and not select.args.get("joins") else None

    def _stored(self, node: Node, column: Node) -> Use | None:
        """Return the use by a write that stores the whole value, possibly with edits, or None."""
        replacements = []
        while self._steps_to_parent(node) == () or _keeps_secrets(node):
            node = node.parent
            if isinstance(node, exp.Replace):
                replacements.append((node.expression.name, node.args["replacement"].name))
        node = node.parent if isinstance(node.parent, exp.Alias) else node
        parent = node.parent
        use = Use(Depth.SHOWN, replacements=tuple(replacements))
        if is_assignment(parent) and self._is_own_place(parent.this, column):
            return use
        is_inserted = isinstance(parent, exp.Select) and isinstance(parent.parent, exp.Insert)
        if is_inserted and node.arg_key == "expressions" and not _reorders(parent):
            is_copy = not parent.parent.args.get("conflict")
        else:  # on MySQL, the next assignment would see the copy
            is_copy = is_assignment(parent) and parent is parent.parent.expressions[-1]
        is_read_again = node.root() is not self._trees[-1] or node.root().args.get("returning")
        return replace(use, is_copy=True) if is_copy and not is_read_again else None

    def _copied(self, member: Node, path: Path) -> Use | None:
        """Return the use by a write that stores a member under ordinary keys, or None."""
        use = self._stored(member, None) if all(map(is_ordinary_key, path)) else None
        return None if use is None or use.replacements else use

    def _is_own_place(self, target: Node, column: Node) -> bool:
        reference = self._reference
        if reference is None or column is None or target.name.lower() != column.name.lower():
            return False
        is_target = reference.node.find_ancestor(exp.From) is None
        return is_target and reference.scope is target.root() and reference.owns(target) and reference.owns(column)


def _is_subject(node: Node) -> bool:
    """Whether it is the first operand of its parent."""
    if isinstance(node.parent, exp.Anonymous | exp.Concat):
        return node.arg_key == "expressions" and not node.index
    return bool(node.arg_key == "this")


def _is_assigned(column: Node) -> bool:
    """Whether it only names the column that a write sets, or the key of an upsert."""
    node = column
    while isinstance(node.parent, exp.Tuple) or (
        isinstance(node.parent, exp.Bracket | exp.Ordered) and _is_subject(node)
    ):
        node = node.parent
    return node.arg_key == "conflict_keys" or (is_assignment(node.parent) and _is_subject(node))


def _is_text(node: Node) -> bool:
    """MySQL compares a text with a number by its leading digits, so a number is no guess at the whole value."""
    constant = constant_of(node)
    return constant is not None and (constant.is_string or constant.text is None)


def _tests_shape(node: Node) -> bool:
    """Whether the parent tells only its length, its type or its keys."""
    if isinstance(node.parent, exp.Distinct) and len(node.parent.expressions) == 1:
        return isinstance(node.parent.parent, exp.Count)
    parent = node.parent
    is_null_test = isinstance(parent, exp.Is) and isinstance(parent.expression, exp.Null)
    return _is_subject(node) and (
        is_null_test or isinstance(parent, _KEY_TESTS) or function_call(parent)[0] in _SHAPE_TESTS
    )


def _equated_members(node: Node) -> list[Path] | None:
    """Return the members that the parent compares with constants, or None if it does anything else."""
    parent = node.parent
    if isinstance(parent, _EQUALITIES) and not is_assignment(parent):
        return [()] if all(_is_text(each) for each in parent.iter_expressions() if each is not node) else None
    if not (isinstance(parent, exp.ArrayContainsAll) and _is_subject(node) and _is_text(parent.expression)):
        return None
    try:
        return list(_leaves(json.loads(parent.expression.name)))
    except ValueError, RecursionError:
        return [()]


def _leaves(document: object) -> Iterator[Path]:
    if not isinstance(document, dict):
        yield ()
        return
    for key, member in document.items():
        yield from ((key, *path) for path in _leaves(member))


def _mentions(item: Node, *, is_bare: bool) -> list[Node]:
    """Return the other places that may use a selected value by its name. MySQL names an expression by its text."""
    if is_bare and (not item.alias or item.alias.lower() == item.this.name.lower()):
        return []
    inside = {id(each) for each in item.find_all(exp.Column)}
    others = (each for each in item.parent.find_all(exp.Column) if id(each) not in inside and not each.table)
    if item.alias:
        return [each for each in others if each.name.lower() == item.alias.lower()]
    return [each for each in others if not each.name.isidentifier()]


def _may_be_key(select: Node, position: int | None) -> bool:
    """Whether GROUP BY or ORDER BY may name the value at a position by its number."""
    clauses = (each for each in select.find_all(exp.Group, exp.Order) if each.parent_select is select)
    keys = (key for clause in clauses for key in clause.iter_expressions() if not key.find(exp.Column))
    numbers = (each for key in keys for each in key.find_all(exp.Literal, exp.HexString))
    return any(position is None or not each.is_int or int(each.name) == position for each in numbers)


def _reorders(select: Node) -> bool:
    return any(select.args.get(clause) for clause in ("distinct", "group", "having", "order"))


def _keeps_secrets(node: Node) -> bool:
    """Whether the parent edits a text or a document, and leaves what it does not change in its place."""
    parent = node.parent
    if isinstance(parent, exp.If | exp.Case):
        return not _is_subject(node)
    if not _is_subject(node):
        return False
    if isinstance(parent, exp.Replace):
        return all(each is not None and each.is_string for each in (parent.expression, parent.args.get("replacement")))
    if isinstance(parent, exp.Sub):
        return _is_text(parent.expression)
    return (
        isinstance(parent, exp.Concat | exp.DPipe | exp.JSONBDeleteAtPath)
        or function_call(parent)[0] in _DOCUMENT_EDITS
    )


def _may_run_early(node: Node) -> bool:
    """A planner orders the conditions as it likes, and merges a subquery in FROM with the query around it."""
    clause = clause_of(node)
    if clause.arg_key in ("where", "having", "joins", "from_"):
        test = node
        while test is not clause and not isinstance(test.parent, exp.And | exp.Where | exp.Having | exp.Join):
            test = test.parent
        return _may_fail(test)
    query = clause.parent
    while query is not None and isinstance(query.parent, exp.Subquery | exp.SetOperation):
        query = query.parent
    if query is None or not isinstance(query.parent, exp.From | exp.Join | exp.CTE | exp.Lateral):
        return False
    tree = node.root()
    inner = (each for each in tree.find_all(exp.Select) if each.parent and not isinstance(each.parent, exp.Insert))
    tests = [each.this for each in tree.find_all(exp.Where, exp.Having)]
    tests += (each.args["on"] for each in tree.find_all(exp.Join) if each.args.get("on"))
    tests += (item for select in inner for item in select.expressions)
    return any(map(_may_fail, tests))


def _may_fail(expression: Node) -> bool:
    """A pattern that ends with a backslash fails only if the text matches up to there."""
    nodes = (
        each for each in expression.walk(prune=lambda each: isinstance(each, SCOPES)) if not isinstance(each, SCOPES)
    )
    return not all(isinstance(each, _INFALLIBLE) and not (each.is_string and "\\" in each.name) for each in nodes)
