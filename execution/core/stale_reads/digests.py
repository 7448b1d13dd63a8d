"""Replaces the content of a read's result with keyed digests, and puts back the parts that still exist.

The digests keep the shape of the result. Each number, and each line of a text, becomes a placeholder of the same type.
A placeholder that no present value restores stands for something that has changed or that nobody has looked up.
"""

import base64
import hashlib
import json
import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

_MARK: Final = "\ue000"
"""A character for private use. U+FFFD would make a restored text count as unreadable."""
_JSON_TEXT: Final = f"{_MARK}json"
"""The only member of what replaces a text that is JSON. It has the placeholder of the text, and those of its parts."""
_DIGEST_BYTES: Final = 6
_TEXT_PLACEHOLDER: Final = re.compile(rf"{_MARK}[\w-]{{{_DIGEST_BYTES * 4 // 3}}}", re.ASCII)
_FIELD_NAME: Final = re.compile(r"[A-Za-z_]\w{0,39}", re.ASCII)
"""Such a member's name is taken for a part of the format. Others, such as a path or an email address, are content."""
_INTEGER: Final = re.compile(r"-?\d{1,18}", re.ASCII)
_ENVELOPE: Final = ("", "text", 200, 404, 410)
"""Values that frame the response of a wrapped server."""
_DEPTH_MAX: Final = 64
_RESTORED_MAX: Final = 2
_Cell = str | int | float


def pack_digests(arguments_json: str, result_json: str, key: bytes) -> str:
    """Return what is kept of a read after its result. It has the key and the arguments, so store it encrypted."""
    document = [key.hex(), arguments_json, _digested(json.loads(result_json), key, 0)]
    return base64.b64encode(zlib.compress(json.dumps(document).encode())).decode()


def without_text_placeholders(text: str) -> str:
    """Leave only their marks, because their random letters and digits would match a search for a short name."""
    return _TEXT_PLACEHOLDER.sub(_MARK, text)


class KnownValues:
    """The cells of some JSON values, by their placeholders. A worker uses one key for many reads."""

    def __init__(self, *values: Any) -> None:
        self._values = values
        self._by_key: dict[bytes, dict[_Cell, _Cell]] = {}

    def under(self, key: bytes) -> Mapping[_Cell, _Cell]:
        """Return each cell by its placeholder."""
        if key not in self._by_key:
            self._by_key[key] = {_placeholder(cell, key): cell for cell in _cells(self._values, 0)}
        return self._by_key[key]


@dataclass(frozen=True, slots=True)
class ResultDigests:
    """An erased result, and the values that are known so far."""

    key: bytes
    arguments_json: str
    shape: Any
    known: Sequence[KnownValues]
    placeholders: frozenset[_Cell]
    _last: dict[frozenset[_Cell], tuple[str, bool]] = field(default_factory=dict, compare=False)
    """The latest results of `restore`, by the placeholders that were known. Copies share it."""

    @staticmethod
    def unpack(packed: str) -> ResultDigests:
        """Reverse `pack_digests`."""
        key, arguments_json, shape = json.loads(zlib.decompress(base64.b64decode(packed)))
        own = KnownValues(_ENVELOPE, json.loads(arguments_json))
        return ResultDigests(bytes.fromhex(key), arguments_json, shape, (own,), frozenset(_placeholders(shape)))

    def knowing(self, values: KnownValues) -> ResultDigests:
        """Return the digests with more values to restore."""
        return ResultDigests(
            self.key, self.arguments_json, self.shape, (*self.known, values), self.placeholders, self._last
        )

    def restore(self) -> tuple[str, bool]:
        """Return the result as JSON, and whether it still has placeholders."""
        tables = [each.under(self.key) for each in self.known]
        restorable: frozenset[_Cell] = frozenset()
        for table in tables[1:]:  # the first has the read's own arguments, which never change
            restorable |= table.keys() & self.placeholders
        if restorable not in self._last:
            restoring = _Restoring(tables)
            text = json.dumps(restoring.value(self.shape), ensure_ascii=False, separators=(",", ":"))
            if len(self._last) >= _RESTORED_MAX:
                self._last.clear()
            self._last[restorable] = text, restoring.has_placeholders
        return self._last[restorable]


