"""Keeps the digits of numbers that a 64-bit float cannot hold, such as `1234567.123456789012`.

Values are floats everywhere in Remit, and in most agents. So the digits of a response are noted beside the value that
was taken from it, and return to a request just before it is encoded. A tool's arguments cannot carry them, and neither
can JSON inside a text, so those writes are refused.

A note is a JSON list of pairs, each with the name of a member and one spelling of its number.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

from execution.core.calls.refusals import NUMBER_ROUNDED, REFUSALS
from execution.core.outcomes import FailureClass, Unprepared
from server.intents.declared.exact_json import LongNumber, has_long_number
from server.intents.declared.fields.references import plain_name

DIGITS_FIELD: Final = "remit_digits"
"""The field of a result that holds its note. In that of a preview, the note is about the call's arguments."""
_UNIQUE_DIGITS_MIN: Final = 14
"""Two members do not share so many digits by chance, so such a number is recognized under any name."""
_MAY_BE_LONG: Final = re.compile(r"[\d.]{17}")
_NAME_OR_NUMBER: Final = re.compile(
    r'"([^"\\]{1,200})\\?"\s*:|(?<![\w."-])(-?(?:0|[1-9]\d{0,299})(?:\.\d{1,300})?(?:[eE][-+]?\d{1,3})?)(?![\w.])'
)
_Spelling = tuple[str, str]


def digits_of(value: Any, text: str) -> str:
    """Return the note for a value that was taken from this response, or nothing if it has lost no digits."""
    spellings = list(_spellings_in(text)) if _MAY_BE_LONG.search(text) else []
    if not any(_is_long(digits) for _, digits in spellings):
        return ""
    return _note(value, _by_value(spellings), is_from_same_response=True)


def digits_to_send(arguments: Any, note: str, *, is_tool: bool) -> dict[str, str]:
    """Return the field for a preview whose write sends noted numbers back. Raises Unprepared if it would round them."""
    if not note:
        return {}
    exact = with_digits(arguments, [note])
    if is_tool:
        refuse_long_numbers(exact)
    own_note = _note(arguments, _parsed([note]), is_from_same_response=False)
    return {DIGITS_FIELD: own_note} if own_note else {}


def has_rounded_number(value: Any, note: str, name: str) -> bool:
    """Whether the value of the member with this name has lost digits."""
    return bool(note and _note({name: value}, _parsed([note]), is_from_same_response=False))


def with_digits(value: Any, notes: Iterable[str]) -> Any:
    """Return the value with a `LongNumber` for each noted number. Raises Unprepared if that cannot be done."""
    spellings = _parsed(notes)
    return _restored(value, "", spellings) if spellings else value


def refuse_long_numbers(value: Any) -> None:
    """Raise Unprepared if a value that will be sent as floats has a `LongNumber`."""
    if has_long_number(value):
        raise _refusal()


def _spellings_in(text: str) -> Iterator[_Spelling]:
    """The members of a list have the name that precedes it."""
    name = ""
    for found in _NAME_OR_NUMBER.finditer(text):
        if found[1]:
            name = plain_name(found[1])
        else:
            yield name, found[2]


def _is_long(digits: str) -> bool:
    """Integers are exact."""
    return not digits.lstrip("-").isdecimal() and Decimal(digits) != Decimal(repr(float(digits)))


def _parsed(notes: Iterable[str]) -> dict[float, list[_Spelling]]:
    return _by_value((name, digits) for note in notes if note for name, digits in json.loads(note))


def _by_value(spellings: Iterable[_Spelling]) -> dict[float, list[_Spelling]]:
    grouped: dict[float, list[_Spelling]] = {}
    for name, digits in dict.fromkeys(spellings):
        grouped.setdefault(float(digits), []).append((name, digits))
    return grouped


def _note(value: Any, spellings: Mapping[float, Sequence[_Spelling]], *, is_from_same_response: bool) -> str:
    noted: set[_Spelling] = set()
    for name, number in _numbers(value):
        candidates = _candidates(name, str(number), spellings, under_any_name=is_from_same_response)
        noted.update((name, digits) for digits in candidates)
    return json.dumps(sorted(noted)) if noted else ""


def _candidates(
    name: str, number: str, spellings: Mapping[float, Sequence[_Spelling]], *, under_any_name: bool = False
) -> set[str]:
    """Return the spellings that a number may have had, unless it was exact in all of them."""
    same = spellings.get(float(number), ())
    found = {digits for other, digits in same if other in (name, "")}
    is_unique = len(Decimal(repr(float(number))).normalize().as_tuple().digits) >= _UNIQUE_DIGITS_MIN
    if not found and (under_any_name or is_unique):
        found = {digits for _, digits in same}
    return found if any(map(_is_long, found)) else set()


def _numbers(value: Any, name: str = "") -> Iterator[tuple[str, float]]:
    if isinstance(value, dict):
        for key, member in value.items():
            yield from _numbers(member, plain_name(str(key)))
    elif isinstance(value, list):
        for member in value:
            yield from _numbers(member, name)
    elif isinstance(value, int | float) and not isinstance(value, bool):
        yield name, value


def _restored(value: Any, name: str, spellings: Mapping[float, Sequence[_Spelling]]) -> Any:
    if isinstance(value, dict):
        return {key: _restored(member, plain_name(key), spellings) for key, member in value.items()}
    if isinstance(value, list):
        return [_restored(member, name, spellings) for member in value]
    if isinstance(value, str) and value.lstrip().startswith(("{", "[")):
        for inner_name, digits in _spellings_in(value):
            if not _is_long(digits) and _candidates(inner_name or name, digits, spellings):
                raise _refusal()
    if type(value) not in (int, float) or not (candidates := _candidates(name, str(value), spellings)):
        return value
    if len(set(map(Decimal, candidates))) > 1:
        raise _refusal()
    number = LongNumber(value)
    number.digits = min(candidates)
    return number


def _refusal() -> Unprepared:
    return Unprepared(FailureClass.BUSINESS, NUMBER_ROUNDED, message=REFUSALS[NUMBER_ROUNDED])
