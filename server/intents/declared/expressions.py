"""JMESPath expressions and the `${...}` templates that contain them. Only text from the declaration is ever parsed."""

import base64
import logging
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from copy import copy
from datetime import UTC, datetime
from decimal import ROUND_HALF_UP, Decimal
from functools import cache
from typing import Any, Final
from urllib.parse import unquote

import jmespath
from jmespath.functions import signature
from jmespath.parser import ParsedResult

from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Unprepared
from server.intents.declared.exact_json import encode_exactly
from server.intents.declared.functions.state import StateFunctions
from server.intents.declared.functions.undo import UndoFunctions

Scope = Mapping[str, Any]
Reference = tuple[str, ...]
UNORDERED: Final = "$unordered"
"""A scope can list references under this key. `==` and `!=` then ignore the order of the lists below them."""
_LOG: Final = logging.getLogger("remit.intents")
_CHAINS: Final = {"subexpression", "index_expression", "projection", "value_projection", "filter_projection", "pipe"}


class BadValue(Unprepared):
    """A value cannot be used where the declaration puts it. `reason` quotes the declaration, never the value."""

    def __init__(self, code: str, reason: str) -> None:
        super().__init__(FailureClass.PERMANENT, code)
        self.reason = reason
        _LOG.warning("%s: %s", code, reason)


def to_json_number(value: Decimal) -> int | float:
    """Convert for JMESPath and JSON. A float reproduces up to 15 digits exactly."""
    return int(value) if value == value.to_integral_value() else float(value)


def decode_slashes(text: str) -> str:
    """Decode a path value such as `team%2Fjam`. APIs document that form, so agents send it."""
    return unquote(text) if "%2f" in text.lower() and "/" not in text else text


def sort_lists(value: Any) -> Any:
    """Sort the lists of a value at any depth, so that only their members count."""
    if isinstance(value, dict):
        return {name: sort_lists(member) for name, member in value.items()}
    return sorted(map(sort_lists, value), key=canonical) if isinstance(value, list) else value