class _Restoring:
    def __init__(self, tables: Sequence[Mapping[_Cell, _Cell]]) -> None:
        self._tables = tables
        self.has_placeholders = False

    def value(self, shape: Any) -> Any:
        if shape is None or isinstance(shape, bool):
            return shape
        if isinstance(shape, list):
            return [self.value(each) for each in shape]
        if isinstance(shape, str):
            return "\n".join(str(self._cell(line)) for line in shape.split("\n"))
        if not isinstance(shape, dict):
            return self._cell(shape)
        if _JSON_TEXT in shape:
            whole, parts = shape[_JSON_TEXT]
            return self._find(whole) or json.dumps(self.value(parts), ensure_ascii=False)
        return {self.value(name) if name.startswith(_MARK) else name: self.value(each) for name, each in shape.items()}

    def _find(self, placeholder: _Cell) -> _Cell | None:
        return next((table[placeholder] for table in self._tables if placeholder in table), None)

    def _cell(self, placeholder: _Cell) -> _Cell:
        cell = self._find(placeholder)
        if cell is None:
            self.has_placeholders = True
            return placeholder
        return cell


def _placeholders(shape: Any) -> Iterator[_Cell]:
    """Yield every cell that restoring may look up, and the names of members."""
    waiting = [shape]
    while waiting:
        part = waiting.pop()
        if isinstance(part, dict):
            waiting += [*part, *part.values()]
        elif isinstance(part, list):
            waiting += part
        elif isinstance(part, str):
            yield from part.split("\n")
        elif part is not None:
            yield part


def _digested(value: Any, key: bytes, depth: int) -> Any:
    if value is None or isinstance(value, bool):
        return value
    if depth > _DEPTH_MAX:
        return _placeholder(json.dumps(value), key)
    if isinstance(value, list):
        return [_digested(each, key, depth + 1) for each in value]
    if isinstance(value, dict):
        return {_digested_name(name, key): _digested(each, key, depth + 1) for name, each in value.items()}
    if not isinstance(value, str):
        return _placeholder(value, key)
    document = _document_in(value)
    if document is not None:
        return {_JSON_TEXT: [_placeholder(value, key), _digested(document, key, depth + 1)]}
    return "\n".join(str(_placeholder(line, key)) for line in value.split("\n"))


def _digested_name(name: str, key: bytes) -> _Cell:
    return name if _FIELD_NAME.fullmatch(name) else _placeholder(name, key)


def _placeholder(cell: _Cell, key: bytes) -> _Cell:
    digest = hashlib.blake2b(ascii(cell).encode(), key=key, digest_size=_DIGEST_BYTES).digest()
    if isinstance(cell, str):
        return _MARK + base64.urlsafe_b64encode(digest).decode()
    return int.from_bytes(digest, "big")


def _document_in(text: str) -> Any:
    """Return the object or list that a text spells, or None."""
    if text.lstrip().startswith(("{", "[")):
        with suppress(ValueError, RecursionError):
            return json.loads(text)
    return None


def _cells(value: Any, depth: int) -> Iterator[_Cell]:
    """An ID may be a number in one place and a text in another, so both forms are yielded."""
    if value is None or isinstance(value, bool) or depth > _DEPTH_MAX:
        return
    if isinstance(value, int | float):
        yield from (value, str(value))
    elif isinstance(value, str):
        yield from (value, *value.split("\n"))
        if _INTEGER.fullmatch(value):
            yield int(value)
        yield from _cells(_document_in(value), depth + 1)
    elif isinstance(value, Mapping):
        yield from _cells([*value, *value.values()], depth + 1)
    elif isinstance(value, list | tuple | set | frozenset):
        for each in value:
            yield from _cells(each, depth + 1)
