"""Predicts which markup WordPress's HTML filter (KSES) removes from a text when it is saved.

WordPress filters the stored texts of an object again on every update, also those that the request leaves out. The REST
API has no dry run, so these rules list what WordPress keeps by default. Anything else is reported, although a plugin
may allow it.

An edit that replaces markup which the account cannot write back cannot be undone, and so cannot be one of several
edits. If the site drops markup that an edit adds, a part's edit is refused, while a post's approval lists the loss.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.wordpress.rest import API, NOT_OFFERED, WordPressReader
from execution.articles.text.markup_loss import describe_attribute, describe_style, list_markup, style_declarations
from execution.articles.text.visible_text import DELIMITER
from execution.core.outcomes import CannotTell
from execution.text.html_tokens import HtmlTag, tokenize_with_source


def _elements(attributes: Mapping[str, str], common: str = "") -> dict[str, frozenset[str]]:
    return {name: frozenset(f"{own} {common}".split()) for names, own in attributes.items() for name in names.split()}


@dataclass(frozen=True, slots=True)
class MarkupRules:
    """The elements that a filter keeps, each with its attributes."""

    elements: Mapping[str, frozenset[str]]


NO_MARKUP: Final = MarkupRules({})
_INLINE: Final = {
    "b cite code em i s strike strong": "",
    "abbr acronym": "title",
    "blockquote q": "cite",
    "del": "datetime",
}
TITLE: Final = MarkupRules(_elements(_INLINE | {"a": "href title"}))
TERM_DESCRIPTION: Final = MarkupRules(_elements(_INLINE | {"a": "href title rel target"}))
_CONTENT: Final = {
    "address bdo big br dd dfn dl dt fieldset kbd mark rb rp rt rtc ruby samp small sub sup tt u var": "",
    "article aside caption div figcaption figure footer header hgroup legend main nav p section span summary": "align",
    "h1 h2 h3 h4 h5 h6": "align",
    "a": "href name rel rev target",
    "area": "alt coords href shape target",
    "audio": "autoplay controls loop muted preload src",
    "video": "autoplay controls height loop muted playsinline poster preload src width",
    "track": "default kind label src srclang",
    "img": "align alt border height hspace loading longdesc src usemap vspace width",
    "button": "disabled name type value",
    "details": "align open",
    "font": "color face size",
    "hr": "align noshade size width",
    "ins": "cite datetime",
    "label": "for",
    "map": "name",
    "pre": "width",
    "textarea": "cols disabled name readonly rows",
    "menu ul": "type",
    "ol": "reversed start type",
    "li": "align value",
    "table": "align bgcolor border cellpadding cellspacing rules summary width",
    "col colgroup": "align span valign width",
    "tbody tfoot thead": "align valign",
    "tr": "align bgcolor valign",
    "td th": "abbr align bgcolor colspan headers height nowrap rowspan scope valign width",
}
_ON_ANY_ELEMENT: Final = (
    "class data-* dir hidden id lang role style title aria-controls aria-current aria-describedby aria-details "
    "aria-expanded aria-hidden aria-label aria-labelledby aria-live"
)
CONTENT: Final = MarkupRules(_elements(_INLINE | _CONTENT, _ON_ANY_ELEMENT))
POST_TEXTS: Final = {"title": TITLE, "content": CONTENT, "excerpt": CONTENT}
"""The rules for an account without `unfiltered_html`."""

_DATA_ATTRIBUTE: Final = re.compile(r"data-[a-z0-9_-]+")
_DOWNLOAD_NAME: Final = re.compile(r"\bdownload\s*=", re.IGNORECASE)
"""A link keeps `download` only without a value."""
_URL_ATTRIBUTES: Final = frozenset({"cite", "href", "longdesc", "poster", "src", "usemap"})
_SCHEME: Final = re.compile(r"([^:?]*):")
_KEPT_SCHEMES: Final = re.compile(r"https?|ftps?|mailto|tel|sms|fax|news|feed|webcal|ircs?|xmpp|urn")
_SIDE: Final = "(-(top|right|bottom|left))"
_KEPT_STYLES: Final = re.compile(
    rf"--[\w-]+|(margin|padding)({_SIDE}|-(block|inline)-(start|end))?|border{_SIDE}?(-(color|style|width))?"
    r"|border(-(top|bottom)-(left|right))?-radius|border-(spacing|collapse)|(min-|max-)?(width|height)"
    r"|background(-(color|image|position|repeat|size|attachment|blend-mode))?|font(-(family|size|style|variant|weight))?"
    r"|text-(align|decoration|indent|transform)|flex(-(basis|direction|flow|grow|shrink|wrap))?|(column-|row-)?gap"
    r"|grid-(template|auto)-(columns|rows)|grid-(column|row)(-(start|end))?|(justify|align)-(content|items|self)"
    r"|columns|column-(count|width)|object-(fit|position)|top|right|bottom|left|color|filter|letter-spacing|line-height"
    r"|clear|cursor|direction|float|list-style-type|opacity|overflow|vertical-align|writing-mode|position|z-index"
    r"|box-shadow|aspect-ratio"
)
_ARGUMENTS: Final = r"\((?>[^()]|\([^()]*+\))*+\)"
_KEPT_FUNCTION: Final = re.compile(rf"\b(?:var|calc|min|max|minmax|clamp|repeat){_ARGUMENTS}")
_KEPT_IMAGE: Final = re.compile(
    r"""url\(['"]?(?:https?:|/)[^()]*+\)|^(?:linear|radial|conic)-gradient\((?>rgba?\([^()]*+\)|[^()])*+\)$"""
)
_LOOKS_LIKE_A_TAG: Final = re.compile(r"<[^<>]*+>")
_NESTING_MAX: Final = 5
_UNFILTERED_LINK: Final = "wp:action-unfiltered-html"


def removed_markup(html: str, rules: MarkupRules) -> str:
    """Name the markup that the filter would remove, or return an empty string."""
    return list_markup(_removed(html, rules, _NESTING_MAX))


async def removed_by_account(
    reader: WordPressReader, texts: Mapping[str, str], rules: Mapping[str, MarkupRules] = POST_TEXTS
) -> dict[str, str] | CannotTell:
    """Name what each text would lose if this account saved it. The site is asked only if that could be anything."""
    removed = {name: found for name, text in texts.items() if (found := removed_markup(text, rules[name]))}
    if not removed:
        return {}
    is_unfiltered = await _has_unfiltered_html(reader)
    if isinstance(is_unfiltered, CannotTell):
        return is_unfiltered
    return {} if is_unfiltered else removed


async def _has_unfiltered_html(reader: WordPressReader) -> bool | CannotTell:
    """Multisite and DISALLOW_UNFILTERED_HTML deny the capability to a role that lists it. A post's links show that."""
    for base in ("posts", "pages"):
        rows = await reader.document(f"{API}/{base}", {"context": "edit", "per_page": "1", "_fields": "id,_links"})
        match rows:
            case [{"_links": dict(links)}]:
                return _UNFILTERED_LINK in links
            case CannotTell() if rows.code not in (*NOT_OFFERED, ErrorCode.HTTP_400):
                return rows
            case _:
                continue
    match await reader.account():
        case {"capabilities": dict(granted)}:
            return granted.get("unfiltered_html") is True
        case CannotTell() as failed:
            return failed
        case _:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)