class _ExpressionFunctions(StateFunctions, UndoFunctions):
    def call_function(self, function_name: str, resolved_args: Any) -> Any:
        """Pass nulls through, so that one record without a description does not fail a whole search."""
        subject = -1 if function_name == "join" else 0
        if function_name not in ("not_null", "type", "to_array") and resolved_args[subject] is None:
            return None
        return super().call_function(function_name, resolved_args)

    @signature({"types": []})
    def _func_sort_lists(self, value: object) -> object:
        return sort_lists(value)

    @signature({"types": []})
    def _func_to_string(self, arg: object) -> str:
        return arg if isinstance(arg, str) else encode_exactly(arg, ensure_ascii=True)

    @signature({"types": ["string"]})
    def _func_lower(self, text: str) -> str:
        return text.lower()

    @signature({"types": ["string"]})
    def _func_base64(self, text: str) -> str:
        return base64.b64encode(text.encode()).decode()

    @signature({"types": ["string"]})
    def _func_from_base64(self, text: str) -> str:
        return base64.b64decode("".join(text.split()), validate=True).decode(errors="replace")

    @signature({"types": []})
    def _func_with_slashes(self, value: object) -> object:
        """Only marks the value; see `Expression.allows_slashes`."""
        return value

    @signature({"types": ["string"]})
    def _func_encode_url(self, url: str) -> str:
        """Only marks the value; see `encoding.path_segment`."""
        return url

    @signature({"types": [], "variadic": True})
    def _func_encode_slashes(self, value: object, *reserved: object) -> object:
        """Like `with_slashes`, but refuse a value whose first two segments match a pattern such as `*/members`."""
        first, *rest = (piece.partition(";")[0] for piece in re.split(r"[/\\]", decode_slashes(str(value)).lower()))
        if rest and any(each in reserved for each in (f"{first}/{rest[0]}", f"{first}/*", f"*/{rest[0]}")):
            raise BadValue("unsafe_value", "a value with a slash would spell the path of another operation of the API")
        return value

    @signature({"types": []}, {"types": ["string"]})
    def _func_delimited(self, value: object, separator: str) -> object:
        return separator.join(as_text(each, "delimited()") for each in value) if isinstance(value, list) else value

    @signature({"types": []})
    def _func_indexed(self, value: object) -> object:
        """Turn lists into tables, so that a form sends them as `a[0]`, `a[1]`."""
        if not isinstance(value, list | dict):
            return value
        members = value.items() if isinstance(value, dict) else enumerate(value)
        return {str(name): self._func_indexed(member) for name, member in members}

    @signature({"types": ["string"]})
    def _func_basename(self, path: str) -> str:
        return re.split(r"[/\\]", path.rstrip("/\\"))[-1] or path

    @signature({"types": ["string"]}, {"types": ["string"]})
    def _func_escape_url(self, url: str, kept: str) -> str:
        from server.intents.declared.functions.urls import escape_url  # only some files use it

        return escape_url(url, kept)

    @signature({"types": ["array-string"]}, {"types": ["string"]})
    def _func_urls_outside(self, urls: list[str], site: str) -> list[str]:
        from server.intents.declared.functions.urls import is_on_site  # only some files use it

        return [url for url in urls if not is_on_site(url, site)]

    @signature({"types": ["string"]})
    def _func_unix_time(self, text: str) -> int:
        moment = datetime.fromisoformat(text)
        return int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp())

    @signature({"types": ["string"]})
    def _func_trim(self, text: str) -> str:
        return text.strip()

    @signature({"types": ["string"]}, {"types": ["string"]})
    def _func_split(self, text: str, separator: str) -> list[str]:
        return text.split(separator)

    @signature({"types": ["string"]})
    def _func_lines(self, text: str) -> list[str]:
        return text.splitlines()

    @signature({"types": ["string"]}, {"types": ["string"]})
    def _func_capture(self, text: str, pattern: str) -> str | None:
        found = re.search(pattern, text)
        return found[min(1, found.re.groups)] if found else None

    @signature({"types": ["string"]}, {"types": ["string"]})
    def _func_capture_all(self, text: str, pattern: str) -> list[str]:
        return [found[min(1, found.re.groups)] for found in re.finditer(pattern, text)]

    @signature({"types": ["number"]}, {"types": ["number"]})
    def _func_fixed(self, value: float, places: int) -> str:
        return f"{Decimal(str(value)).quantize(Decimal(10) ** -places, ROUND_HALF_UP):f}"

    @signature({"types": ["number"]}, {"types": ["number"]})
    def _func_multiply(self, left: float, right: float) -> float:
        return to_json_number(Decimal(str(left)) * Decimal(str(right)))

    @signature({"types": ["array-number"]})
    def _func_sum(self, values: list[float]) -> float:
        return to_json_number(sum((Decimal(str(value)) for value in values), Decimal()))


_OPTIONS: Final = jmespath.Options(custom_functions=_ExpressionFunctions())


