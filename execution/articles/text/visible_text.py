"""Find the text that readers get from a post's stored HTML, with the way back to each character's source.

A post holds text in its body, in attributes such as `alt`, and in the JSON settings of its blocks. Each is folded to
one spelling, so that quotes, dashes, character references and white space match however they were typed.
"""

import json
import re
import unicodedata
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, Literal

from execution.text.html_tokens import BLOCK_LEVEL, VOID, HtmlTag, decode_entities, tokenize_with_source

Span = tuple[int, int]
BREAK: Final = "\0"
"""Separates passages in folded text. No proposed text contains it."""
NESTING_MAX: Final = 50
"""The settings of deeper blocks are not read, because each level goes through the text inside it again."""
SPACE: Final = r"(?>\s|&nbsp;|&#160;|&#x[aA]0;)++"
DELIMITER: Final = re.compile(
    r"<!--\s++(?P<ends>/)?wp:(?P<name>[a-z][a-z0-9_/-]*+)\s++(?:(?P<settings>\{.*\})\s++)?(?P<void>/)?-->", re.DOTALL
)
_VARIABLE: Final = re.compile(
    rf"(?! [^\s&]){SPACE}|&#?\w{{1,30}};|-{{2,3}}|[^\W\d][\u0300-\u036f]++|[\xad\u2010-\u2015\u2018-\u201e\u2026\u2212]"
)
_ONE_SPELLING: Final = str.maketrans(
    dict.fromkeys("\u2018\u2019\u201a", "'")
    | dict.fromkeys("\u201c\u201d\u201e", '"')
    | dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2015\u2212", "-")
    | {"\u2026": "...", "\xad": ""}
)
_NOT_SHOWN: Final = frozenset({"script", "style", "iframe"})
_ENDS_PASSAGE: Final = BLOCK_LEVEL | (VOID - {"wbr"}) | _NOT_SHOWN | {"button", "option", "cite"}
_MACHINE_TEXT: Final = re.compile(
    r"\[/?[a-zA-Z][\w-]*+(?: ?/?\]| [^\[\]=\0]*+=[^\[\]\0]*+\])"
    r"|\b(?:https?://|www\.)[^\s\0\[\]<>\"]*[^\s\0\[\]<>\".,;:!?)']"
    r"|(?<![\w.+-])[\w.+-]++@[\w-]++(?>\.[\w-]++)++"
)
_ATTRIBUTE: Final = re.compile(r"""([^\s=/"']++)\s*+=\s*+(?:"([^"]*+)"|'([^']*+)')|[^\s=/"']++""")
_TEXT_ATTRIBUTES: Final = frozenset({"alt", "title", "aria-label", "placeholder"})
_JSON_TOKEN: Final = re.compile(r'"((?>[^"\\]|\\.)*+)"(\s*+:)?|[{}\[\]]')
_JSON_ESCAPE: Final = re.compile(r"\\u[dD][89abAB]\w\w\\u\w{4}|\\u\w{4}|\\.")
_LAST_WORD: Final = re.compile(r"(?:[A-Z]?[a-z]++|[A-Z]++)(?=[\d_]*+\Z)")
_DESIGN_GROUPS: Final = frozenset({"style", "layout", "metadata", "lock", "query", "className"})
_DESIGN_WORDS_LISTED: Final = (
    "align alignment anchor class color css family gradient height href icon id link mode orientation position ratio "
    "ref rel service size slug src style target theme type unit url variant width"
)
_DESIGN_WORDS: Final = frozenset(_DESIGN_WORDS_LISTED.split())
_TEXT_WORDS_LISTED: Final = (
    "address alt answer caption children citation content description email heading headline label message phone "
    "placeholder question quote subtitle summary text title"
)
_TEXT_WORDS: Final = frozenset(_TEXT_WORDS_LISTED.split())


