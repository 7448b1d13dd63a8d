"""Finds the members of a JSON document that an assignment sets to constants or removes."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final, Literal

from sqlglot import exp

from adapters.database.stale_reads.documents import is_within, parse_document
from adapters.database.stale_reads.views import View, operand_of, view_of, view_through
from adapters.database.statement.clauses import Assignment
from adapters.database.statement.json_paths import Path, path_of, path_of_steps
from adapters.database.statement.syntax import Node, conjuncts, constant_of, function_call, name_of, parse, uncast
from adapters.database.statement.text import Fragment

Edits = dict[Path, Literal["sets", "removes"]]
_SETTERS: Final = frozenset({"json_set", "jsonb_set", "jsonb_set_lax", "json_replace", "jsonb_replace"})
_PATCHERS: Final = frozenset({"json_patch", "jsonb_patch", "json_merge_patch"})
_REMOVERS: Final = frozenset({"json_remove", "jsonb_remove"})
_BUILDERS: Final = frozenset({"jsonb_build_object", "json_build_object", "jsonb_object"})
_KEEPERS: Final = frozenset(
    {"json_insert", "jsonb_insert", "json_array_append", "json_array_insert", "json_strip_nulls", "jsonb_strip_nulls"}
)
"""They replace no member, but the call inside them may."""


@dataclass(frozen=True)
class MemberEdits:
    """Reads the assignments of one column. `is_supplied` tells whether an expression is as good as a constant."""

    kind: str
    column: str
    qualifiers: tuple[str, ...]
    is_supplied: Callable[[Node], bool]

    def of(self, assignment: Assignment, conditions: list[Fragment]) -> Edits:
        """Return the edits, except those of a member whose present value one of the conditions tests."""
        value = parse(str(assignment.value), self.kind) if assignment.position is None else None
        path = self._path(parse(str(assignment.part), self.kind)) if assignment.part else ()
        if value is None or path is None:
            return {}
        try:
            edits = self._assigned(value, path) if path else self._edits(value, ()) or {}
            tested = [each for condition in conditions if edits and condition for each in self._tested(condition)]
        except RecursionError:
            return {}
        return {path: how for path, how in edits.items() if not any(is_within(path, each) for each in tested)}

    def _assigned(self, value: Node, path: Path) -> Edits:
        return {path: "sets"} if self.is_supplied(value) else self._edits(value, path) or {}

    def _edits(self, node: Node, path: Path) -> Edits | None:
        """Return None unless the expression builds on the present member at `path`."""
        if self._path(node) == path:
            return {}
        node = uncast(node)
        operand = operand_of(node)
        edits = self._edits(operand, path) if isinstance(operand, exp.Expr) else None
        if edits is None:
            return None
        name, arguments = function_call(node)
        if name in _SETTERS:
            # PostgreSQL's further arguments are options, and give no pair that begins with a path.
            for target, value in zip(arguments[1::2], arguments[2::2], strict=False):
                if steps := path_of(target):
                    edits |= self._assigned(value, (*path, *steps))
        elif name in _PATCHERS:
            for patch in arguments[1:]:
                edits |= self._merged(patch, path, is_deep=True)
        elif isinstance(node, exp.DPipe) and self.kind == "postgresql":
            edits |= self._merged(node.expression, path, is_deep=False)
        elif name in _REMOVERS or isinstance(node, exp.JSONBDeleteAtPath | exp.Sub):
            edits |= {(*path, *steps): "removes" for steps in _removed_paths(node, arguments) if steps}
        elif name not in _KEEPERS and not isinstance(node, exp.Coalesce) and not self._keeps_document(node):
            return None
        return edits

    def _keeps_document(self, node: Node) -> bool:
        return view_through(node, View(), self.kind) == View(path=())

    def _merged(self, patch: Node, path: Path, *, is_deep: bool) -> Edits:
        patch = uncast(patch)
        if self._keeps_document(patch):
            patch = uncast(operand_of(patch))
        if isinstance(patch, exp.Literal):
            return dict(_patched(parse_document(patch.name), path, is_deep=is_deep))
        edits: Edits = {}
        for key, value in _built_members(patch):
            steps = path_of_steps([key])
            if steps is None:
                continue
            if is_deep and (_built_members(uncast(value)) or self._keeps_document(value)):
                edits |= self._merged(value, (*path, *steps), is_deep=True)
            else:
                edits |= self._assigned(value, (*path, *steps))
        return edits

    def _path(self, node: Node) -> Path | None:
        """Return the path of the column's member that an expression shows."""
        view = view_of(node, self.kind, self._is_column)
        return None if view is None else view.path or ()

    def _is_column(self, node: Node) -> bool:
        is_own = name_of(node.args.get("table"), self.kind) in self.qualifiers
        return is_own and name_of(node.this, self.kind) == self.column

    def _tested(self, condition: Fragment) -> Iterator[Path]:
        for node in conjuncts(parse(str(condition), self.kind)):
            if not isinstance(node, exp.EQ | exp.NullSafeEQ | exp.Is | exp.ArrayContainsAll):
                continue
            for side, other in ((node.this, node.expression), (node.expression, node.this)):
                path = self._path(side)
                constant = constant_of(other)
                if path is None or constant is None or node.args.get("negate"):
                    continue
                if isinstance(node, exp.ArrayContainsAll):
                    yield from dict(_patched(parse_document(constant.text), path, is_deep=True))
                else:
                    yield path


def _patched(patch: object, path: Path, *, is_deep: bool) -> Iterator[tuple[Path, Literal["sets", "removes"]]]:
    for name, value in patch.items() if isinstance(patch, dict) else ():
        if is_deep and isinstance(value, dict):
            yield from _patched(value, (*path, name), is_deep=True)
        else:
            yield (*path, name), "removes" if is_deep and value is None else "sets"


def _built_members(node: Node) -> list[tuple[Node, Node]]:
    if isinstance(node, exp.JSONObject):
        return [(each.this, each.expression) for each in node.expressions if isinstance(each, exp.JSONKeyValue)]
    name, arguments = function_call(node)
    return list(zip(arguments[::2], arguments[1::2], strict=False)) if name in _BUILDERS else []


def _removed_paths(node: Node, arguments: list[Node]) -> list[Path | None]:
    if isinstance(node, exp.Sub):
        return [path_of_steps([node.expression])] if uncast(node.expression).is_string else []
    if isinstance(node, exp.JSONBDeleteAtPath):
        return [path_of(node.expression)]
    return [path_of(each) for each in arguments[1:]]
