"""Reads the words in the names of a tool and its arguments, by which setup and approval rules judge the tool."""

import re
from collections.abc import Iterable, Iterator
from typing import Final


def word_set(text: str) -> frozenset[str]:
    """Return the words of a text that separates them with spaces."""
    return frozenset(text.split())


ADDRESS_WORDS: Final = word_set("url urls uri uris iri href endpoint host hostname webhook")
CODE_WORDS: Final = word_set("sql statement script command cmd code cypher graphql pipeline")
ID_WORDS: Final = word_set("count guid id ids iid number uid uuid")
_LABELS: Final = word_set("key name names slug status type")
"""`pipeline_name` names a pipeline. `host_name` is still an address."""
_OF_PLAIN_CODES: Final = word_set("area country currency error exit iso lang language locale postal region status zip")


def named_inputs(schema: object) -> Iterator[tuple[str, object]]:
    """Yield the names and formats of a schema's properties, at any depth, each with its schema."""
    if isinstance(schema, dict) and isinstance(schema.get("properties"), dict):
        yield from schema["properties"].items()
    if isinstance(schema, dict) and isinstance(schema.get("format"), str):
        yield schema["format"], schema
    for member in schema.values() if isinstance(schema, dict) else schema if isinstance(schema, list) else ():
        yield from named_inputs(member)


def input_words(schema: object) -> Iterator[str]:
    """Yield the words that say what the inputs hold. `pipeline_id` holds no pipeline, and `with_url` no URL."""
    for name, member in named_inputs(schema):
        words = split_words(name)
        if not words or words[-1] in ID_WORDS or holds_no_text(member):
            continue
        is_plain_code = words[-1] == "code" and not _OF_PLAIN_CODES.isdisjoint(words)
        if is_plain_code or words[-1] in _LABELS:
            words = [word for word in words if word not in CODE_WORDS]
        yield from words


def holds_no_text(schema: object) -> bool:
    """Whether a schema allows only booleans, numbers and null."""
    if not isinstance(schema, dict):
        return False
    if isinstance(schema.get("anyOf"), list) and schema["anyOf"]:
        return all(map(holds_no_text, schema["anyOf"]))
    kinds = schema["type"] if isinstance(schema.get("type"), list) else [schema.get("type")]
    return all(kind in ("boolean", "integer", "null", "number") for kind in kinds)


def split_words(name: str) -> list[str]:
    """Return the words of a name in any style, in lower case."""
    return re.findall(r"[a-z0-9]+", re.sub(r"(?<=[a-z0-9])(?=[A-Z])", " ", name).lower())


def are_browser_tools(names: Iterable[str]) -> bool:
    """Whether these are the names of a browser's tools."""
    words = {word for name in names for word in split_words(name)}
    return "click" in words and not words.isdisjoint(("navigate", "goto"))
