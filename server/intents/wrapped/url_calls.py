"""Finds the calls of a read that need approval, because a server that fetches a URL sends out whatever is in it."""

import re
from collections.abc import Mapping
from typing import Any, Final

from server.intents.tool_words import ADDRESS_WORDS, holds_no_text, input_words

KEY: Final = "ask_for_urls"
_URL_START: Final = re.compile(r"(https?|wss?|ftps?):\S|[/\\]{2}[\w-]+\.\w", re.IGNORECASE)
_IGNORED_BY_PARSERS: Final = re.compile(r"\A[\s\x00-\x20<\ufeff]+|[\t\r\n]")


def has_url(value: object) -> bool:
    """Whether a text at any depth starts as a URL. A space does not end one, because clients encode it."""
    if isinstance(value, str):
        return bool(_URL_START.match(_IGNORED_BY_PARSERS.sub("", value)))
    members = value.values() if isinstance(value, Mapping) else value if isinstance(value, list) else ()
    return any(map(has_url, members))


def is_read_by_mark(table: Mapping[str, Any], schema: Mapping[str, Any]) -> bool:
    """Whether a tool that can be given a URL is a read only because its server marks it so.

    Setup suggests approval for a tool with an argument that is named like a URL, so a person has made that one a read.
    """
    if table.get("mode") != "read" or table.get("read_only_hint") is not True or "tool" not in table:
        return False
    properties = schema.get("properties")
    if (
        isinstance(properties, dict)
        and not schema.get("additionalProperties")
        and all(map(holds_no_text, properties.values()))
    ):
        return False
    return ADDRESS_WORDS.isdisjoint(input_words(schema))
