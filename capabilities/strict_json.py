"""A strict JSON parser (RFC 8259) for untrusted input such as token headers, payloads and key sets.

It rejects anything that two parsers could read differently: encodings other than UTF-8, byte order marks, duplicate
members, NaN, Infinity, fractions and exponents (unless allowed), integers beyond ±(2^53−1) (RFC 7493 §2.2) and lone
surrogates. It runs in linear time and limits size and depth. Callers with large inputs also limit the number of values,
because each one takes far more memory than its text.
"""

import json
import math
import re
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal, InvalidOperation
from typing import Final, NoReturn

type JsonValue = bool | int | float | str | list[JsonValue] | dict[str, JsonValue] | None

BYTES_MAX: Final = 65_536
DEPTH_MAX: Final = 32
INTEGER_MAX: Final = 2**53 - 1
TOO_MANY_VALUES: Final = "too many values"
_INTEGER_CHARS_MAX: Final = len(str(-INTEGER_MAX))
_BIG_INTEGER_CHARS_MAX: Final = 80
_FLOAT_CHARS_MAX: Final = 64

# Consumes whole strings (closed or not) so that nothing inside them is counted; possessive, hence linear.
_STRING: Final = re.compile(rb'"[^"\\]*+(?>\\.[^"\\]*+)*+"?', re.DOTALL)
_NOT_BRACKETS: Final = bytes(byte for byte in range(256) if byte not in b"[]{}")
_SURROGATE_ESCAPE: Final = re.compile(rb"\\u[dD][89a-fA-F]")


class StrictJsonError(ValueError):
    """The input is not strict JSON. The message never includes the input."""


def loads(
    raw: bytes,
    *,
    bytes_max: int = BYTES_MAX,
    depth_max: int = DEPTH_MAX,
    values_max: int | None = None,
    allow_floats: bool = False,
    allow_big_integers: bool = False,
    exact_floats: bool = False,
) -> JsonValue:
    """Parse `raw` or raise StrictJsonError. Numbers with a fraction or exponent pass only with `allow_floats`.

    `allow_big_integers` keeps integers of up to 80 characters exactly, for values that are only passed on.
    `exact_floats` refuses a number that would lose digits as a float.
    """
    parse_float = exact_float if exact_floats else _finite_float
    if len(raw) > bytes_max:
        raise StrictJsonError("too large")
    _check_structure(raw, depth_max, values_max)
    try:
        text = raw.decode("utf-8")
        value: JsonValue = json.loads(
            text,
            object_pairs_hook=_reject_duplicate_keys,
            parse_int=_big_integer if allow_big_integers else _bounded_integer,
            parse_float=parse_float if allow_floats else _json_hook_that_rejects("fraction or exponent"),
            parse_constant=_json_hook_that_rejects("NaN or Infinity"),
        )
    except StrictJsonError:
        raise
    except ValueError, RecursionError:  # includes UnicodeDecodeError, JSONDecodeError and a byte order mark
        raise StrictJsonError("not JSON in UTF-8") from None
    if _SURROGATE_ESCAPE.search(raw):
        _check_surrogates(value)
    return value


def load_object(raw: bytes, *, bytes_max: int = BYTES_MAX, depth_max: int = DEPTH_MAX) -> dict[str, JsonValue]:
    """As `loads`, for input that must be a JSON object."""
    value = loads(raw, bytes_max=bytes_max, depth_max=depth_max)
    if not isinstance(value, dict):
        raise StrictJsonError("not an object")
    return value


def canonical(value: JsonValue) -> bytes:
    """One spelling per value: sorted members, no spaces, ASCII.

    For the values of this package (ASCII names, integers, booleans) this equals RFC 8785.
    """
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=True, allow_nan=False).encode("ascii")


def has_too_many_values(raw: bytes, values_max: int) -> bool:
    """Tell without parsing, by an estimate from the opening brackets and the commas outside strings."""
    if _count_values(raw) <= values_max and raw.count(b'"') <= 4 * values_max:
        return False  # within the limit even if the marks inside strings counted
    strings_max = 2 * values_max  # each value can have a name
    outside, strings = _STRING.subn(b"", raw, strings_max + 1)
    return strings > strings_max or _count_values(outside) > values_max


def _count_values(raw: bytes) -> int:
    return 1 + raw.count(b"[") + raw.count(b"{") + raw.count(b",")


def _check_structure(raw: bytes, depth_max: int, values_max: int | None) -> None:
    """Check structural limits before parsing."""
    if values_max is not None and has_too_many_values(raw, values_max):
        _check_depth(raw[:values_max], depth_max)  # endless nesting has many values too, but is the better reason
        raise StrictJsonError(TOO_MANY_VALUES)
    _check_depth(raw, depth_max)


def _check_depth(raw: bytes, depth_max: int) -> None:
    if raw.count(b"[") + raw.count(b"{") <= depth_max:
        return
    depth = 0
    for bracket in _STRING.sub(b"", raw).translate(None, _NOT_BRACKETS):
        depth += 1 if bracket in b"[{" else -1
        if not 0 <= depth <= depth_max:
            raise StrictJsonError("nested too deeply, or not JSON")


def _reject_duplicate_keys(pairs: list[tuple[str, JsonValue]]) -> dict[str, JsonValue]:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise StrictJsonError("duplicate member")
    return members


def _bounded_integer(digits: str) -> int:
    if len(digits) > _INTEGER_CHARS_MAX or abs(value := int(digits)) > INTEGER_MAX:
        raise StrictJsonError("integer out of range")
    return value


def _big_integer(digits: str) -> int:
    if len(digits) > _BIG_INTEGER_CHARS_MAX:
        raise StrictJsonError("integer out of range; send it as a string")
    return int(digits)


def _finite_float(digits: str) -> float:
    if len(digits) > _FLOAT_CHARS_MAX or not math.isfinite(value := float(digits)):
        raise StrictJsonError("number out of range")
    return value


def exact_float(digits: str) -> float:
    """Parse a number, or raise StrictJsonError if it would be rounded. Some programs print floats with 17 digits."""
    value = _finite_float(digits)
    with suppress(InvalidOperation):
        if Decimal(digits) in (Decimal(repr(value)), Decimal(f"{value:.17g}")):
            return value
    raise StrictJsonError("a number has more digits than a 64-bit float holds; round it, or send it as a string")


def _json_hook_that_rejects(what: str) -> Callable[[str], NoReturn]:
    def raise_not_allowed(_: str) -> NoReturn:
        raise StrictJsonError(f"{what} not allowed")

    return raise_not_allowed


def _check_surrogates(value: JsonValue) -> None:
    try:
        json.dumps(value, ensure_ascii=False).encode("utf-8")
    except UnicodeEncodeError:
        raise StrictJsonError("lone surrogate") from None