class Expression:
    """A compiled expression. Raises ValueError if its syntax is invalid."""

    def __init__(self, source: str) -> None:
        self.source = source.strip()
        self._references: tuple[Reference, ...] | None = None
        try:
            self._tree = _syntax_tree(self.source)
        except ValueError:
            raise ValueError(f'"{self.source}" is not valid JMESPath') from None

    def references(self) -> list[Reference]:
        """Return the names it reads, such as ("args", "amount"). Raises ValueError if it could never work."""
        if self._references is None:  # each proposal asks several times
            self._references = tuple(_referenced_names(self._tree, at_root=True))
        return list(self._references)

    def terms(self) -> list[Expression]:
        """Split a condition at its top-level `&&` operators."""
        if self._tree["type"] != "and_expression":
            return [self]
        left, right = copy(self), copy(self)
        left._tree, right._tree = self._tree["children"]
        left._references = right._references = None
        return [*left.terms(), *right.terms()]

    @property
    def path(self) -> Reference:
        """Its names if it is only a path such as `results.read.owner`, and otherwise nothing."""
        return _dotted_names(self._tree)

    @property
    def is_literal(self) -> bool:
        return bool(self._tree["type"] == "literal")

    @property
    def allows_slashes(self) -> bool:
        """Whether its value may contain slashes in a URL path."""
        return self.function in ("with_slashes", "encode_slashes")

    @property
    def function(self) -> str:
        """The name of its outermost function, if it is a call."""
        return str(self._tree["value"]) if self._tree["type"] == "function_expression" else ""

    def value(self, scope: Scope) -> Any:
        """Evaluate it. A missing result or setting is an error: dropping its field would change the request."""
        unordered = scope.get(UNORDERED) if isinstance(scope, dict) else None
        try:
            tree = _ignoring_order(self._tree, unordered) if unordered else self._tree
            value = ParsedResult(self.source, tree).search(scope, _OPTIONS)
        except ValueError, TypeError, ArithmeticError, re.error:
            raise BadValue("expression_failed", f'"{self.source}" got a value of the wrong type') from None
        if value is None and _dotted_names(self._tree)[:1] in (("results",), ("settings",), ("secrets",)):
            raise BadValue("value_missing", f'"{self.source}" has no value')
        return value


@cache
def _syntax_tree(source: str) -> Any:
    return _negate_whole_paths(jmespath.compile(source).parsed)


def _negate_whole_paths(node: Any) -> Any:
    """The library reads `!body.ok` as `(!body).ok`, which is always null. Read it as `!(body.ok)`."""
    children = [_negate_whole_paths(child) if isinstance(child, dict) else child for child in node["children"]]
    if node["type"] in _CHAINS - {"pipe"} | {"flatten"} and children[0]["type"] == "not_expression":
        path = _negate_whole_paths({**node, "children": [*children[0]["children"], *children[1:]]})
        return {"type": "not_expression", "children": [path]}
    return {**node, "children": children}


def _ignoring_order(node: Any, unordered: tuple[Reference, ...]) -> Any:
    """Sort both sides of each comparison that reads one of these references."""
    children = [_ignoring_order(each, unordered) if isinstance(each, dict) else each for each in node["children"]]
    if node["type"] == "comparator":
        names = _referenced_names(node, at_root=True)
        if any(name[: len(start)] == start for name in names for start in unordered):
            children = [{"type": "function_expression", "value": "sort_lists", "children": [each]} for each in children]
    return {**node, "children": children}


def _dotted_names(node: Any) -> Reference:
    """Return the names in `a.b.c`, or nothing for any other kind of node."""
    if node["type"] == "field":
        return (node["value"],)
    paths = [_dotted_names(child) for child in node["children"]] if node["type"] == "subexpression" else []
    return tuple(name for path in paths for name in path) if all(paths) else ()


def _referenced_names(node: Any, *, at_root: bool) -> Iterator[Reference]:
    kind, children = node["type"], [child for child in node["children"] if isinstance(child, dict)]
    if at_root and (path := _dotted_names(node)):
        yield path
        return
    if kind == "function_expression":
        _check_call(node["value"], children)
    compared = (
        _dotted_names(children[-1]) if kind in ("comparator", "function_expression") and len(children) > 1 else ()
    )
    if not at_root and (compared == ("key",) or (compared[1:] and compared[0] in ("args", "results", "keys"))):
        raise ValueError(f"JMESPath cannot read {'.'.join(compared)} inside a filter; use items with match instead")
    if kind == "subexpression" and len(children) > 2:
        children = [{"type": kind, "children": children[:-1]}, children[-1]]
    for index, child in enumerate(children):
        yield from _referenced_names(child, at_root=at_root and kind != "expref" and not (index and kind in _CHAINS))