def _removed(html: str, rules: MarkupRules, levels: int) -> Iterator[str]:
    for piece, source in tokenize_with_source(html):
        if isinstance(piece, HtmlTag):
            yield from _removed_from_tag(piece, rules)
        elif isinstance(piece, str):
            yield from ["text between < and >"] if _LOOKS_LIKE_A_TAG.search(piece) else []
        elif rules is NO_MARKUP or not source.startswith("<!--") or not levels:
            yield "a comment"
        else:
            for text in _texts_in_comment(source):
                yield from _removed(text, rules, levels - 1)


def _texts_in_comment(source: str) -> Iterator[str]:
    """WordPress filters the text of a comment, and each string in the settings of a block."""
    block = DELIMITER.fullmatch(source)
    try:
        waiting = [json.loads(block["settings"] or "{}") if block else source[4:-3]]
    except ValueError, RecursionError:
        waiting = [source[4:-3]]
    while waiting:
        value = waiting.pop()
        if isinstance(value, str):
            yield value
        elif isinstance(value, dict | list):
            waiting += value.values() if isinstance(value, dict) else value


def _removed_from_tag(tag: HtmlTag, rules: MarkupRules) -> Iterator[str]:
    kept = rules.elements.get(tag.name)
    if kept is None:
        yield f"<{tag.name}>"
        return
    if ">" in tag.more:  # WordPress ends the tag there, also inside quotes
        yield f"the attributes of <{tag.name}>"
    for name, value in tag.attributes:
        if (tag.name, name) == ("a", "download") and rules is CONTENT and not _DOWNLOAD_NAME.search(tag.more):
            continue
        is_kept = ("data-*" if _DATA_ATTRIBUTE.fullmatch(name) else name) in kept
        if not is_kept or (name in _URL_ATTRIBUTES and not _has_kept_scheme(value)):
            yield describe_attribute(tag.name, name)
        elif name == "style":
            yield from (describe_style(each) for each, text in style_declarations(value) if not _is_kept(each, text))


def _has_kept_scheme(url: str) -> bool:
    """WordPress takes everything before the first colon for a scheme, even in a relative URL."""
    found = _SCHEME.match(url.strip().lower())
    return found is None or _KEPT_SCHEMES.fullmatch(found[1]) is not None


def _is_kept(name: str, value: str) -> bool:
    if name in ("background", "background-image") or name.startswith("--"):
        value = _KEPT_IMAGE.sub("", value)
    return _KEPT_STYLES.fullmatch(name) is not None and not re.search(r"[\\(&=}]|/\*", _KEPT_FUNCTION.sub("", value))
