"""The list of sources that `show_sources` adds for readers. Its anchors let a later edit find it again."""

import re
from collections.abc import Mapping
from typing import Any, Final

from execution.articles.text.blocks import wrap_block
from execution.articles.text.elements import Element, find_elements, replace_elements
from execution.articles.text.escaping import escape_attribute, escape_verbatim
from execution.articles.text.replacements import in_style_of
from execution.proposal import IntakeRefused
from execution.text.html_tokens import HtmlTag

_HEADING_ID: Final = "remit-sources"
_LIST_ID: Final = "remit-sources-list"
_WEB_URL: Final = re.compile(r"https?://(\S+)", re.IGNORECASE)
_HEADINGS: Final = {
    "de": "Quellen",
    "es": "Fuentes",
    "it": "Fonti",
    "ja": "出典",
    "nl": "Bronnen",
    "pl": "Źródła",
    "pt": "Fontes",
    "zh": "参考资料",
}


def find_sources(html: str, anchors: tuple[str, ...] = (_HEADING_ID, _LIST_ID)) -> list[Element]:
    """Return the heading and the list, if the post has them."""

    def has_anchor(tag: HtmlTag) -> bool:
        return dict(tag.attributes).get("id") in anchors

    return find_elements(html, has_anchor) if _HEADING_ID in html else []


def with_sources(html: str, arguments: Mapping[str, Any]) -> str:
    """List the sources if the proposal asks for that, in place of an earlier list. Raises IntakeRefused."""
    if not arguments.get("show_sources"):
        return html
    if not arguments.get("sources"):
        detail = "`show_sources` lists the URLs in `sources`. Send them too, or remove it."
        raise IntakeRefused("invalid_argument", field="sources", detail=detail)
    items = "\n".join(map(_list_item, dict.fromkeys(arguments["sources"])))
    if earlier := find_sources(html, (_LIST_ID,)):
        return replace_elements(html, earlier, in_style_of(html, items))
    language = re.split("[-_]", str(arguments.get("language")).lower())[0]
    heading = f'<h2 class="wp-block-heading" id="{_HEADING_ID}">{_HEADINGS.get(language, "Sources")}</h2>'
    listed = f'<ul id="{_LIST_ID}" class="wp-block-list">{items}</ul>'
    section = f"{wrap_block('heading', heading)}\n\n{wrap_block('list', listed)}"
    return f"{html}\n\n{in_style_of(html, section)}"


def _list_item(url: str) -> str:
    found = _WEB_URL.fullmatch(url)
    if found is None:
        detail = "With `show_sources`, each source must be an http or https URL."
        raise IntakeRefused("invalid_argument", field="sources", detail=detail)
    return wrap_block("list-item", f'<li><a href="{escape_attribute(url)}">{escape_verbatim(found[1])}</a></li>')
