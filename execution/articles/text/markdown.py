"""Render Markdown to HTML, which the caller sanitizes and converts to blocks.

The output uses only markup that WordPress keeps for every role and that needs no stylesheet: callouts are quotes with a
bold title, and task boxes are characters. The syntax is defined in `execution.articles.text.markdown_syntax`.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from html import escape
from itertools import pairwise, zip_longest
from typing import Any, Final

from markdown_it import MarkdownIt
from markdown_it.rules_core import StateCore
from markdown_it.token import Token

from execution.articles.text.as_written.cjk_lines import cjk_breaks_to_keep
from execution.articles.text.as_written.definitions import DEFINITION
from execution.articles.text.as_written.line_breaks import line_breaks_to_keep
from execution.articles.text.as_written.notes import find_doubts, notes_on
from execution.articles.text.as_written.scripts import is_cjk
from execution.articles.text.as_written.wrapping import is_wrapped, unwrapped_breaks_to_keep
from execution.articles.text.blocks import EMBED, MATH, MORE, SHORTCODE
from execution.articles.text.citation_marks import CITATION_MARK, without_citation_marks
from execution.articles.text.markdown_cost import COST_MAX, LINK_CHARS_MAX, RAW_TAGS_MAX, parsed_cost
from execution.articles.text.markdown_syntax import new_parser
from execution.articles.text.notices import ContentNotice, ContentRefused, notice_listing
from execution.articles.text.raised_text import with_raised_text
from execution.text.html_tokens import BLOCK_LEVEL, ELEMENTS, VOID, HtmlTag, tokenize_html

_ALERT: Final = re.compile(r"\[!([a-zA-Z]+)\][+-]?(?![(\[])[ \t]*(.*)(\n?)")
_HEADING_ID: Final = re.compile(r"\{(?::|/\*)? ?#([\w:.-]++) ?(?:\*/)?\}\Z")
_SHORTCODE: Final = re.compile(
    r"\[[a-z][\w-]*+ ++[\w-]++=[^\[\]]++\]|\[([a-z][\w-]*+)[^\[\]]*+\].*\[/\1\]|\[/[a-z][\w-]*+\]|\[gallery\]", re.S
)
_MORE: Final = re.compile(r"<!--\s*+(?:more|truncate)\s*+-->|<!--more [^<>]*-->", re.IGNORECASE)
_PLAYER: Final = re.compile(
    r"""<iframe\s[^<>]*?\bsrc=["'](?:https?:)?//(?:(?:www\.)?youtube(?:-nocookie)?\.com/embed/(?!videoseries)"""
    r"""(?P<youtube>[\w-]++)|player\.vimeo\.com/video/(?P<vimeo>\d++)(?!\?h=))[^<>]*+>\s*+</iframe>"""
)
_SELF_CLOSED: Final = re.compile(r"<(a|audio|div|iframe|script|span|video)(\s[^<>]*)/>")
_CELL: Final = re.compile(r"((?:\\.|``[^`]++``|`[^`]++`|[^|])*)(?:\||\Z)")
_TEMPLATE_ESCAPE: Final = re.compile(r"\{%-? *raw *-?%\}|\{\{[<%]/\*")
_LEADING_TAG: Final = re.compile(r"\s*+(?:</?([a-z][a-z0-9]*+)|<!--)")
_CONTAINERS: Final = BLOCK_LEVEL - VOID - {"dd", "dt", "li", "p", "td", "th", "tr"}
"""Block elements that need an end tag."""
_DIAGRAMS: Final = frozenset({"mermaid", "plantuml", "math"})


@dataclass(frozen=True, slots=True, kw_only=True)
class ConvertedMarkdown:
    """Unsanitized HTML, and warnings about the source that the HTML no longer shows."""

    html: str
    warnings: tuple[ContentNotice, ...]


