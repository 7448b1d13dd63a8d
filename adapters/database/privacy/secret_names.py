"""Guesses from names and types which columns hold secrets or personal data. It never looks at a value."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from adapters.database.settings import Settings
from remit import is_secret_name

_NUMBER_TYPE: Final = re.compile(r"((tiny|small|medium|big)?int(eger|\d)?|numeric|decimal)\b")
_VALUELESS_TYPE: Final = re.compile(r"(bool(ean)?|date(time)?|time(stamp)?(tz)?|interval|real|double|float\d?|enum)\b")
_FIXED_TYPE: Final = re.compile(r"(uuid|inet[46]?|vector|geometry|geography|year|bit( varying)?)(\[\])?", re.I)
_ENCODED_TYPE: Final = re.compile(r"bytea|tsvector", re.I)
_KEY_CHARS_MAX: Final = 200
_COUNT_COLUMN: Final = re.compile(r"(num|number_of|count|total)_\w+_(as|by|per|with)_")
_PERSONAL_COLUMN: Final = re.compile(
    r"(^|_)(e_?mail(_address)?|(tele)?phone(_number)?|mobile|(first|last|full|given|family|middle|legal)_?name|surname"
    r"|birth_?(date|day)|date_of_birth|dob|ssn|passport(_number)?|(tax|national)_(id|number)|iban|card_number"
    r"|address(_line)?_?\d?|street|ip)$"
)


def words(name: str) -> str:
    """Return a name in lower case, with one underscore between its words."""
    return re.sub(r"[\W_]+", "_", re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name)).lower()


def can_hold_text(type_name: str) -> bool:
    """Return False for flags, times, numbers and enums. An unknown type can hold anything."""
    return not (_VALUELESS_TYPE.match(type_name.lower()) or _NUMBER_TYPE.match(type_name.lower()))


def can_hold_secrets(type_name: str) -> bool:
    """Return whether a read can find a secret inside a value of a type. An unknown type can hold one."""
    return can_hold_text(type_name) and not _FIXED_TYPE.fullmatch(type_name)


def can_hold_documents(type_name: str) -> bool:
    """Return whether a type's text can be a setting or a document."""
    return can_hold_secrets(type_name) and not _ENCODED_TYPE.match(type_name)


def looks_secret(column: str, table: str = "", types: Mapping[str, str] | None = None) -> bool:
    """Return whether a column seems to hold a password, a token or a key. `types` has all of the table's columns."""
    types = types or {}
    type_name = types.get(column, "").lower()
    if _VALUELESS_TYPE.match(type_name):
        return False
    neighbours = None if type_name == "uuid" else types  # its values decide whether a UUID is a session's cookie
    return is_secret_name(column, container=table, is_number=bool(_NUMBER_TYPE.match(type_name)), neighbours=neighbours)


@lru_cache(maxsize=4096)
def is_secret_key(name: str, *, is_setting: bool = False, is_number: bool = False) -> bool:
    """Return whether the name of a setting, or of a key in a document, ends like that of a secret.

    Only the end counts, because many settings are about passwords, such as `password_reset_subject`.
    """
    if len(name) > _KEY_CHARS_MAX or " " in name:
        return False
    return is_secret_name(name, is_setting=True, is_number=is_number, any_key=is_setting)


def is_unreviewed_secret(settings: Settings, name: tuple[str, str, str], types: Mapping[str, str]) -> bool:
    """Return whether a column looks secret, although the settings neither leave it out nor include it."""
    _, table, column = name
    if not looks_secret(column, table, types) or settings.hides(*name):
        return False
    return ".".join(name).lower() not in map(str.lower, settings.include)


def looks_personal(column: str, type_name: str = "") -> bool:
    """Return whether a column is named like a person's name, address or identifier."""
    if _COUNT_COLUMN.match(words(column)) and _NUMBER_TYPE.match(type_name.lower()):
        return False
    return bool(_PERSONAL_COLUMN.search(words(column))) and not type_name.lower().startswith(("bool", "enum"))
