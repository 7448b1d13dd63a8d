"""The Markdown dialect: markdown-it-py, its plugins, and rules for what blog posts add to GFM.

Where a standard rule would silently lose text, such as `Vec<String>` or the backslashes of a formula, a rule here keeps
it. Every search for a closing delimiter stops at the next opening one, so unclosed markup costs linear time.

Other rules keep what an author clearly means: emphasis beside CJK text needs no spaces, a list whose numbers only rise
or only fall keeps them, and a link definition is hidden only if it holds a URL or a path that a link uses.
"""

import re
from typing import Final

from markdown_it import MarkdownIt, rules_block, rules_inline
from markdown_it.rules_block import StateBlock
from markdown_it.rules_inline import StateInline
from mdit_py_plugins.admon.index import admonition
from mdit_py_plugins.container import container_plugin
from mdit_py_plugins.footnote import footnote_plugin
from mdit_py_plugins.footnote.index import footnote_ref

from execution.articles.text.as_written.definitions import parse_definition, show_unused_definitions
from execution.articles.text.as_written.delimiters import with_literal_delimiters
from execution.articles.text.as_written.formulas import ENVIRONMENT_START, environment_end, formula_at
from execution.articles.text.notices import ContentRefused
from execution.articles.text.sanitizer import ALLOWED_TAGS
from execution.text.html_tokens import ELEMENTS, VOID

NESTING_MAX: Final = 32
TOKENS_MAX: Final = 400_000
SCANS_PER_LINE_MAX: Final = 64
URL_CHARS_MAX: Final = 4_096

_TAG: Final = re.compile(r"<(?P<end>/?)(?P<name>[a-zA-Z][\w-]*+)(?P<bare>>)?")
_END_TAG_OPTIONAL: Final = frozenset({"br", "hr", "wbr", "li"})
_TEMPLATE: Final = re.compile(r"\{\{[^{}`]*+\}\}|\{%[^{}`]*%\}|\{/\*[^{}]*\*/\}")
_LIQUID_RAW: Final = re.compile(r"\{%-? *(?:end)?raw *-?%\}")
_HIGHLIGHT: Final = re.compile(r"\{(?:%-?|\{[<%]) *+highlight ++\"?([\w+#-]++)[^{}]*+\}\}?")
_HIGHLIGHT_END: Final = re.compile(r"\{(?:%-? *+end|\{[<%] *+/ *+)highlight[^{}]*+\}\}?")
_MATH_ENDS: Final = {"$$": re.compile(r"\$\$"), "\\[": re.compile(r"\\\]")}
_ADMONITION: Final = re.compile(r'(?:!!!|\?\?\?\+?) [a-zA-Z-]+(?: ".*")?')
_FOOTNOTE: Final = re.compile(r"\[\^[^\[\]]++\]")
_LINK_STARTS: Final = {
    ":": re.compile(r"https?\Z", re.IGNORECASE),
    ".": re.compile(r"www\Z"),
    "@": re.compile(r"(?<![\w.+-])[\w.+-]++\Z", re.ASCII),
}
_URL_END: Final = r"\s<>`\"\u2014\u2018-\u201f\u2026\u3000-\u3004\u3008-\u301f\uff01-\uff65"
_LINK_REST: Final = re.compile(
    rf"(?:://|[.@])[^{_URL_END}/?#*\u2e80-\ud7af]{{1,300}}+(?:[/?#](?:(?!\*\*)[^{_URL_END}])*)?"
)


