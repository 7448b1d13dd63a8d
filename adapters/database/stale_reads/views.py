"""Recognizes the expressions that show all of a column, or all of one member of its JSON document."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from sqlglot import exp

from adapters.database.statement.json_paths import Path, path_of, path_of_steps
from adapters.database.statement.syntax import Constant, Node, constant_of, function_call

_Type: Final = exp.DataType.Type
_TEXTS: Final = frozenset({_Type.TEXT, _Type.VARCHAR, _Type.NVARCHAR, _Type.CHARACTER_SET})
_DOCUMENTS: Final = frozenset({_Type.JSON, _Type.JSONB})
_NUMBERS: Final = frozenset({*exp.DataType.NUMERIC_TYPES, _Type.BOOLEAN} - {_Type.BIT})
_EXTRACTIONS: Final = (exp.JSONExtract, exp.JSONExtractScalar, exp.JSONBExtract, exp.JSONBExtractScalar)
_PRINTERS: Final = frozenset(
    {"jsonb_pretty", "json_pretty", "json_detailed", "json_compact", "json_loose", "json", "json_unquote"}
)
_EMPTY_DOCUMENTS: Final = ("{}", "[]")


@dataclass(frozen=True)
class View:
    """How an expression shows a column. The default is the plain column.

    Attributes:
        path: The member that it shows, or the empty path for a document that is printed anew. None for stored text.
        fallback: What it shows instead of NULL.
        length: The number of characters after which it ends.
        is_converted: Its type may be another than the column's.
        is_rounded: It is cast to a type that only keeps whole numbers and truth values for certain.
        is_scalar: It shows NULL for an object, an array or a long text.
    """

    path: Path | None = None
    fallback: Constant | None = None
    length: int | None = None
    is_converted: bool = False
    is_rounded: bool = False
    is_scalar: bool = False


def view_of(node: Node, kind: str, is_column: Callable[[Node], bool]) -> View | None:
    """Return how an expression shows the column that `is_column` accepts, or None if it shows something else."""
    if isinstance(node, exp.Column):
        return View() if is_column(node) else None
    view = view_of(operand_of(node), kind, is_column) if isinstance(node, exp.Expr) else None
    return view_through(node, view, kind) if view else None


def operand_of(node: Node) -> Node:
    """Return the argument that `view_through` follows."""
    if isinstance(node, exp.Anonymous):
        return node.expressions[0] if node.expressions else None
    return node.this


def view_through(node: Node, view: View, kind: str) -> View | None:
    """Return what an operation shows if its operand shows `view`, or None if it may lose or alter something."""
    if isinstance(node, exp.Paren | exp.Alias):
        return view
    if view.length is not None:
        return None
    if isinstance(node, exp.Cast):
        return _cast(node.to, view, kind)
    if isinstance(node, exp.Coalesce):
        fallback = constant_of(node.expressions[0]) if len(node.expressions) == 1 else None
        return replace(view, fallback=view.fallback or fallback, is_converted=True) if fallback else None
    if isinstance(node, exp.Left | exp.Substring):
        return _beginning(node, view)
    path = _extracted_path(node, kind)
    if path is None or view.is_rounded:
        return None
    if not path:
        return replace(view, path=view.path or ())
    if view.fallback is not None and view.fallback.text not in _EMPTY_DOCUMENTS:
        return None
    is_scalar = view.is_scalar or isinstance(node, exp.JSONValue)
    return View(path=(*(view.path or ()), *path), is_scalar=is_scalar)


def _cast(target: Node, view: View, kind: str) -> View | None:
    if target.this in _NUMBERS:
        is_exact = kind == "postgresql" and target.this is _Type.DECIMAL and not target.expressions and bool(view.path)
        return replace(view, is_converted=True, is_rounded=view.is_rounded or not is_exact)
    if target.this in _DOCUMENTS and kind != "sqlite":  # SQLite takes an unknown type for a number
        return replace(view, path=view.path or ())
    is_text = target.this in _TEXTS or (target.this is _Type.CHAR and kind != "postgresql")
    return replace(view, is_converted=True) if is_text and not target.expressions else None


def _beginning(node: Node, view: View) -> View | None:
    """The first characters are all of a text that has fewer."""
    is_substring = isinstance(node, exp.Substring)
    if is_substring and constant_of(node.args.get("start")) != Constant("1"):
        return None
    length = constant_of(node.args.get("length" if is_substring else "expression"))
    if length is None or not (length.text or "").isdecimal():
        return None
    return replace(view, length=int(length.text or ""), is_converted=True)


def _extracted_path(node: Node, kind: str) -> Path | None:
    name, arguments = function_call(node)
    if isinstance(node, _EXTRACTIONS):
        if node.expressions:  # several paths give an array
            return None
        return path_of(node.expression) if not isinstance(node.expression, exp.Cast) else None
    if isinstance(node, exp.JSONValue):
        has_options = node.args.get("returning") or node.args.get("on_condition")
        return None if has_options else path_of(node.args.get("path"))
    if isinstance(node, exp.Bracket) and kind == "postgresql":
        # The parser shifts numbers, which are positions in a SQL array more often than in a document.
        return path_of_steps(node.expressions) if all(each.is_string for each in node.expressions) else None
    if name in ("jsonb_extract_path", "jsonb_extract_path_text"):
        return path_of_steps(arguments[1:])
    return () if name in _PRINTERS and len(arguments) == 1 else None