def _check_call(name: str, arguments: list[Any]) -> None:
    known: Any = _ExpressionFunctions.FUNCTION_TABLE.get(name)
    if known is None:
        raise ValueError(f"there is no function {name}()")
    count = len(known["signature"])
    if len(arguments) < count or (len(arguments) > count and not known["signature"][-1].get("variadic")):
        raise ValueError(f"{name}() takes {count} argument(s)")
    if name == "capture" and arguments[1]["type"] == "literal":
        try:
            re.compile(str(arguments[1]["value"]))
        except re.error as error:
            raise ValueError(f"the regular expression in capture() is invalid: {error}") from None


def evaluate(source: str, scope: Scope) -> Any:
    """Return an expression's value. Raises BadValue."""
    return Expression(source).value(scope)


def condition_holds(source: str, scope: Scope) -> bool:
    """Whether a condition is true. Raises BadValue."""
    return bool(evaluate(source, scope))


@cache
def split_template(template: str) -> tuple[str | Expression, ...]:
    """Split a template into text and expressions. Raises ValueError."""
    text, opened, rest = template.partition("${")
    before = (text,) if text else ()
    if not opened:
        return before
    for brace in re.finditer("}", rest):  # an expression can itself contain braces
        with suppress(ValueError):
            expression = Expression(rest[: brace.start()])
            break
    else:
        raise ValueError(f'"${{{rest[:60]}" is not a JMESPath expression followed by "}}"')
    return (*before, expression, *split_template(rest[brace.end() :]))


def nested_strings(value: object, key: str = "") -> Iterator[tuple[str, str]]:
    """Yield every string in nested tables and lists, with its dotted key."""
    if isinstance(value, str):
        yield key, value
    elif isinstance(value, dict | list):
        for name, member in value.items() if isinstance(value, dict) else enumerate(value, 1):
            yield from nested_strings(member, f"{key}.{name}")


def template_references(templates: object) -> list[Reference]:
    """Return the names that nested templates read. Raises ValueError."""
    expressions = (
        part for _, text in nested_strings(templates) for part in split_template(text) if isinstance(part, Expression)
    )
    return [reference for expression in expressions for reference in expression.references()]


def root_names(templates: object) -> set[str]:
    """Return the top-level names that nested templates read."""
    return {reference[0] for reference in template_references(templates)}


def reads_any_name(source: str, *names: str) -> bool:
    """Whether an expression reads one of these top-level names."""
    return any(reference[0] in names for reference in Expression(source).references())


def as_text(value: object, source: str) -> str:
    """Spell a scalar as JSON does, but without an exponent. Raises BadValue for anything else."""
    if value is None:
        raise BadValue("value_missing", f'"{source}" has no value')
    if isinstance(value, list | dict):
        raise BadValue("expression_failed", f'"{source}" is a list or object, but text is needed')
    if isinstance(value, float):
        return f"{Decimal(str(value)):f}"
    return str(value).lower() if isinstance(value, bool) else str(value)


def render_text(template: str, scope: Scope, escape: Callable[[str, str], str] = lambda text, source: text) -> str:
    """Fill in a template as text. `escape` gets each inserted value and its expression."""
    return "".join(
        part if isinstance(part, str) else escape(as_text(part.value(scope), part.source), part.source)
        for part in split_template(template)
    )


def render_templates(template: Any, scope: Scope) -> Any:
    """Fill in nested templates. A lone `${...}` keeps its type, and is left out of its table or list if it is null."""
    if isinstance(template, list):
        return list(render_templates(dict(enumerate(template)), scope).values())
    if isinstance(template, dict):
        values = {name: render_templates(member, scope) for name, member in template.items()}
        return {
            name: value for name, value in values.items() if value is not None or _is_literal_template(template[name])
        }
    if not isinstance(template, str):
        return template
    match split_template(template):
        case (Expression() as expression,):
            return expression.value(scope)
        case _:
            return render_text(template, scope)


def _is_literal_template(template: str) -> bool:
    return all(isinstance(part, Expression) and part.is_literal for part in split_template(template))
