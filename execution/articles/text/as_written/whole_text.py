"""Notes on what a model sent around or instead of an article: a code fence, its reasoning, or a whole web page."""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

from execution.articles.text.notices import ContentNotice, notice_listing
from execution.text.html_tokens import ELEMENTS, HtmlTag, tokenize_html, tokenize_with_source

_FENCE: Final = re.compile(r"^ {0,3}(?P<marks>`{3,}+|~{3,}+)[^\S\n]*+(?P<language>[\w+#-]*+)[^`\n]*+$", re.MULTILINE)
_TEXT_LANGUAGES: Final = frozenset({"", "htm", "html", "markdown", "md", "mdx", "plaintext", "text", "txt", "xhtml"})
_AROUND_CHARS_MAX: Final = 300
"""A remark to the user before or after the fence. More than this is the article itself."""
_HEADING: Final = re.compile(r"^#{1,6} ", re.MULTILINE)
_SENTENCE_END: Final = re.compile(r"[^\W\d_][.!?](?=\s|\Z)|[\u3002\uff01\uff1f]")
_PROSE_SHARE_MIN: Final = 0.8
_OF_A_DOCUMENT: Final = frozenset({"html", "head", "body", "title"})
_FOREIGN: Final = frozenset({"math", "svg"})
"""Their children are no HTML elements."""
_RARE_ELEMENTS: Final = frozenset({"applet", "blink", "dir", "frame", "frameset", "rb", "rtc", "search", "slot"})
_MARKDOWN: Final = re.compile(
    r"(?<![\d*])\*\*[^\s*][^*\n]{0,200}+(?<!\s)\*\*|(?<![\w*])\*[^\W\d_][^*\n]{0,200}+(?<!\s)\*(?![\w*])"
    r"|(?<!\w)__[^\s_]++ [^_\n]{1,200}+__|~~[^\s~][^~\n]{0,200}+~~|`[^`\n]{1,200}+`"
    r"|\[[^\[\]\n]{1,200}+\]\((?:https?://|[/#])[^()\s]{0,500}+\)|^#{1,6} [^\W\d].{0,40}",
    re.MULTILINE,
)


def fenced_article_notes(markdown: str) -> Iterator[ContentNotice]:
    """Yield a note if one code fence holds the article."""
    fences = list(_FENCE.finditer(markdown))
    if len(fences) < 2 or fences[0]["language"].lower() not in _TEXT_LANGUAGES or fences[-1]["language"]:
        return
    first, second, last = fences[0], fences[1], fences[-1]
    if second is not last and not second["language"] and second["marks"].startswith(first["marks"]):
        return  # the first fence ends there, so these are separate samples
    before, after = markdown[: first.start()].strip(), markdown[last.end() :].strip()
    inside = markdown[first.end() : last.start()].strip()
    if not inside or ((before or after) and not _is_article_between(before, inside, after)):
        return
    yield from notice_listing(
        [first[0]],
        "fenced_article",
        "The article is inside the code fence {}, so readers get its source code. Send it without the fence or any "
        'remark around it, and HTML with content_format "html".',
        is_note=True,
    )


def _is_article_between(before: str, inside: str, after: str) -> bool:
    """A short post may well introduce one sample. That has few sentences, or much that is no letter."""
    if max(len(before), len(after)) > _AROUND_CHARS_MAX or _HEADING.search(f"{before}\n{after}"):
        return False
    text = _text_of(inside)
    letters = sum(char.isalpha() for char in text)
    is_prose = letters >= _PROSE_SHARE_MIN * len("".join(text.split()))
    return is_prose and len(inside) > len(before) and _SENTENCE_END.search(text) is not None


def _text_of(source: str) -> str:
    """Leave out tags, styles, scripts and the addresses of links."""
    parts = []
    is_code = False
    for piece in tokenize_html(source):
        if isinstance(piece, HtmlTag):
            is_code = piece.name in ("script", "style") and not piece.ends
        elif isinstance(piece, str) and not is_code:
            parts.append(piece)
    return re.sub(r"\]\([^()\s]*+\)|[#*|>-]", "", " ".join(parts))


def stray_markup_notes(html: str) -> Iterator[ContentNotice]:
    """Yield notes on the parts of a whole document, and on elements that HTML does not have, such as `think`."""
    of_document: list[str] = []
    unknown: list[str] = []
    has_style = False
    foreign = Counter[str]()
    for piece, source in tokenize_with_source(html):
        if not isinstance(piece, HtmlTag):
            if not isinstance(piece, str) and source[:14].lower() == "<!doctype html":
                of_document.append("<!DOCTYPE html>")
        elif piece.name in _FOREIGN:
            foreign[piece.name] += -1 if piece.ends else 1
        elif foreign.total() > 0:
            continue
        elif piece.name in _OF_A_DOCUMENT:
            of_document.append(f"<{piece.name}>")
        elif piece.ends and _is_made_up(piece.name):
            unknown.append(f"<{piece.name}>")
        else:
            has_style = has_style or piece.name == "style"
    effect = " Its <style> applies to the whole page, or is removed by the site." if has_style else ""
    yield from notice_listing(
        of_document,
        "whole_document",
        f"The content is a whole HTML document ({{}}), but the site puts it inside its own page.{effect} "
        "Send only what is inside <body>.",
        is_note=True,
    )
    yield from notice_listing(
        unknown,
        "made_up_element",
        "Readers see the text inside {}, because HTML has no such element. If it is a model's reasoning, remove it.",
        is_note=True,
    )


def _is_made_up(name: str) -> bool:
    """A name with a hyphen belongs to a web component, and one with a colon to a word processor."""
    return name not in ELEMENTS and name not in _RARE_ELEMENTS and not re.search("[-:]", name)


def plain_field_notes(name: str, text: str, *, known: str = "") -> Iterator[ContentNotice]:
    """Yield a note on Markdown in a field of plain text, except for what its `known` earlier value had."""
    yield from notice_listing(
        [place for place in _MARKDOWN.findall(text) if place not in known],
        "markdown_in_plain_text",
        f"`{name}` is plain text, so readers see this Markdown as written: {{}}. Remove the markup.",
        is_note=True,
    )