def to_html(text: str, *, assume_wrapped: bool = False) -> ConvertedMarkdown:
    """Render Markdown that has LF line endings and no front matter. Raises ContentRefused (too_complex).

    `assume_wrapped` joins lines as releases up to 0.12.0 did in every document.
    """
    if parsed_cost(text, ()) > COST_MAX:
        raise ContentRefused("too_complex")
    parser = _build_markdown_parser()
    env: dict[str, Any] = {}
    tokens = parser.parse(text, env)
    linked = sum(len(str(value)) for token in _walk_tokens(tokens) for value in token.attrs.values())
    if linked > LINK_CHARS_MAX or len(re.findall(r"</?[a-zA-Z]", raw_html(tokens))) > RAW_TAGS_MAX:
        raise ContentRefused("too_complex")
    anchors = Counter[str]()
    paragraphs = (
        inline.content.split("\n") for opening, inline in pairwise(tokens) if opening.type == "paragraph_open"
    )
    breaks_to_keep = line_breaks_to_keep if assume_wrapped or is_wrapped(paragraphs) else unwrapped_breaks_to_keep
    for opening, inline in pairwise(tokens):
        env.setdefault("citation_marks", []).extend(_remove_citation_marks(inline.children or []))
        if opening.type == "paragraph_open":
            _keep_line_breaks(inline, breaks_to_keep)
        _join_lines(inline.children or [])
        if opening.type == "heading_open":
            _add_anchor(opening, inline, anchors)
        elif opening.type == "paragraph_open" and opening.level == 0:
            _mark_standalone(opening, inline)
    html = with_raised_text(parser.renderer.render(tokens, parser.options, env))
    return ConvertedMarkdown(html=html, warnings=tuple(_source_warnings(tokens, env)))


def raw_html(tokens: Sequence[Token]) -> str:
    """Return the raw HTML of a parsed document, one fragment per line."""
    return "\n".join(token.content for token in _walk_tokens(tokens) if token.type in ("html_block", "html_inline"))


@lru_cache(maxsize=1)
def _build_markdown_parser() -> MarkdownIt:
    parser = new_parser()
    parser.core.ruler.after("block", "prepare", _prepare_blocks)
    parser.core.ruler.before("text_join", "doubts", find_doubts)
    for name in _RENDERERS:
        parser.add_render_rule(name, lambda _, tokens, at, *__: _RENDERERS[tokens[at].type](tokens[at]))
    return parser


def _walk_tokens(tokens: Sequence[Token]) -> Iterator[Token]:
    for token in tokens:
        yield token
        yield from token.children or ()


def _prepare_blocks(state: StateCore) -> None:
    """Adjust the blocks and check the cost before their inline markup is parsed."""
    tokens, lines = state.tokens, state.src.split("\n")
    _continue_indented_html(tokens)
    state.env["defined"] = Counter(one.meta["label"] for one in tokens if one.type == "footnote_reference_open")
    for at, token in enumerate(tokens[:-2]):
        first = tokens[at + 2]
        if token.type in ("bullet_list_open", "ordered_list_open", "list_item_open"):
            token.attrs.pop("class", None)
        if "checked" in token.meta and first.type == "inline":
            first.content = ("☑ " if token.meta.pop("checked") else "☐ ") + first.content
        elif token.type == "blockquote_open" and first.type == "inline" and (alert := _ALERT.match(first.content)):
            title = f"**{alert[1].capitalize()}{':' if alert[2] else ''}** {alert[2]}".rstrip()
            first.content = title + (alert[3] and "  \n") + first.content[alert.end() :]
        elif token.type == "admonition_open" and tokens[at + 1].type == "admonition_title_open":
            kind = token.meta["tag"].title()
            first.content = kind if first.content == kind else f"{kind}: {first.content}"
        elif token.type == "heading_open" and (custom := _HEADING_ID.search(tokens[at + 1].content)):
            token.attrs["id"] = custom[1]
            tokens[at + 1].content = tokens[at + 1].content[: custom.start()].rstrip()
        elif token.type == "tr_open" and token.map and tokens[at + 1].type == "td_open":
            end = next(index for index in range(at, len(tokens)) if tokens[index].type == "tr_close")
            _keep_extra_cells(lines[token.map[0]], tokens[at + 2 : end : 3])
    if parsed_cost(state.src, (token.content for token in tokens if token.type in ("inline", DEFINITION))) > COST_MAX:
        raise ContentRefused("too_complex")


def _continue_indented_html(tokens: list[Token]) -> None:
    """CommonMark ends HTML at a blank line, and would show the indented rest of an open element as code."""
    depth, follows_html = 0, False
    for token in tokens:
        tag = _LEADING_TAG.match(token.content) if token.type == "code_block" and depth and follows_html else None
        if tag and (tag[1] is None or tag[1] in ELEMENTS):
            token.type, token.tag = "html_block", ""
        follows_html = token.type == "html_block"
        for piece in tokenize_html(token.content) if follows_html else ():
            if isinstance(piece, HtmlTag) and piece.name in _CONTAINERS:
                depth = max(0, depth + (-1 if piece.ends else 1))


def _remove_citation_marks(children: list[Token]) -> list[str]:
    """Remove the marks from text that is not code, and return them."""
    removed = []
    for child in children:
        if child.type == "text" and (marks := CITATION_MARK.findall(child.content)):
            removed += marks
            child.content = without_citation_marks(child.content)
    return removed


