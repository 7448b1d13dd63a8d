"""The markup whose removal is known to change only an article's layout.

Removing anything else may change what readers learn: it can reveal hidden text, or turn a struck price into a valid
one. So a value counts as well as a name, and whatever is not listed here gets a warning.
"""

import re
from typing import Final

from execution.text.html_tokens import BLOCK_LEVEL, VOID, HtmlTag

_WRAPPERS: Final = frozenset(
    {"address", "article", "big", "center", "font", "footer", "header", "hgroup", "main", "nav", "nobr", "picture"}
)
"""Readers get all that is inside these, with or without them."""
_BOXES: Final = frozenset({"audio", "center", "picture", "video"})
_COMMENT: Final = re.compile(r"<!--(?!\s*+(?:/?wp:|nextpage\b|more\b))")
"""WordPress acts on these comments."""

_NUMBER: Final = r"(?:\d{1,4}(?:\.\d++)?|\.\d++)"
_UNIT: Final = r"(?:px|pt|r?em|ex|ch|%|vw|vh)"
_SPACING: Final = rf"(?:(?:auto|{_NUMBER}{_UNIT}?|-\d\d?px|-(?:\d?\.\d++|\d)r?em) ?){{1,4}}"
"""A large negative margin moves a text off the screen."""
_SIZE: Final = (
    r"auto|(?:fit|min|max)-content|(?:[89]|[1-9]\d{1,3})(?:\.\d++)?(?:px|pt|%|vw|vh)?"
    r"|(?:0?\.[5-9]\d*+|[1-9]\d{0,2}(?:\.\d++)?)(?:r?em|ch)"
)
"""Anything smaller can hide a text."""
_WORDS: Final = r"[a-z -]++"
_BORDER: Final = r"(?>rgba?\([\d ,.%]*+\)|[\w .#%-])++"
_DARK_GREY: Final = r"black|gr[ae]y|dimgr[ae]y|#([0-9])\1\1|#([0-9][0-9a-f])\2\2"
_LIGHT_GREY: Final = r"white|transparent|none|#([ef])\1\1|#([ef][0-9a-f])\2\2"
"""Dark grey on light grey hides nothing, and unlike a colour it marks nothing that the text could refer to."""

_ATTRIBUTES: Final = {
    "align|valign|clear|loading|decoding|fetchpriority": _WORDS,
    "border|cellpadding|cellspacing|hspace|vspace": r"\d{1,3}(?:px)?",
    "width|height": _SIZE,
    "size": r"[+-]?[1-7]",
    "color": _DARK_GREY,
    "bgcolor": _LIGHT_GREY,
    "target": r"_?blank|_self",
    "rel": r"(?>(?:noopener|noreferrer) ?)++",
    "sizes|nowrap|markdown": r".*",
}
_PROPERTIES: Final = {
    r"text-align|vertical-align|float|clear|justify-content|align-items|object-fit|flex-wrap|box-sizing": _WORDS,
    r"(?:margin|padding)(?:-(?:top|right|bottom|left))?|gap|text-indent|border(?:-[a-z]+)*-radius": _SPACING,
    r"(?:min-|max-)?(?:width|height)|zoom": _SIZE,
    r"font-size": rf"(?![1-4]?\d(?:\.\d++)?%)(?:{_SIZE})|small(?:er)?|medium|(?:x-)?larger?",
    r"line-height": rf"normal|[1-3](?:\.\d++)?|{_SIZE}",
    r"display": r"block|inline|inline-block|flex",
    r"flex": r"[1-9]",
    r"border(?:-(?:top|right|bottom|left|collapse|color|style|width))?|box-shadow": _BORDER,
    r"color": _DARK_GREY,
    r"background(?:-color)?": _LIGHT_GREY,
}
_IN_TEXT: Final = {"vertical-align": r"baseline|middle", "display": r"inline(?:-block)?"}
"""Inside a line, any other value sets a text apart from its neighbours, as an exponent or as a line of its own."""


def is_harmless_comment(source: str) -> bool:
    """Whether this is an ordinary comment, which readers never get."""
    return _COMMENT.match(source) is not None


def is_harmless_wrapper(tag: HtmlTag) -> bool:
    """Whether the element only arranges its content, which stays."""
    return tag.name in _WRAPPERS and all(
        name in ("class", "lang") or is_harmless_attribute(tag, name, value) for name, value in tag.attributes
    )


def is_harmless_attribute(tag: HtmlTag, name: str, value: str) -> bool:
    """Whether the attribute only aligns, sizes or frames its element."""
    if name != "style":
        return _is_listed(_ATTRIBUTES, name, value)
    declarations = (part.partition(":") for part in value.split(";") if part.strip())
    return all(_is_harmless_style(tag, key, setting.replace("!important", "")) for key, _, setting in declarations)


def _is_harmless_style(tag: HtmlTag, name: str, value: str) -> bool:
    name = name.strip().lower()
    if name not in _IN_TEXT or tag.name in BLOCK_LEVEL or tag.name in VOID or tag.name in _BOXES:
        return _is_listed(_PROPERTIES, name, value)
    return tag.name not in ("sub", "sup") and _is_listed(_IN_TEXT, name, value)


def is_picture_variant(tag: HtmlTag, name: str) -> bool:
    """Whether the attribute offers a picture in another size or format. Readers still get the `src` of its `img`."""
    if tag.name == "img":
        return name == "srcset" and bool(dict(tag.attributes).get("src"))
    return tag.name == "source" and name in ("media", "srcset") and "src" not in dict(tag.attributes)


def _is_listed(table: dict[str, str], name: str, value: str) -> bool:
    name = name.strip().lower()
    value = " ".join(value.lower().split())
    return any(re.fullmatch(names, name) and re.fullmatch(values, value) for names, values in table.items())