@dataclass(slots=True)
class TextRun:
    """Folded text. Character `i` comes from `html[starts[i]:ends[i]]`.

    scope: for a setting, the span of its whole block. quote: for an attribute, the character that encloses it.
    is_html: a setting's value is itself HTML. tags: the inline tags between characters, by their spans.
    machine: the spans of `text` that are shortcodes, URLs or addresses.
    """

    kind: Literal["body", "attribute", "setting"]
    text: str = ""
    starts: list[int] = field(default_factory=list)
    ends: list[int] = field(default_factory=list)
    tags: list[tuple[Span, HtmlTag]] = field(default_factory=list)
    machine: list[Span] = field(default_factory=list)
    scope: Span = (0, 0)
    quote: str = ""
    is_html: bool = False

    def source(self, start: int, end: int) -> Span:
        """Return the span of the HTML that these characters come from."""
        return self.starts[start], self.ends[end - 1]

    def between(self, span: Span) -> str:
        """Return the text that comes from this span of the HTML."""
        return self.text[bisect_left(self.starts, span[0]) : bisect_left(self.starts, span[1])]

    def cuts_machine_text(self, start: int, end: int) -> bool:
        """Whether these characters include a part, but not the whole, of a shortcode, URL or address."""
        for edge in (start, end):
            at = bisect_right(self.machine, (edge, -1)) - 1
            if at >= 0 and self.machine[at][0] < edge < self.machine[at][1]:
                return True
        return False

    def encode(self, html: str) -> str:
        """Spell HTML as it must be stored in this run."""
        if self.kind == "attribute":
            return html.replace("<", "&lt;").replace(self.quote, "&quot;" if self.quote == '"' else "&#039;")
        if self.kind == "setting":
            return encode_setting(html if self.is_html else decode_entities(html))
        return html


def encode_setting(text: str) -> str:
    """Spell the inside of a JSON string as the block editor does, so that it cannot end the block's comment."""
    return re.sub(
        r'\\\\|\\"|--|[<>&]',
        lambda found: "".join(f"\\u{ord(char):04x}" for char in (found[0][1:] if found[0][0] == "\\" else found[0])),
        json.dumps(text, ensure_ascii=False)[1:-1],
    )


def fold(text: str) -> TextRun:
    """Fold text that has no tags."""
    run, parts = TextRun("body"), list[str]()
    _append_folded(run, parts, text, 0)
    run.text = "".join(parts)
    return run


def text_runs(html: str) -> list[TextRun]:
    """Return the body, followed by the attributes and block settings that hold text."""
    body, others, open_blocks = body_text(html), list[TextRun](), list[tuple[int, str]]()
    at = 0
    for piece, source in tokenize_with_source(html):
        if isinstance(piece, HtmlTag) and piece.more:
            others += _attribute_runs(piece.more, at + 1 + len(piece.name))
        elif not isinstance(piece, str) and (found := DELIMITER.fullmatch(source)):
            if not found["ends"]:
                open_blocks.append((at, source))
            if (found["ends"] or found["void"]) and open_blocks:
                start, opening = open_blocks.pop()
                if len(open_blocks) < NESTING_MAX:
                    others += _setting_runs(opening, (start, at + len(source)), body)
        at += len(source)
    return [body, *others]


def body_text(html: str) -> TextRun:
    """Return the text between the tags. It continues across inline tags, and leaves out the numbers of footnotes."""
    run, parts, at, hidden_until = TextRun("body"), list[str](), 0, ""
    for piece, source in tokenize_with_source(html):
        if isinstance(piece, str):
            if not hidden_until:
                _append_folded(run, parts, source, at)
        elif hidden_until:
            hidden_until = "" if isinstance(piece, HtmlTag) and piece.name == hidden_until else hidden_until
        elif isinstance(piece, HtmlTag) and piece.name not in _ENDS_PASSAGE and "data-fn=" not in piece.more:
            run.tags.append(((at, at + len(source)), piece))
        else:
            if isinstance(piece, HtmlTag) and not piece.ends and (piece.name in _NOT_SHOWN or piece.name == "sup"):
                hidden_until = piece.name
            parts.append(BREAK)
            run.starts.append(at)
            run.ends.append(at + len(source))
        at += len(source)
    run.text = "".join(parts)
    run.machine = [found.span() for found in _MACHINE_TEXT.finditer(run.text)]
    return run


