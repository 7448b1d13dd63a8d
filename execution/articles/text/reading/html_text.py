"""Shows HTML and block markup as readable, Markdown-like lines, for approval screens.

Nothing is hidden from the approver. Only markup that is known to affect nothing but layout is converted. Everything
else (styles, scripts, unknown attributes, dynamic blocks) stays as source, so `<` in ordinary text stays `&lt;`.
"""

import re
from functools import lru_cache
from html import unescape
from typing import Final

from execution.text.diffs.line_diff import collapse_whitespace

_LAYOUT: Final = {
    **{f"h{level}": (f"\n\n{'#' * level} ", "\n\n") for level in range(1, 7)},
    **dict.fromkeys(("p", "figure", "figcaption", "table"), ("\n\n", "\n\n")),
    **dict.fromkeys(("thead", "tbody"), ("", "")),
    **dict.fromkeys(("td", "th"), (" ", " |")),
    **dict.fromkeys(("s", "del"), ("~~", "~~")),
    "tr": ("\n|", ""),
    "blockquote": ("\n\n(quote)\n\n", "\n\n(end of quote)\n\n"),
    "strong": ("**", "**"),
    "em": ("*", "*"),
    "code": ("`", "`"),
    "sup": ("^(", ")"),
    "br": ("\n", "\n"),
    "hr": ("\n\n---\n\n", ""),
}
"""The text that replaces each start tag and end tag."""
_STYLES: Final = frozenset({"del", "em", "s", "strong"})
_SEPARATORS: Final = frozenset("\u3001\u3002\uff0c\uff1b,;/)")
_INDENT_LEVELS_MAX: Final = 8
_CLASS: Final = r"(?:wp-block-|has-text-align-|has-alpha-|language-|footnote)[\w+#.-]*+"
_ATTRIBUTES: Final = rf'(?> (?:id="[\w-]*+"|data-align="\w++"|class="(?>{_CLASS} ?)++"))*+'
_STATIC_BLOCK: Final = "paragraph|heading|list|list-item|quote|code|table|image|separator|more|html"
_SETTING: Final = rf'"(?:level|ordered|start|hasFixedLayout)":\w++|"className":"{_CLASS}"'
_TOKEN: Final = re.compile(
    "|".join(
        (
            rf"(?P<delimiter><!-- /?wp:(?:{_STATIC_BLOCK}) (?:\{{(?>(?:{_SETTING}),?)++\}} )?-->)",
            r'<!-- wp:embed \{"url":"(?P<embed>[^"<>]++)"\} -->\n<figure class="wp-block-embed">'
            r'<div class="wp-block-embed__wrapper">\n(?P=embed)\n</div></figure>\n<!-- /wp:embed -->',
            rf"<pre{_ATTRIBUTES}><code{_ATTRIBUTES}>(?P<listing>[^<]*+)</code></pre>",
            r"(?P<verbatim>(?i:<(?P<raw>pre|script|style|template|textarea)\b.*?(?:</(?P=raw)\s*>|\Z))"
            r"|<!--.*?(?:-->|\Z))",
            r'<sup class="footnote-ref"><a href="#fn\d++" id="[\w:-]++">&#091;(?P<footnote>[\d:]++)\]</a></sup>',
            r"<code>(?P<code>[^<]*+)</code>",
            rf'<a href="(?P<href>[^"<>]*+)"{_ATTRIBUTES}>(?P<label>[^<>]*+)</a>',
            r'<img src="(?P<src>[^"<>]*+)" alt="(?P<alt>[^"<>]*+)"(?: ?/)?>',
            rf"<(?P<end>/?)(?P<tag>ul|ol|li|{'|'.join(_LAYOUT)})"
            r'(?: (?:start="(?P<start>[0-9]{1,9})"|(?<=<li )value="(?P<value>[0-9]{1,9})"))?'
            rf"{_ATTRIBUTES}(?: ?/)?>",
        )
    ),
    re.DOTALL,
)
_ENTITY: Final = re.compile(r"&(?:#0?(?:3[49]|4[5-7]|58|9[136])|quot|amp(?!;#?\w+;));")


def readable_lines(html: str) -> list[str]:
    """Return the lines to show."""
    return _readable_text(html).split("\n")