def _keep_line_breaks(inline: Token, breaks_to_keep: Callable[[Sequence[str]], list[bool]]) -> None:
    ends = [child for child in inline.children or () if child.type in ("softbreak", "hardbreak")]
    if not ends:
        return
    lines = without_citation_marks(inline.content).split("\n")
    if len(lines) == len(ends) + 1:
        kept = breaks_to_keep(lines)
    else:  # a line also ends inside code, a formula or a tag, which in English means that the paragraph is wrapped
        texts = ("\n" if child.tag == "br" else child.content.replace("\n", " ") for child in inline.children or ())
        lines = "".join(texts).split("\n")
        kept = cjk_breaks_to_keep(lines)
    for end, (line, following), is_kept in zip(ends, pairwise(lines), kept, strict=True):
        if is_kept and "<br" not in (line[-8:] + following.lstrip()[:3]).lower():
            end.type = "hardbreak"


def _keep_extra_cells(line: str, cells: list[Token]) -> None:
    """GFM drops the cells beyond the header's count. Keep pipes inside code, and put any rest in the last cell."""
    row = re.sub(r"^[\s>]*+\|?|(?<!\\)\|\Z", "", line.rstrip())
    if row.count("|") - row.count("\\|") >= len(cells):
        texts, last = _CELL.findall(row)[:-1], len(cells) - 1
        for cell, text in zip_longest(cells, [*texts[:last], "|".join(texts[last:]).rstrip("| ")]):
            cell.content = (text or "").strip().replace("\\|", "|")


def _join_lines(children: list[Token]) -> None:
    """Join wrapped lines: with a space, except between characters of scripts that use no spaces."""
    shown = [child for child in children if child.content or child.type == "softbreak"]
    for at, child in enumerate(shown):
        if child.type == "softbreak":
            around = shown[at - 1].content[-1:] + shown[at + 1].content[:1] if 0 < at < len(shown) - 1 else " "
            unspaced = all(is_cjk(char) and "HANGUL" not in unicodedata.name(char, "") for char in around)
            child.type, child.content = "text", "" if unspaced else " "


def _plain_text(token: Token) -> str:
    parts = (child for child in token.children or () if child.type not in ("html_inline", "image"))
    return "".join(" " if child.type == "softbreak" else child.content for child in parts)


def _add_anchor(heading: Token, inline: Token, used: Counter[str]) -> None:
    """Give the heading the id that GitHub would."""
    kept = (
        char for char in _plain_text(inline).strip().lower() if char in " -_" or unicodedata.category(char)[0] in "LMN"
    )
    anchor = base = str(heading.attrs.get("id") or "".join(kept).replace(" ", "-") or "section")
    while anchor in used:
        used[base] += 1
        anchor = f"{base}-{used[base]}"
    used[anchor] = 0
    heading.attrs["id"] = anchor


def _mark_standalone(paragraph: Token, inline: Token) -> None:
    """Mark a paragraph that is nothing but a URL or a shortcode."""
    children = inline.children or []
    unlinked = [child for child in children if child.markup != "linkify"]
    if len(children) == 3 and len(unlinked) == 1 and re.match("https?://", inline.content):
        paragraph.attrs["class"], inline.children = EMBED, unlinked
    elif _SHORTCODE.fullmatch(inline.content) and children[0].type == "text":
        paragraph.attrs["class"], inline.children = SHORTCODE, unlinked


def _fence_language(token: Token) -> str:
    found = re.match(r"[\s{.]*+([a-zA-Z][\w+#-]*+)(?!=)", token.info)
    return found[1].lower() if found else ""


def _render_code(token: Token) -> str:
    """The language is a class of `pre`: the editor allows none on `code`, and highlighters read both."""
    language = f" language-{_fence_language(token)}" if _fence_language(token) else ""
    title = re.search(r"""\b(?:title|filename)=["']([^"']+)|^\w+:([\w./-]+\.\w+)""", token.info)
    caption = f"<p><code>{escape(title[1] or title[2])}</code></p>\n" if title else ""
    code = escape(token.content.removesuffix("\n"))
    return f'{caption}<pre class="wp-block-code{language}"><code>{code}</code></pre>\n'


def _render_image(token: Token) -> str:
    attributes = {**token.attrs, "alt": _plain_text(token)}
    return "<img" + "".join(f' {name}="{escape(str(value))}"' for name, value in attributes.items()) + ">"