def _append_folded(run: TextRun, parts: list[str], text: str, offset: int) -> None:
    position = 0
    for found in (*_VARIABLE.finditer(text), None):
        start, end = found.span() if found else (len(text), len(text))
        plain = text[position:start]
        if plain[:1] == " " and parts and parts[-1].endswith(" "):
            run.ends[-1], plain, position = offset + position + 1, plain[1:], position + 1
        if plain:
            parts.append(plain)
            run.starts += range(offset + position, offset + start)
            run.ends += range(offset + position + 1, offset + start + 1)
        folded, position = _one_spelling(found[0]) if found else "", end
        if folded == " " and parts and parts[-1].endswith(" "):
            run.ends[-1] = offset + end
        elif folded:
            parts.append(folded)
            run.starts += [offset + start] * len(folded)
            run.ends += [offset + end] * len(folded)


def _one_spelling(source: str) -> str:
    text = unicodedata.normalize("NFC", decode_entities(source)).translate(_ONE_SPELLING)
    return " " if text.isspace() else "-" if text.startswith("--") else text


def _attribute_runs(attributes: str, offset: int) -> Iterator[TextRun]:
    for found in _ATTRIBUTE.finditer(attributes):
        group = 2 if found[2] is not None else 3
        if found[group] and found[1].lower() in _TEXT_ATTRIBUTES:
            run, parts = TextRun("attribute", quote=found[0][-1]), list[str]()
            _append_folded(run, parts, found[group], offset + found.start(group))
            run.text = "".join(parts)
            run.machine = [each.span() for each in _MACHINE_TEXT.finditer(run.text)]
            yield run


def _setting_runs(opening: str, block: Span, body: TextRun) -> Iterator[TextRun]:
    """A block's type decides which settings it shows. Without that knowledge, the key and the value must tell."""
    keys, passages = [""], None
    for found in _JSON_TOKEN.finditer(opening):
        if found[0] in "{[":
            keys.append(keys[-1])
        elif found[0] in "}]":
            keys = keys[:-1] or [""]
        elif found[2]:
            keys[-1] = found[1]
        elif found[1] and _DESIGN_GROUPS.isdisjoint(keys) and _last_word(keys[-1]) not in _DESIGN_WORDS:
            run = _setting_run(found[1], block[0] + found.start(1))
            if passages is None:
                passages = {each.strip() for each in body.between(block).split(BREAK)}
            if _last_word(keys[-1]) in _TEXT_WORDS or " " in run.text.strip() or run.text.strip(BREAK) in passages:
                run.scope, run.is_html = block, run.is_html or keys[-1] in ("label", "content")
                yield run


def _last_word(key: str) -> str:
    found = _LAST_WORD.search(key[-40:])
    return found[0].lower() if found else ""


def _setting_run(literal: str, offset: int) -> TextRun:
    parts, offsets, position = [], list[int](), 0
    for found in _JSON_ESCAPE.finditer(literal):
        try:
            char = json.loads(f'"{found[0]}"')[:1]
        except ValueError:
            continue
        parts += [literal[position : found.start()], char]
        offsets += range(offset + position, offset + found.start() + 1)
        position = found.end()
    value = "".join(parts) + literal[position:]
    offsets += range(offset + position, offset + len(literal) + 1)
    run = body_text(value)
    run.kind, run.is_html = "setting", bool(re.search(r"<[a-z]|&#?\w+;", value))
    run.starts, run.ends = [offsets[each] for each in run.starts], [offsets[each] for each in run.ends]
    run.tags = [((offsets[start], offsets[end]), tag) for (start, end), tag in run.tags]
    return run
