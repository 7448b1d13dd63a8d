"""Turns text that a style raises or lowers into `<sup>` and `<sub>`. Without its style, 10³ would read as 103."""

from collections import defaultdict
from html import escape
from typing import Final

from execution.articles.text.markup_loss import style_declarations
from execution.text.html_tokens import BLOCK_LEVEL, VOID, HtmlTag, tokenize_with_source

_PROPERTIES: Final = ("vertical-align", "font-variant-position")
_ELEMENTS: Final = {"super": "sup", "sub": "sub"}
_REPLACED: Final = ("span", "sup", "sub")


def with_raised_text(html: str) -> str:
    """Return the HTML with those elements in place of the declarations. Other markup stays as written."""
    parts = []
    end_tags: dict[str, list[str]] = defaultdict(list)
    for piece, source in tokenize_with_source(html):
        if not isinstance(piece, HtmlTag) or piece.name in VOID or piece.name in BLOCK_LEVEL:
            parts.append(source)
        elif piece.ends:
            end_tag = end_tags[piece.name].pop() if end_tags[piece.name] else ""
            parts.append(end_tag or source)
        else:
            start_tag, end_tag = _rewritten(piece) or (source, "")
            parts.append(start_tag)
            end_tags[piece.name].append(end_tag)
    return "".join(parts)


def _rewritten(tag: HtmlTag) -> tuple[str, str] | None:
    """Return the new start and end tags, or None if the element is neither raised nor lowered."""
    attributes = dict(reversed(tag.attributes))  # a browser takes the first of two equal attributes
    declarations = {name.lower(): value for name, value in style_declarations(attributes.pop("style", ""))}
    for name in _PROPERTIES:
        element = _ELEMENTS.get(declarations.get(name, "").lower().removesuffix("!important").strip())
        if element is not None:
            del declarations[name]
            break
    else:
        return None
    if declarations:
        attributes["style"] = ";".join(f"{name}:{value}" for name, value in declarations.items())
    written = "".join(f' {name}="{escape(value)}"' for name, value in attributes.items())
    if tag.name in _REPLACED:
        return f"<{element}{written}>", f"</{element}>"
    return f"<{tag.name}{written}><{element}>", f"</{element}></{tag.name}>"