def _render_raw_html(token: Token) -> str:
    html = _SELF_CLOSED.sub(r"<\1\2></\1>", token.content)
    if html.lstrip().startswith("<!--") and not _MORE.match(html.lstrip()):
        return html
    return _PLAYER.sub(_render_player, _MORE.sub(f'<hr class="{MORE}">', html))


def _render_player(found: re.Match[str]) -> str:
    base = "https://www.youtube.com/watch?v=" if found["youtube"] else "https://vimeo.com/"
    return f'<p class="{EMBED}">{base}{found["youtube"] or found["vimeo"]}</p>'


def _render_callout(token: Token) -> str:
    kind, *rest = re.split(r"[\s\[]+", token.info.strip(), maxsplit=1)
    title = escape(": ".join([kind.capitalize(), *(part.removesuffix("]") for part in rest)]))
    return f"<blockquote><p><strong>{re.sub('`([^`]+)`', lambda code: f'<code>{code[1]}</code>', title)}</strong></p>\n"


def _reference_id(token: Token) -> str:
    """The plugin's ids contain a colon, which WordPress takes for a forbidden URL scheme."""
    return f"fnref{token.meta['id'] + 1}" + (f"-{token.meta['subId']}" if token.meta["subId"] else "")


def _render_footnote_reference(token: Token) -> str:
    number = token.meta["id"] + 1
    return f'<sup class="footnote-ref"><a href="#fn{number}" id="{_reference_id(token)}">[{number}]</a></sup>'


_RENDERERS: Final[Mapping[str, Callable[[Token], str]]] = {
    "fence": _render_code,
    "code_block": _render_code,
    "image": _render_image,
    "html_block": _render_raw_html,
    "html_inline": _render_raw_html,
    "math_inline": lambda token: f'<span class="{MATH}">{escape(token.content)}</span>',
    "math_block": lambda token: f'<div class="{MATH}">{escape(token.content)}</div>\n',
    "container_callout_open": _render_callout,
    "container_callout_close": lambda _: "</blockquote>\n",
    "admonition_open": lambda _: "<blockquote>",
    "admonition_close": lambda _: "</blockquote>\n",
    "admonition_title_open": lambda _: "<p><strong>",
    "admonition_title_close": lambda _: "</strong></p>\n",
    "footnote_ref": _render_footnote_reference,
    "footnote_anchor": lambda token: f' <a href="#{_reference_id(token)}" class="footnote-backref">\u21a9\ufe0e</a>',
    "footnote_block_open": lambda _: '<hr>\n<ol class="footnotes">\n',
    "footnote_block_close": lambda _: "</ol>\n",
}


def _source_warnings(tokens: list[Token], env: Mapping[str, Any]) -> Iterator[ContentNotice]:
    code = "\n".join(token.content for token in _walk_tokens(tokens) if token.tag == "code")
    yield from notice_listing(
        env.get("citation_marks", ()),
        "citation_mark",
        "Citation marks from a chat were removed: {}. To cite those sources, link to them.",
    )
    yield from notice_listing(
        [*env.get("raw_tags", ()), *_TEMPLATE_ESCAPE.findall(code)],
        "template_escape",
        "WordPress needs no template escapes: {}. They are dropped from prose but shown as written in code.",
    )
    yield from notice_listing(
        (
            f"[^{label}]"
            for label, count in env["defined"].items()
            if count > 1 or env["footnotes"]["refs"][f":{label}"] < 0
        ),
        "footnote_unused",
        "Footnote text that is unused or defined twice was left out: {}. Define each footnote once and refer to it.",
    )
    yield from notice_listing(
        (token.content for token in _walk_tokens(tokens) if token.type in ("math_inline", "math_block")),
        "math",
        "Formulas appear as TeX source unless the site has a MathJax or KaTeX plugin: {}.",
    )
    yield from notice_listing(
        (_fence_language(token) for token in tokens if token.type == "fence" and _fence_language(token) in _DIAGRAMS),
        "diagram",
        "Blocks in {} appear as source code unless the site has a plugin for them. Use an image instead.",
    )
    yield from notice_listing(
        (token.markup + token.info for token in tokens if _is_runaway_fence(token, alone=len(tokens) == 1)),
        "code_fence",
        "The code fence {} is not closed or wraps the whole article, so what follows it appears as code.",
    )
    yield from notes_on(env["doubts"])


def _is_runaway_fence(token: Token, *, alone: bool) -> bool:
    if token.type != "fence" or token.map is None:
        return False
    unclosed = token.map[1] - token.map[0] < token.content.removesuffix("\n").count("\n") + 3
    return bool(token.content) and (unclosed or (alone and _fence_language(token) in ("markdown", "md")))
