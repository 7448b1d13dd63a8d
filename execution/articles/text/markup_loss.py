"""Compares the markup that was sent to a site with what the site stored. Differences in spelling do not count."""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from execution.text.html_tokens import HtmlTag, tokenize_html
from execution.text.plurals import list_first

LISTED_MAX: Final = 5
NAME_CHARS_MAX: Final = 40


def lost_markup(sent: str, stored: str) -> str:
    """Name the elements, attributes and styles of `sent` that `stored` lacks, or return an empty string."""
    if sent == stored:
        return ""
    lost = Counter(_markup(sent)) - Counter(_markup(stored))
    elements = {element for element, name, _ in lost if not name}
    return list_markup(name or f"<{element}>" for element, name, _ in lost if not name or element not in elements)


def list_markup(names: Iterable[str]) -> str:
    """Join the first few distinct names."""
    distinct = [name[:NAME_CHARS_MAX] for name in dict.fromkeys(names)]
    return list_first(distinct, LISTED_MAX)


def describe_attribute(element: str, name: str) -> str:
    """Name an attribute for a person."""
    return f"the {name} of <{element}>"


def describe_style(name: str) -> str:
    """Name a CSS property for a person."""
    return f"the style {name}"


def style_declarations(style: str) -> Iterator[tuple[str, str]]:
    """Yield the property and the value of each declaration in a `style` attribute."""
    for declaration in style.split(";"):
        name, colon, value = declaration.partition(":")
        if colon:
            yield name.strip(), " ".join(value.split())


def _markup(html: str) -> Iterator[tuple[str, str, str]]:
    """Each word of an attribute counts by itself, because sites add classes and link relations."""
    for tag in tokenize_html(html):
        if not isinstance(tag, HtmlTag) or tag.ends:
            continue
        yield tag.name, "", ""
        for name, value in tag.attributes:
            if name == "style":
                yield from ((tag.name, describe_style(each), text) for each, text in style_declarations(value))
            else:
                yield from ((tag.name, describe_attribute(tag.name, name), word) for word in ("", *value.split()))