def new_parser() -> MarkdownIt:
    """Return a parser for the dialect. It keeps no state between documents."""
    parser = MarkdownIt("commonmark", {"html": True, "xhtmlOut": False, "tasklists": True, "maxNesting": NESTING_MAX})
    parser.enable(["table", "strikethrough"])
    parser.use(footnote_plugin, inline=False)
    parser.use(container_plugin, "callout", validate=lambda info, _: info.strip()[:1].isalpha())
    blocks, inlines = parser.block.ruler, parser.inline.ruler
    interrupts = ["paragraph", "reference", "blockquote"]
    blocks.before("table", "limits", _check_nesting_limit, {"alt": interrupts})
    blocks.before("fence", "verbatim", _parse_verbatim_block, {"alt": interrupts})
    blocks.before("fence", "admonition", _parse_admonition, {"alt": interrupts})
    blocks.before("fence", "environment", _parse_tex_environment)
    blocks.at("reference", parse_definition)
    parser.core.ruler.after("inline", "definitions", show_unused_definitions)
    blocks.at("html_block", _parse_html_block, {"alt": interrupts})
    inlines.before("escape", "verbatim", _parse_verbatim_inline)
    inlines.before("escape", "bare_link", _parse_bare_link)
    parser.inline.add_terminator_char(".")
    inlines.at("footnote_ref", _parse_footnote_reference)
    inlines.at("html_inline", _parse_html_inline)
    inlines.at("emphasis", with_literal_delimiters(rules_inline.emphasis.tokenize))
    inlines.at("strikethrough", with_literal_delimiters(rules_inline.strikethrough.tokenize))
    return parser


def _source_line(state: StateBlock, number: int) -> str:
    return state.src[state.bMarks[number] + state.tShift[number] : state.eMarks[number]].rstrip()


def _check_nesting_limit(state: StateBlock, start: int, end: int, silent: bool) -> bool:
    """Refuse before the parser reaches its nesting limit, where it would drop text, or rescans lines too often."""
    scans = state.env["scans"] = state.env.get("scans", 0) + 1
    rescanning = scans > min(TOKENS_MAX, SCANS_PER_LINE_MAX * len(state.bMarks))
    if rescanning or state.level >= NESTING_MAX - 2 or len(state.tokens) > TOKENS_MAX:
        raise ContentRefused("too_complex")
    return False


def _parse_admonition(state: StateBlock, start: int, end: int, silent: bool) -> bool:
    """Accept MkDocs admonitions, but not prose that starts with three exclamation marks."""
    return bool(_ADMONITION.fullmatch(_source_line(state, start))) and admonition(state, start, end, silent)


def _parse_verbatim_block(state: StateBlock, start: int, end: int, silent: bool) -> bool:
    """Parse display math, and the `highlight` tags in which Jekyll and Hugo posts wrap code."""
    first = _source_line(state, start)
    code = _HIGHLIGHT.fullmatch(first)
    closing = _HIGHLIGHT_END if code else _MATH_ENDS.get(first)
    if closing is None or state.is_code_block(start):
        return False
    for last in range(start + 1, end):
        line = _source_line(state, last)
        if closing.fullmatch(line):
            break
        if _HIGHLIGHT.fullmatch(line) or (not code and (not line or first in line)):
            return False
    else:
        return False
    if not silent:
        token = state.push("fence" if code else "math_block", "", 0)
        body = state.getLines(start + 1, last, state.sCount[start], True)
        token.content = re.sub(_LIQUID_RAW.pattern + r"\n?", "", body) if code else f"{first}\n{body}{line}"
        token.info = code[1] if code else ""
        state.line = last + 1
    return True


def _parse_tex_environment(state: StateBlock, start: int, end: int, silent: bool) -> bool:
    """Parse an environment that starts a block, because its lines could look like list items or a heading."""
    environment = ENVIRONMENT_START.match(_source_line(state, start))
    if environment is None or state.is_code_block(start):
        return False
    closing = environment_end(environment)
    may_have_blank_lines = environment.end() == len(environment.string)  # otherwise a sentence may only mention it
    for last in range(start, end):
        _check_nesting_limit(state, last, end, silent)
        line = _source_line(state, last)
        if closing in line or line.startswith("```") or not (line or may_have_blank_lines):
            break
    if not line.endswith(closing):
        return False
    if not silent:
        state.push("math_block", "", 0).content = state.getLines(start, last + 1, state.sCount[start], False)
        state.line = last + 1
    return True


