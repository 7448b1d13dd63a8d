"""Reads the path to a member of a JSON document from the tree of an expression."""

import re
from collections.abc import Sequence
from typing import Final

from sqlglot import exp

from adapters.database.statement.syntax import Node, constant_of, function_call, uncast

Path = tuple[str, ...]
EXTRACTIONS: Final = (exp.JSONExtract, exp.JSONExtractScalar, exp.JSONBExtract, exp.JSONBExtractScalar, exp.Bracket)
_STEP: Final = re.compile(r'\.(?:([^\s."\[*\\]+)|"([^"\\]*)")|\[(\d+)\]')
_PLAIN_ELEMENT: Final = re.compile(r'\s*(?:"([^"\\]*)"|([^"\\{}]+?))\s*')
_FROM_END: Final = re.compile(r"-\d+")


def path_of_steps(nodes: Sequence[Node]) -> Path | None:
    """Return the path whose steps are these literals."""
    steps = []
    for node in nodes:
        constant = constant_of(node)
        if constant is None or constant.text is None or _FROM_END.fullmatch(constant.text):
            return None
        steps.append(constant.text)
    return tuple(steps)


def path_of(node: Node) -> Path | None:
    """Return the path to one member, from `$.a[0]`, `{a,0}` or an ARRAY."""
    node = uncast(node)
    if isinstance(node, exp.Array):
        return path_of_steps(node.expressions)
    if isinstance(node, exp.JSONPath):
        return _parsed_path(node)
    if not (isinstance(node, exp.Literal) and node.is_string):
        return None
    text = node.name.strip()
    if text.startswith("$") and not _STEP.sub("", text[1:]):
        return tuple("".join(groups) for groups in _STEP.findall(text))
    if not (text.startswith("{") and text.endswith("}")):
        return None
    steps = []
    for element in text[1:-1].split(",") if text != "{}" else ():
        found = _PLAIN_ELEMENT.fullmatch(element)
        if found is None or _FROM_END.fullmatch(element.strip()):
            return None
        steps.append(found[2] or found[1])
    return tuple(steps)


def _parsed_path(path: Node) -> Path | None:
    steps = []
    for part in path.expressions:
        if isinstance(part, exp.JSONPathRoot):
            continue
        is_step = isinstance(part, exp.JSONPathKey | exp.JSONPathSubscript) and isinstance(part.this, str | int)
        if not is_step or _FROM_END.fullmatch(str(part.this)):
            return None
        steps.append(str(part.this))
    return tuple(steps)


def extracted_path(node: Node) -> Path | None:
    """Return the path by which an expression takes one member from its first operand, if that is all it does."""
    name, arguments = function_call(node)
    if isinstance(node, exp.Bracket):
        return path_of_steps(node.expressions)
    if isinstance(node, exp.Anonymous):
        return path_of_steps(arguments[1:]) if name in ("jsonb_extract_path", "jsonb_extract_path_text") else None
    if isinstance(node, exp.JSONValue):  # the parser does not take it for a function
        arguments = list(node.iter_expressions())
    if isinstance(node, (*EXTRACTIONS, exp.JSONValue)) and len(arguments) == 2:
        is_cast = isinstance(arguments[1], exp.Cast)  # it may cut the path
        return None if is_cast else path_of(arguments[1])
    return None
