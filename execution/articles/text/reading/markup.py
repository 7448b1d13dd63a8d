"""The markup that is known to do nothing but structure and format its own text.

Anything that is not listed here may add text, load a file or run a script.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urljoin

from execution.text.html_tokens import HtmlTag

_ELEMENTS: Final = (
    "a abbr address article aside b bdi big blockquote br caption center cite code col colgroup dd del details dfn div "
    "dl dt em figcaption figure font footer h1 h2 h3 h4 h5 h6 header hr i img ins kbd li main mark nav ol p pre q rp "
    "rt ruby s samp section small span strike strong sub summary sup table tbody td tfoot th thead time tr tt u ul "
    "var wbr"
)
KNOWN_ELEMENTS: Final = frozenset(_ELEMENTS.split())

_FORMATTING_ATTRIBUTES: Final = (
    "align bgcolor border cellpadding cellspacing class color colspan data-align datetime decoding dir face "
    "fetchpriority headers height hreflang id lang loading name open rel reversed rowspan scope size sizes span start "
    "target type valign value width"
)
_FORMATTING: Final = frozenset(_FORMATTING_ATTRIBUTES.split())
_PLAIN_VALUE: Final = re.compile(r"[\w .,:%#+|()/-]*")
_CONTENT_ATTRIBUTES: Final = {("a", "href"), ("img", "src"), ("img", "alt")}
"""Each caller shows or checks these itself."""

_PROPERTY: Final = re.compile(
    r"(?:margin|padding|border)(?:-[a-z-]+)?|(?:min-|max-)?(?:width|height)|(?:background-)?color|background"
    r"|font-(?:size|weight|style|family)|text-(?:align|decoration|indent|transform)|(?:letter|word)-spacing"
    r"|line-height|vertical-align|white-space|word-break|overflow-wrap|box-(?:sizing|shadow)|float|clear|gap"
    r"|aspect-ratio|object-fit|flex(?:-[a-z]+)?|justify-content|align-items|display"
)
_STYLE_VALUE: Final = re.compile(r"(?>(?:rgba?|hsla?|var)\([\w .,%/-]*+\)|[\w .,%#/!-])*+")
"""It has no string, no escape and no function that could name a file."""
_FONT_NAMES: Final = re.compile(r"""(?>"[\w -]*+"|'[\w -]*+'|[\w ,-])*+""")

_BLOCK: Final = re.compile(r"<!-- (?P<end>/?)wp:(?P<name>[a-z][a-z0-9/_-]*+) (?:(?P<settings>\{.*\}) )?/?-->", re.S)
_STATIC_BLOCKS: Final = (
    "button buttons code column columns details gallery group heading html image list list-item more nextpage "
    "paragraph preformatted pullquote quote separator spacer table verse"
)
_STATIC: Final = frozenset(_STATIC_BLOCKS.split())
"""WordPress sends the saved HTML of these blocks, and adds no content of its own."""
_LAYOUT_SETTINGS: Final = (
    "align aspectRatio backgroundColor className columns dropCap fontSize hasFixedLayout height id layout level "
    "linkDestination linkTo ordered reversed scale sizeSlug start style textAlign textColor verticalAlignment width"
)
_LAYOUT: Final = frozenset(_LAYOUT_SETTINGS.split())
_SETTINGS_DEPTH_MAX: Final = 5

_PICTURE_PATH: Final = re.compile(
    r"(?:/[\w-]++)*/(?>[\w@-]|%[89a-f][0-9a-f]|\.(?!\.))+\.(?:png|jpe?g|gif|webp|avif)", re.I
)


@dataclass(frozen=True, slots=True, kw_only=True)
class BlockDelimiter:
    """A comment that starts or ends a WordPress block, such as `<!-- wp:heading {"level":3} -->`."""

    name: str
    ends: bool
    settings: dict[str, Any]

    @property
    def is_static(self) -> bool:
        """Whether readers get only the HTML between the delimiters."""
        return self.name in _STATIC and self.settings.keys() <= _LAYOUT and _is_plain_setting(self.settings, 0)


def block_delimiter(comment: str) -> BlockDelimiter | None:
    """Parse a comment, or return None if it is not written as the block editor writes a delimiter."""
    found = _BLOCK.fullmatch(comment)
    if found is None:
        return None
    try:
        settings = json.loads(found["settings"] or "{}")
    except ValueError, RecursionError:
        return None
    return BlockDelimiter(name=found["name"], ends=bool(found["end"]), settings=settings)


def _is_plain_setting(value: object, depth: int) -> bool:
    """A list is refused because of its brackets, and a slash or parenthesis because it could belong to a URL."""
    if isinstance(value, dict):
        parts = (*value, *value.values())
        return depth < _SETTINGS_DEPTH_MAX and all(_is_plain_setting(part, depth + 1) for part in parts)
    if isinstance(value, str):
        return re.fullmatch(r"[\w .,:%#+|-]*|\d+/\d+", value) is not None
    return not isinstance(value, list)


def unknown_attributes(tag: HtmlTag) -> Iterator[tuple[str, str]]:
    """Yield the attributes that may do more than format the element. Of a style, only those parts are yielded."""
    seen = set()
    for name, value in tag.attributes:
        is_repeated = name in seen  # browsers take the first one, and a site's filters may take the last
        seen.add(name)
        if is_repeated:
            yield name, value
        elif name == "style":
            if unknown := [part.strip() for part in value.split(";") if not _is_plain_declaration(part)]:
                yield name, "; ".join(unknown)
        elif name in _FORMATTING and _PLAIN_VALUE.fullmatch(value):
            continue
        elif (tag.name, name) not in _CONTENT_ATTRIBUTES:
            yield name, value


def _is_plain_declaration(declaration: str) -> bool:
    name, _, value = (part.strip().lower() for part in declaration.partition(":"))
    if not name and not value:
        return True
    if name == "font-family":
        return _FONT_NAMES.fullmatch(value) is not None
    if name == "display" and "none" in value:
        return False
    return bool(_PROPERTY.fullmatch(name) and _STYLE_VALUE.fullmatch(value))


def site_picture_url(source: str, origins: Sequence[str]) -> str | None:
    """Return the full URL if the source names a picture file on one of the site's origins, otherwise None.

    A query or a script's path is refused, because it could redirect, or act in the name of a signed-in person.
    """
    if origins and source.startswith("/") and _PICTURE_PATH.fullmatch(source):
        return urljoin(origins[0], source)
    for origin in origins:
        if source.startswith(origin) and _PICTURE_PATH.fullmatch(source.removeprefix(origin)):
            return source
    return None


def origins_of(*urls: str | None) -> tuple[str, ...]:
    """Return the scheme, host and port of each plain HTTP or HTTPS URL."""
    found = (re.match(r"https?://[A-Za-z0-9.-]+(?::\d+)?(?=[/?]|\Z)", url or "") for url in urls)
    return tuple(dict.fromkeys(each[0] for each in found if each))
