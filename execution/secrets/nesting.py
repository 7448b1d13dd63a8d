"""Decides whether a value is a secret because of an object around it, as in `{"passwords": {"admin": "…"}}`.

Such an object is either a map, whose keys are arbitrary and whose values are secrets, or a record, in which one field
is the secret and the others describe it. A plural name suggests a map.
"""

import re
from collections.abc import Iterable
from enum import Enum, auto
from functools import lru_cache
from typing import Final, NamedTuple

from execution.secrets.names import NAME_CHARS_MAX, Naming, is_secret_name, naming_of, words
from execution.secrets.places import is_explained
from execution.secrets.randomness import UUID, has_public_start, is_random
from execution.secrets.values import is_chosen_or_generated, is_secret_value

_KEY_CHARS_MIN: Final = 12
_PASSWORD: Final = re.compile(r"(passw(or)?d|passphrase|passcode|pwd)s?$")
_RECORD_IN_PLURAL: Final = re.compile(r"(credentials|creds|headers|settings|options|details|ss)$")
_HOLDS_THE_VALUE: Final = re.compile(
    r"((raw|plain|clear|string|secret|current|new|old|previous|encrypted|hashed)_?)?(values?|val|data|text|string)"
    r"|raw|plain|clear|literal|inline|content|current|new|old|previous|hash|hashed|digest|base64"
)
_DESCRIBES: Final = re.compile(
    r"(^|_)(format|pattern|title|description|summary|labels?|annotations|metadata|tags|comment|message|errors?|hint"
    r"|placeholder|enum|examples?|schema|kind|namespace|ur[il]|endpoint|audience|permissions|encoding|username)$"
)
"""With the harmless names, these cover the keywords of a schema that have text."""
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d([T ][\d:.]+(Z|[+-][\d:]+)?)?")
_NUMBER: Final = re.compile(r"[-+]?[\d.,]+")
_ADDRESS: Final = re.compile(r"[\w.+-]{1,64}@[\w.-]{1,200}\.[a-z]{2,24}")
_WORDS: Final = re.compile(r"[A-Za-z_ .:/-]+")
_PLAIN_PART: Final = re.compile(r"(?:[A-Z]?[a-z]+|[A-Z]+)\d?|\d{0,5}")
_SEPARATORS: Final = re.compile(r"[-_./: ]")


class _Role(Enum):
    """What a position is to the object that is named like a secret."""

    NONE = auto()
    """It describes the secret, or is outside such an object."""
    REFERENCE = auto()
    """A field of a record that usually names something else, such as `owner` or `host`."""
    FIELD = auto()
    ENTRY = auto()
    """A member of a map."""
    VALUE = auto()


class Nesting(NamedTuple):
    """A position in a document. It has a fixed size, so each step into the document takes constant time.

    Attributes:
        container: The name by which values are judged here, or an empty string outside a secret.
        is_map: An object at this position has arbitrary keys.
        is_suspect: The container's name is ambiguous, as `keys` is, so only random values count.
    """

    container: str = ""
    role: _Role = _Role.NONE
    is_map: bool = False
    is_suspect: bool = False

    def member(self, key: str) -> Nesting:
        """Return the position of a member of the object that is here."""
        return _member(self, key[-NAME_CHARS_MAX:])

    def item(self) -> Nesting:
        """Return the position of an item of the list that is here. An object in a list is a record."""
        if not self.container:
            return self
        return self._replace(role=_Role.FIELD if self.role is _Role.NONE else self.role, is_map=False)

    def along(self, path: Iterable[str | int]) -> Nesting:
        """Follow the keys of objects and the indexes of lists."""
        position = self
        for step in path:
            position = position.member(step) if isinstance(step, str) else position.item()
        return position

    def is_secret(self, value: str, *, is_data: bool) -> bool:
        """Return whether a whole value is a secret at this position."""
        if self.role is _Role.NONE or _TIME.fullmatch(value):
            return False
        is_direct = self.role in (_Role.ENTRY, _Role.VALUE)
        if self.is_suspect:
            return is_direct and is_secret_value(self.container, value, is_data=is_data)
        if self.container == "password" and (is_direct or not _is_phrase(value)):
            return is_secret_value(self.container, value, is_data=is_data)
        if self.container == "tokens" and _NUMBER.fullmatch(value):  # a language model's unit
            return False
        if self.role is _Role.REFERENCE:
            is_id = bool(UUID.fullmatch(value)) or has_public_start(value)
            is_strong = is_chosen_or_generated(value) or (is_random(value, _KEY_CHARS_MIN) and not is_id)
            return is_strong and is_secret_value("secret", value, is_data=False)
        if _ADDRESS.fullmatch(value) or (self.role is _Role.FIELD and _is_name(value)):
            return False
        # A plain word is a secret only where nothing else can be meant.
        is_certain = is_data and self.role is _Role.VALUE and self.container != "tokens"
        return is_secret_value("secret", value, is_data=is_certain)


OUTSIDE: Final = Nesting()


@lru_cache(maxsize=4096)
def _member(outer: Nesting, key: str) -> Nesting:
    name = words(key).strip("_")
    role = _role(outer, key, name)
    is_map = name.endswith("s") and not _RECORD_IN_PLURAL.search(name)
    if is_secret_name(key, is_setting=True) or (is_map and is_secret_name(key[:-1], is_setting=True)):
        if outer.is_suspect:
            role = _Role.NONE
        return Nesting(_container(name), role, is_map)
    if role is not _Role.NONE and not (outer.is_suspect and naming_of(key) is Naming.SUSPECT):
        has_entries = role is _Role.VALUE or (role is _Role.ENTRY and outer.container == "password")
        return outer._replace(role=role, is_map=has_entries)
    if naming_of(key) is Naming.SUSPECT:
        return Nesting(key, _Role.NONE, is_map, is_suspect=True)
    return OUTSIDE


def _container(name: str) -> str:
    if _PASSWORD.search(name):
        return "password"
    return "tokens" if name.endswith("tokens") else "secret"


def _role(outer: Nesting, key: str, name: str) -> _Role:
    if not outer.container:
        return _Role.NONE
    if _HOLDS_THE_VALUE.fullmatch(name):
        return _Role.VALUE
    if outer.is_map and "." in key:  # an address or a host, whose last word means nothing
        return _Role.ENTRY
    if naming_of(f"secret_{name}") is Naming.HARMLESS or naming_of(key) is Naming.HARMLESS or _DESCRIBES.search(name):
        return _Role.NONE
    if outer.is_map:
        return _Role.ENTRY
    if is_explained(name):
        return _Role.REFERENCE
    return _Role.FIELD


def _is_phrase(value: str) -> bool:
    """Whether a value is a number, an address or words without digits."""
    return any(form.fullmatch(value) for form in (_NUMBER, _ADDRESS, _WORDS))


def _is_name(value: str) -> bool:
    """Whether a value consists of words and short numbers, as `eu-west-1` does."""
    return bool(_NUMBER.fullmatch(value)) or all(map(_PLAIN_PART.fullmatch, _SEPARATORS.split(value)))
