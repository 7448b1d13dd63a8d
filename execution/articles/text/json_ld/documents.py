"""Read the JSON-LD scripts of a post, and walk through their nodes."""

import re
from collections.abc import Iterator
from typing import Any, Final

from capabilities import strict_json
from execution.articles.text.document_cache import document_cache
from execution.articles.text.elements import Element, find_elements, without_elements
from execution.text.html_tokens import HtmlTag

Node = dict[str, Any]
SCRIPT_BYTES_MAX: Final = 524_288
START_TAG: Final = '<script type="application/ld+json">'
_VOCABULARY: Final = re.compile(r"^(?:https?://schema\.org/|schema:)")


@document_cache
def find_scripts(html: str) -> list[Element]:
    """Return the JSON-LD scripts, whoever wrote them."""
    return find_elements(html, _is_json_ld) if "<script" in html.lower() else []


def _is_json_ld(tag: HtmlTag) -> bool:
    if tag.name != "script":
        return False
    media_type = next((value for name, value in tag.attributes if name == "type"), "")
    return media_type.partition(";")[0].strip().lower() == "application/ld+json"


def documents_in(html: str) -> list[Any]:
    """Return the value of each script. One that is not valid JSON is returned as its text."""
    return [_parse(html[slice(*script.inner)]) for script in find_scripts(html)]


def _parse(text: str) -> Any:
    try:
        return strict_json.loads(text.encode(), bytes_max=SCRIPT_BYTES_MAX, allow_floats=True, allow_big_integers=True)
    except strict_json.StrictJsonError:
        return text


def without_plain_scripts(html: str) -> str:
    """Remove the scripts that hold nothing but data. One with further attributes or with tags stays visible."""
    scripts = (each for each in find_scripts(html) if html.startswith(START_TAG, each.outer[0]))
    return without_elements(html, [each for each in scripts if "<" not in html[slice(*each.inner)]])


def short_name(name: str) -> str:
    """Return a type or property without schema.org's prefix."""
    return _VOCABULARY.sub("", name)


def values_of(value: Any) -> list[Any]:
    """Return a property's values. JSON-LD allows one value, a list, and wrappers around either."""
    if isinstance(value, list):
        return [each for item in value for each in values_of(item)]
    if isinstance(value, dict):
        for wrapper in ("@value", "@list", "@set"):
            if wrapper in value and value.keys() <= {wrapper, "@type", "@language"}:
                return values_of(value[wrapper])
    is_blank = not value.strip() if isinstance(value, str) else value in (None, {})
    return [] if is_blank else [value]


def types_of(node: Node) -> list[str]:
    """Return the names of a node's types."""
    return [short_name(each) for each in values_of(node.get("@type")) if isinstance(each, str)]


def top_items(value: Any) -> Iterator[Any]:
    """Yield what the documents describe, without the lists and graphs that hold it."""
    if isinstance(value, list):
        for item in value:
            yield from top_items(item)
    elif isinstance(value, dict) and value.get("@graph"):
        if value.keys() - {"@context", "@graph", "@id"}:
            yield {name: each for name, each in value.items() if name != "@graph"}
        yield from top_items(value["@graph"])
    else:
        yield value


def all_nodes(value: Any, held_by: str = "") -> Iterator[tuple[str, Node]]:
    """Yield each node at any depth, with the property that holds it."""
    for node in values_of(value):
        if isinstance(node, dict):
            yield held_by, node
            for name, inner in node.items():
                if name != "@context":
                    yield from all_nodes(inner, short_name(name))


def top_types(html: str) -> list[str]:
    """Return the types of what a post describes, each once."""
    nodes = (each for each in top_items(documents_in(html)) if isinstance(each, dict))
    return list(dict.fromkeys(name for node in nodes for name in types_of(node)))


def removed_types(before: str, after: str) -> list[str]:
    """Return the types that a post describes before a change, and not after it."""
    kept = set(top_types(after))
    return [name for name in top_types(before) if name not in kept]
