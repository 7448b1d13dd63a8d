"""Keeps the numbers of a JSON document exact. MySQL's JSON parser can miss a double's last digit, and has no decimals.

Its SQL parser is exact, so such numbers are set again from SQL literals.
"""

import json
import re
from collections.abc import Iterator
from decimal import Decimal
from typing import Final

from adapters.database.mysql.names import literal

_EXACT_DIGITS_MAX: Final = 15
_PLAIN_DOUBLES: Final = (1e-15, 1e15)
"""The range in which MySQL prints every double without an exponent."""
_MAY_BE_INEXACT: Final = re.compile(r"\d(?:[\d.]{15}|e-?\d|\.\d+0(?!\d))")
_INTEGERS: Final = range(-(2**63), 2**64)


class _Number(str):
    """The text of a number."""


def with_exact_numbers(parsed: str, text: str) -> str:
    """Return an expression for the document that MySQL printed as `text`, given one that parses that text."""
    if not _MAY_BE_INEXACT.search(text):
        return parsed
    document = json.loads(text, parse_float=_Number, parse_int=_Number)
    arguments = [f"{literal(path)}, {sql}" for path, sql in _inexact_numbers(document, "$")]
    return f"JSON_REPLACE({parsed}, {', '.join(arguments)})" if arguments else parsed


def _inexact_numbers(value: object, path: str) -> Iterator[tuple[str, str]]:
    """Yield the path and the SQL literal of each number that the JSON parser may change."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield from _inexact_numbers(member, f"{path}.{json.dumps(name, ensure_ascii=False)}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _inexact_numbers(item, f"{path}[{index}]")
    elif isinstance(value, _Number) and (sql := _sql_literal(value)):
        yield path, sql


def _sql_literal(text: str) -> str:
    """Return an empty string if the JSON parser is exact. In SQL, only a number with an exponent is a double."""
    if "e" in text:
        return text
    if "." not in text:
        return "" if int(text) in _INTEGERS else text
    number = float(text)
    is_shortest = Decimal(repr(number)) == Decimal(text) and (text.endswith(".0") or not text.endswith("0"))
    if not is_shortest or (number and not _PLAIN_DOUBLES[0] <= abs(number) < _PLAIN_DOUBLES[1]):
        return text
    return f"{text}e0" if sum(map(str.isdigit, text)) > _EXACT_DIGITS_MAX else ""
