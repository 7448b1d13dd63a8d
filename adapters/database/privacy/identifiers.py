"""Recognizes the columns of card numbers, IBANs, and passport, tax and social security numbers."""

import re
from collections.abc import Sequence
from typing import Final

from adapters.database.privacy.secret_names import words

_NUMBER: Final = r"_?(number|num|nr|no)"
_ID: Final = rf"({_NUMBER}|_?(id|ident(ifier|ification)?|code)({_NUMBER})?)"
_NAMES: Final = {
    "card numbers": rf"((credit|debit|payment|bank)_?)?card({_NUMBER}|_?pan)|cc{_NUMBER}|(credit|debit)_?card",
    "IBANs": rf"iban{_ID}?",
    "passport numbers": rf"passport{_ID}?",
    "tax numbers": rf"tax(_?payer|_file)?({_NUMBER}|_?(id|ident(ifier|ification)?)({_NUMBER})?)|itin",
    "social security numbers": rf"(ssn|nino|social_?(security|insurance)|national_?insurance){_ID}?|national{_ID}",
}
KINDS: Final = tuple(_NAMES)
_NO_VALUE: Final = re.compile(r"(bool|enum|date|time|uuid|real|double|float)")
_YES_OR_NO: Final = re.compile(r"(is|has|needs|requires|use|show)_")
_SEPARATOR: Final = re.compile(r"[ -]")
_CARD: Final = re.compile(r"(4\d|5[1-5]|2[2-7]|35|6[025])\d{14}|3[47]\d{13}", re.ASCII)
_IBAN: Final = re.compile(r"[A-Z]{2}\d\d[A-Z\d]{11,30}", re.ASCII)
_SOCIAL_SECURITY: Final = re.compile(r"(?!000|666)\d{3}-(?!00)\d\d-(?!0000)\d{4}", re.ASCII)


def kind_by_name(table: str, column: str, type_name: str) -> str:
    """Return what a column is named like, such as `IBANs`, or an empty string. `passports.number` counts too."""
    name = words(column)
    if _NO_VALUE.match(type_name.lower()) or _YES_OR_NO.match(name):
        return ""
    if re.fullmatch(_NUMBER, name):
        name = f"{words(table).removesuffix('s')}_{name}"
    return next((kind for kind, pattern in _NAMES.items() if re.search(rf"(^|_)({pattern})_?\d?$", name)), "")


def kind_by_values(values: Sequence[str]) -> str:
    """Return what most values of a sample are, by their form and their check digits, or an empty string."""
    tests = {"card numbers": _is_card_number, "IBANs": _is_iban, "social security numbers": _is_social_security}
    return next((kind for kind, test in tests.items() if 2 * sum(map(test, values)) > len(values)), "")


def _is_card_number(text: str) -> bool:
    number = _SEPARATOR.sub("", text)
    if not _CARD.fullmatch(number):
        return False
    weighted = (int(digit) * (1 + index % 2) for index, digit in enumerate(reversed(number)))
    return sum(sum(divmod(value, 10)) for value in weighted) % 10 == 0


def _is_social_security(text: str) -> bool:
    return _SOCIAL_SECURITY.fullmatch(text) is not None


def _is_iban(text: str) -> bool:
    code = _SEPARATOR.sub("", text)
    if not _IBAN.fullmatch(code):
        return False
    return int("".join(str(int(character, 36)) for character in code[4:] + code[:4])) % 97 == 1