@lru_cache(maxsize=4)
def _readable_text(html: str) -> str:
    """An edit's risks, its size and its diff each read both versions."""
    if '"anchor"' in html:
        from execution.articles.text.reading.saved_blocks import without_repeated_anchors

        html = without_repeated_anchors(html)
    page, position = _TextBuilder(), 0
    for token in _TOKEN.finditer(html):
        page.add_text(html[position : token.start()])
        page.add_tag_token(token)
        position = token.end()
    page.add_text(html[position:])
    return collapse_whitespace("".join(page.parts))


def _decode_entities(text: str) -> str:
    return _ENTITY.sub(lambda entity: unescape(entity[0]), text)


class _TextBuilder:
    """Collects the output. Line breaks are held back, so that those of adjacent blocks merge."""

    def __init__(self) -> None:
        self.parts: list[str] = []
        self._breaks = 0
        self._lists: list[int | None] = []  # the next number of each open list; None for bullets
        self._after_bullet = False
        self._styles: list[bool] = []  # whether each open style is shown as its tag

    def add_text(self, source: str) -> None:
        if source.strip() or "\n" not in source:
            self._append_text(_decode_entities(collapse_whitespace(source)))
        else:
            self._append_text("\n")

    def add_tag_token(self, token: re.Match[str]) -> None:
        if token["tag"] in ("ul", "ol", "li"):
            self._handle_list_tag(token)
        elif token["tag"] in _STYLES:
            self._handle_style_tag(token)
        elif token["tag"]:
            self._append_text(_LAYOUT[token["tag"]][bool(token["end"])])
        elif token["listing"] is not None:
            self._append_text(f"\n\n```\n{unescape(token['listing'])}\n```\n\n")
        elif token["code"] is not None:
            self._append_text(f"`{unescape(token['code'])}`")
        elif token["href"] is not None:
            self._append_text(_decode_entities(f"[{token['label']}]({token['href']})"))
        elif token["src"] is not None:
            self._append_text(_decode_entities(f"![{token['alt']}]({token['src']})"))
        elif token["footnote"]:
            self._append_text(f"[^{token['footnote']}]")
        elif token["embed"]:
            self._append_text(f"\n\n(embedded: {token['embed']})\n\n")
        elif token["verbatim"]:
            self._append_text(token[0])

    def _handle_style_tag(self, token: re.Match[str]) -> None:
        """Inside a word, Markdown's marks would look like characters that readers get, as in `30*40*50`."""
        name = token["tag"]
        if token["end"]:
            is_tag = bool(self._styles) and self._styles.pop()
        else:
            before = "" if self._breaks or not self.parts else self.parts[-1][-1]
            after = token.string[token.end() : token.end() + 1]
            # Bold text inside a CJK sentence is common, and has no spaces around it.
            is_usual = name == "strong" and not before.isascii() and after not in _SEPARATORS
            is_tag = not is_usual and (before.isalnum() or after in _SEPARATORS or before == ")")
            self._styles.append(is_tag)
        self._append_text(f"<{token['end']}{name}>" if is_tag else _LAYOUT[name][0])

    def _handle_list_tag(self, token: re.Match[str]) -> None:
        if token["tag"] == "li":
            if token["value"] and self._lists and self._lists[-1] is not None:
                self._lists[-1] = int(token["value"])
            self._after_bullet = False
            self._append_text("\n" if token["end"] else f"\n{self._next_list_bullet()}")
            self._after_bullet = not token["end"]
        elif token["end"]:
            del self._lists[-1:]
            self._append_text("\n\n")
        else:
            self._append_text("\n\n")
            self._lists.append(int(token["start"] or 1) if token["tag"] == "ol" else None)

    def _next_list_bullet(self) -> str:
        indent = "  " * min(len(self._lists) - 1, _INDENT_LEVELS_MAX)
        if not self._lists or (number := self._lists[-1]) is None:
            return f"{indent}- "
        self._lists[-1] = number + 1
        return f"{indent}{number}. "

    def _append_text(self, text: str) -> None:
        breaks_max = 1 if self._lists else 2
        self._breaks = max(self._breaks, min(len(text) - len(text.lstrip("\n")), breaks_max))
        if body := text.strip("\n"):
            self.parts.append("\n" * self._breaks + body if self.parts and not self._after_bullet else body)
            self._breaks, self._after_bullet = min(len(text) - len(text.rstrip("\n")), breaks_max), False
