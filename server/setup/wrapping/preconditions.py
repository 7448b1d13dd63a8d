"""Recognizes an optional argument that makes a write conditional on the object's version."""

import re
from typing import Final

from server.intents.tool_words import split_words

Words = tuple[str, ...]
_VERSIONS: Final = ("checksum", "digest", "etag", "hash", "rev", "revision", "sha", "version")
_EXPECTS: Final = ("expected", "if", "match")
_DESCRIBES_CONDITION: Final = re.compile(
    r"(?i)must (\w+ ){0,3}match|(not|n't) match|optimistic|concurren|precondition|only if (it|the)\b.* (still|match)"
)
_OWNER: Final = re.compile(r"\bthat (?:\w+ ){0,4}([A-Za-z]+) must match")
_NAMES_NEXT_VERSION: Final = re.compile(
    r"(?i)increment|plus one|\+ ?1\b|next (version|revision)|new (version|revision)"
)


def expected_field(name: str, description: str) -> Words:
    """Return the words of the field whose value the argument expects, or none if it is no precondition.

    `expected_head_sha` expects `head sha`. A plain `version` may be data, so its description must say otherwise.
    """
    words = tuple(split_words(name))
    if words == ("if", "match"):
        return ("etag",)
    subject = tuple(word for word in words if word not in _EXPECTS)
    if not subject or subject[-1] not in _VERSIONS or "none" in words or _NAMES_NEXT_VERSION.search(description):
        return ()
    is_condition = subject != words or subject == ("lock", "version") or _DESCRIBES_CONDITION.search(description)
    return subject if is_condition else ()


def names_version(words: Words, *, is_number: bool) -> bool:
    """Whether a required argument is the object's version. A `version` that is a text is usually data."""
    if words in (("version",), ("revision",)):
        return is_number
    return words in (("sha",), ("rev",), ("etag",)) or bool(expected_field(" ".join(words), ""))


def likely_expression(subject: Words, description: str) -> str:
    """Return an expression for that field in an object whose schema is unknown.

    A `sha` that "the head must match" may be `head.sha`.
    """
    first, *rest = subject
    spellings = ["_".join(subject), "".join([first, *map(str.capitalize, rest)]), ".".join(subject)]
    if owner := _OWNER.search(description):
        spellings.append(f"{owner[1].lower()}.{spellings[0]}")
    return " || ".join(dict.fromkeys(spellings))