def _parse_verbatim_inline(state: StateInline, silent: bool) -> bool:
    """Keep formulas and template tags as written, so that they can be typeset or reported."""
    char = state.src[state.pos]
    if char not in "$\\{":
        return False
    if char != "{":
        formula = formula_at(state.src, state.pos, state.posMax)
        if formula and not silent:
            state.push("math_inline", "", 0).content = formula
        state.pos += len(formula)
        return bool(formula)
    found = _TEMPLATE.match(state.src, state.pos, state.posMax)
    if found is None:
        return False
    if not silent and found[0].startswith("{/*"):
        state.push("html_inline", "", 0).content = f"<!-- {found[0][3:-3].replace('>', '')} -->"
    elif not silent and _LIQUID_RAW.fullmatch(found[0]):
        state.env.setdefault("raw_tags", []).append(found[0])
    elif not silent:
        state.push("text", "", 0).content = found[0]
    state.pos = found.end()
    return True


def _parse_footnote_reference(state: StateInline, silent: bool) -> bool:
    """The plugin alone would scan to the end of the paragraph for each unclosed reference."""
    return bool(_FOOTNOTE.match(state.src, state.pos)) and footnote_ref(state, silent)


def _is_html_element_name(name: str) -> bool:
    """`<Object>` and `<filename>` are a type and a placeholder, not HTML."""
    return name.lower() in ELEMENTS and (name.islower() or name.isupper())


def _parse_html_block(state: StateBlock, start: int, end: int, silent: bool) -> bool:
    tag = _TAG.match(_source_line(state, start))
    return (tag is None or _is_html_element_name(tag["name"])) and rules_block.html_block(state, start, end, silent)


def _parse_html_inline(state: StateInline, silent: bool) -> bool:
    """Leave a tag as text if the sentence only mentions it, as in "add a <script> tag"."""
    if tag := _TAG.match(state.src, state.pos):
        name = tag["name"].lower()
        if not _is_html_element_name(tag["name"]):
            return False
        complete = tag["end"] or name in _END_TAG_OPTIONAL or (not tag["bare"] and name in VOID | ALLOWED_TAGS)
        if not complete and state.html_terminator_last(f"</{tag['name']}") < state.pos:
            return False
    return rules_inline.html_inline(state, silent)


def _parse_bare_link(state: StateInline, silent: bool) -> bool:
    """Link URLs, `www.` hosts and email addresses.

    The built-in rule also links file names such as `setup.py`, and runs on into CJK text, which has no spaces.
    """
    char = state.src[state.pos]
    if silent or char not in _LINK_STARTS or state.linkLevel > 0:
        return False
    head = _LINK_STARTS[char].search(state.pending[-64:])
    if head is None:
        return False
    start = state.pos - len(head[0])
    if re.match(r"[a-zA-Z0-9]" if char == ":" else r"[a-zA-Z0-9_./:@+-]", state.src[start - 1 : start]):
        return False
    rest = _LINK_REST.match(state.src, state.pos, min(state.posMax, state.pos + URL_CHARS_MAX))
    if rest is None or len(rest[0]) == URL_CHARS_MAX or (char == "@" and re.search(r":.|@.*@|\.\d", rest[0])):
        return False
    scheme = {":": "", ".": "http://", "@": "mailto:"}[char]
    trailing = ".,:;!?*~" + ("_" if any(one.marker == ord("_") and one.open for one in state.delimiters[-4:]) else "")
    assert state.md.linkify is not None
    link = state.md.linkify.match_at_start(scheme + head[0] + rest[0].rstrip(trailing))
    text = link.raw.removeprefix(scheme) if link else ""
    if len(text) <= len(head[0]) or (scheme and "." not in text[len(head[0]) + 1 :]):
        return False
    state.pending = state.pending[: -len(head[0])]
    state.pos = start + len(text)
    text = text.replace("&amp;", "&").replace("\\_", "_")
    opening = state.push("link_open", "a", 1)
    opening.attrs = {"href": state.md.normalizeLink(scheme + text)}
    state.push("text", "", 0).content = text
    opening.markup = state.push("link_close", "a", -1).markup = "linkify"
    return True
