"""Judges one field of an API's object, of which no other values are known."""

from typing import Final

from execution.secrets.names import Naming, has_secret_stem, is_secret_name, naming_of, words
from execution.secrets.randomness import is_random

_IDENTIFIER_CHARS_MAX: Final = 64
"""A longer value can be a key file or a connection string."""


def is_secret_field(name: str, value: object) -> bool:
    """Return whether the name alone marks the field as a secret. A switch or a count is none."""
    return not isinstance(value, bool) and is_secret_name(name, is_setting=True, is_number=_is_number(value))


def may_be_secret_field(name: str, value: object) -> bool:
    """Also return True if the name is ambiguous, as `deploy_key` is, and the value does not settle it."""
    if is_secret_field(name, value):
        return True
    if isinstance(value, bool) or not has_secret_stem(name):
        return False
    if _is_number(value) and "token" in words(name):  # a language model's unit
        return is_secret_name(name, is_number=True)
    if naming_of(name) is not Naming.HARMLESS or len(str(value)) > _IDENTIFIER_CHARS_MAX or is_random(str(value)):
        return True
    return not _is_number(value) and (not isinstance(value, str) or is_secret_name(name))


def _is_number(value: object) -> bool:
    return isinstance(value, int | float)
