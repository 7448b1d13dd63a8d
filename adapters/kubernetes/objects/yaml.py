"""Reads YAML and JSON with the scalar types of kubectl's parser, which differ from PyYAML's."""

import base64
import json
import math
import re
from collections.abc import Iterator
from typing import Any, Final

import yaml

from remit import ErrorCode, Rejected, format_size

TEXT_BYTES_MAX: Final = 1024 * 1024
EXPANDED_CHARS_MAX: Final = 2 * TEXT_BYTES_MAX
VALUES_MAX: Final = 100_000
DEPTH_MAX: Final = 64
_LOADER: Final = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_TAG: Final = "tag:yaml.org,2002:"
_WORDS: Final = {
    spelling: value
    for value, words in ((True, "y yes true on"), (False, "n no false off"), (None, "~ null"))
    for word in words.split()
    for spelling in (word, word.capitalize(), word.upper())
}
_INTEGER: Final = re.compile(r"[-+]?(0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9][0-9]{0,19})")
_FLOAT: Final = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_NOT_FINITE: Final = re.compile(r"[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")
_SPACE: Final = re.compile(r"\s*")


def read_documents(text: str) -> list[Any]:
    """Return the documents that are not empty. Raises Rejected, whose message never quotes the text."""
    if len(text.encode(errors="replace")) > TEXT_BYTES_MAX:
        raise Rejected(ErrorCode.TOO_LARGE, f"The text exceeds {format_size(TEXT_BYTES_MAX)}. Split it.")
    text = text.removeprefix("\ufeff")
    try:
        documents = _read_json(text) or _Reader(text).documents()
    except yaml.MarkedYAMLError as error:
        line = f" on line {error.problem_mark.line + 1}" if error.problem_mark else ""
        raise Rejected("invalid_yaml", f"Invalid YAML{line}: {error.problem}.") from None
    except yaml.YAMLError, ValueError:
        raise Rejected("invalid_yaml", "The text has a control character or a value that JSON cannot hold.") from None
    return [checked_copy(document) for document in documents if document is not None]


def checked_copy(document: Any) -> Any:
    """Copy a document, expanding its aliases. Raises Rejected if it exceeds a limit or is not JSON."""
    values = 0
    chars = 0

    def copy(value: Any, depth: int) -> Any:
        nonlocal values, chars
        values += 1
        chars += len(value) if isinstance(value, str) else 0
        if values > VALUES_MAX or chars > EXPANDED_CHARS_MAX or depth > DEPTH_MAX:
            raise _too_complex()
        if isinstance(value, dict):
            return {copy(key, depth): copy(child, depth + 1) for key, child in value.items()}
        if isinstance(value, list):
            return [copy(child, depth + 1) for child in value]
        return _json_number(value) if isinstance(value, float) else value

    return copy(document, 0)


def _too_complex() -> Rejected:
    limits = f"{VALUES_MAX:,} values, {format_size(EXPANDED_CHARS_MAX)} or {DEPTH_MAX} levels"
    return Rejected(ErrorCode.TOO_LARGE, f"With its aliases expanded, a document exceeds {limits}.")


def _json_number(number: float) -> float:
    if not math.isfinite(number):
        raise Rejected("invalid_yaml", "JSON cannot hold infinity or NaN. Quote the value if it is text.")
    return int(number) if number.is_integer() and abs(number) < 1e21 else number


def _read_json(text: str) -> list[Any]:
    """Return a series of JSON values, or an empty list if the text is anything else."""
    documents = []
    position = len(text) - len(text.lstrip())
    while text.startswith(("{", "["), position):
        try:
            document, end = json.JSONDecoder().raw_decode(text, position)
        except ValueError:
            return []
        except RecursionError:
            raise _too_complex() from None
        documents.append(document)
        space = _SPACE.match(text, end)
        position = space.end() if space else end
    return documents if position == len(text) else []


class _Reader:
    """Builds values from parser events. An alias shares its anchor's value until `checked_copy` expands it."""

    def __init__(self, text: str) -> None:
        self._events: Iterator[Any] = yaml.parse(text, Loader=_LOADER)
        self._anchors: dict[str, Any] = {}
        self._values = 0

    def documents(self) -> list[Any]:
        documents = []
        for event in self._events:
            if isinstance(event, yaml.DocumentStartEvent):
                self._anchors.clear()
                documents.append(self._value(next(self._events), 0))
        return documents

    def _value(self, event: Any, depth: int) -> Any:
        self._values += 1
        if depth > DEPTH_MAX or self._values > VALUES_MAX:
            raise _too_complex()
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in self._anchors:
                raise _problem(event, "an alias has no complete anchor before it")
            return self._anchors[event.anchor]
        if isinstance(event, yaml.ScalarEvent):
            value = _scalar(event)
        elif isinstance(event, yaml.SequenceStartEvent):
            value = [self._value(child, depth + 1) for child in self._children()]
        else:
            value = self._mapping(depth + 1)
        if event.anchor:
            self._anchors[event.anchor] = value
        return value

    def _children(self) -> Iterator[Any]:
        while not isinstance(event := next(self._events), yaml.CollectionEndEvent):
            yield event

    def _mapping(self, depth: int) -> dict[str, Any]:
        """As in kubectl, the last of two equal keys wins, and a merge overrides the keys above it."""
        mapping: dict[str, Any] = {}
        for event in self._children():
            key = self._value(event, depth)
            value = self._value(next(self._events), depth)
            if key == "<<" and isinstance(event, yaml.ScalarEvent) and event.implicit[0]:
                for source in reversed(value if isinstance(value, list) else [value]):
                    if not isinstance(source, dict):
                        raise _problem(event, "<< needs a mapping or a list of mappings")
                    self._values += len(source)
                    if self._values > VALUES_MAX:
                        raise _too_complex()
                    mapping.update(source)
            elif key is None or isinstance(key, dict | list):
                raise _problem(event, "a key must be text, a number or a boolean")
            else:
                mapping[_key_text(key)] = value
        return mapping


def _key_text(key: object) -> str:
    if isinstance(key, float):
        return f"{key:g}"
    return key if isinstance(key, str) else json.dumps(key)


def _problem(event: Any, problem: str) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)


def _scalar(event: Any) -> Any:
    if event.tag == f"{_TAG}binary":
        return base64.b64decode(event.value).decode()
    is_plain = event.tag is None and not event.style
    is_typed = event.tag in (f"{_TAG}{name}" for name in ("bool", "int", "float", "null"))
    return _typed(event.value) if is_plain or is_typed else event.value


def _typed(text: str) -> Any:
    """Timestamps and base-60 numbers such as 12:30 stay text."""
    if not text or text in _WORDS:
        return _WORDS.get(text)
    if _NOT_FINITE.fullmatch(text):
        return math.inf
    digits = text.replace("_", "") if text[0] in "+-0123456789" else text
    if _INTEGER.fullmatch(digits):
        is_octal = re.fullmatch(r"[-+]?0[0-7]+", digits)
        number = int(digits, 8 if is_octal else 0)
        if -(2**63) <= number < 2**64:
            return number
    if _FLOAT.fullmatch(digits) and math.isfinite(float(digits)):
        return float(digits)
    return text
