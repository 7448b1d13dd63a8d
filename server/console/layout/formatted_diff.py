"""Formats a word diff of an article's readable text, which has the marks of Markdown.

A mark becomes formatting only where that hides no change. A changed address stays as written, and so does a changed
mark that may be a character of the text itself.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import groupby, pairwise
from typing import Final, NamedTuple

from server.console.layout.word_diff import DiffPassage, DiffSpan

CONTEXT_CHARS: Final = 60
"""How much an excerpt keeps on each side of a change."""
FORMATTED_CHARS_MAX: Final = 20_000
_FENCE: Final = "```"
_MARKS: Final = ("**", "*", "~~", "`", "# ")
_HEADING: Final = re.compile(r"#{1,6} ")
_BULLET: Final = re.compile(r" *(-) ")
_CODE: Final = re.compile(r"`[^`]{1,500}+`")
_LINK: Final = re.compile(r"(!?\[)((?>[^\[\]]|\[[^\[\]]{0,200}+\]){0,500}+)(\]\()((?>[^()\s]|\([^()\s]{0,200}+\))*+)\)")
_EMPHASIS: Final = {
    "bold": re.compile(r"(\*\*)(?=\S).{1,500}?(?<=\S)(\*\*)"),
    "struck": re.compile(r"(~~)(?=\S).{1,500}?(?<=\S)(~~)"),
    "italic": re.compile(r"(?<![\w*])(\*)(?=[^\s*])[^*]{1,500}+(?<=\S)(\*)(?![\w*])"),
}


class StyledText(NamedTuple):
    """Text that is unchanged, deleted or inserted. `styles` are the names of CSS classes."""

    kind: str
    styles: str
    text: str


class FormattedLine(NamedTuple):
    """`style` is heading, row, code or empty. A row has a list of spans for each cell, any other line only one."""

    style: str
    cells: list[list[StyledText]]


class FormattedPassage(NamedTuple):
    """Like `DiffPassage`."""

    folded: bool
    lines: list[FormattedLine]


@dataclass(slots=True)
class _Character:
    kind: str
    text: str
    styles: list[str] = field(default_factory=list)


def formatted_diff(passages: Sequence[DiffPassage], sources: Sequence[str] = ()) -> list[FormattedPassage]:
    """Return the whole text with its changes. `sources` is the HTML of both sides, without which changed marks stay."""
    markup = {mark for mark in _MARKS if sources and not any(mark in html for html in sources)}
    formatted = []
    is_code = False
    for passage in passages:
        lines = []
        for line in passage.lines:
            if "".join(span.text for span in line).rstrip("¶") == _FENCE:
                is_code = not is_code
                if not _has_change(line):
                    continue
            lines.append(_as_written(line, "code") if is_code else _format_line(line, markup))
        if lines:
            formatted.append(FormattedPassage(passage.folded, lines))
    return formatted


def formatted_excerpts(passages: Sequence[DiffPassage], sources: Sequence[str] = ()) -> list[FormattedPassage]:
    """Return only the changes, each with the words around it."""
    lines = (line for passage in formatted_diff(passages, sources) for line in passage.lines)
    changed = [line for line in lines if any(map(_has_change, line.cells))]
    return [FormattedPassage(False, [line._replace(cells=list(map(_shortened, line.cells))) for line in changed])]


def _has_change(spans: Sequence[DiffSpan | StyledText]) -> bool:
    return any(span.kind != "same" for span in spans)


def _as_written(line: Sequence[DiffSpan], style: str) -> FormattedLine:
    return FormattedLine(style, [[StyledText(span.kind, "", span.text) for span in line]])


def _format_line(line: Sequence[DiffSpan], markup: Collection[str]) -> FormattedLine:
    """`markup` has the marks that can only stand for HTML."""
    text = "".join(span.text for span in line)
    if len(text) > FORMATTED_CHARS_MAX:
        return _as_written(line, "")
    characters = [_Character(span.kind, char) for span in line for char in span.text]
    text = _format_code(text, characters, markup)
    text = _format_links(text, characters)
    for style, pattern in _EMPHASIS.items():
        for found in pattern.finditer(text):
            marks = characters[slice(*found.span(1))] + characters[slice(*found.span(2))]
            _format(characters[slice(*found.span())], marks, style, is_markup=found[1] in markup)
    if heading := _HEADING.match(text):
        marks = characters[: heading.end()]
        if _hide_if_unchanged(marks) or ("# " in markup and _hide_if_alike(marks, characters)):
            return FormattedLine("heading", [_spans(characters)])
    if bullet := _BULLET.match(text):
        characters[bullet.start(1)].text = "•"
    bars = [at for at, char in enumerate(text) if char == "|"]
    if text.startswith("| ") and text.endswith(" |") and _hide_if_unchanged([characters[at] for at in bars]):
        cells = [_spans(characters[start:end]) for start, end in pairwise(bars)]
        return FormattedLine("row", cells)
    return FormattedLine("", [_spans(characters)])


def _format_code(text: str, characters: list[_Character], markup: Collection[str]) -> str:
    """Return the text with the code masked, because the marks in it mean nothing."""
    for found in _CODE.finditer(text):
        code = characters[slice(*found.span())]
        _format(code, [code[0], code[-1]], "code", is_markup="`" in markup)
    return _CODE.sub(lambda found: "x" * len(found[0]), text)


def _format_links(text: str, characters: list[_Character]) -> str:
    """Return the text with the addresses masked."""
    for found in _LINK.finditer(text):
        opening, label, middle, address = (characters[slice(*found.span(group))] for group in range(1, 5))
        closing = characters[found.end() - 1]
        if len({each.kind for each in (*opening, *middle, closing)}) > 1:
            continue
        for each in (*opening, *middle):
            each.text = ""
        for each in label:
            each.styles.append("link")
        if found[1] == "![":
            opening[0].text = "Picture: "
        if not _hide_if_unchanged([*address, closing]):
            middle[-1].text = " ("
            for each in (*middle, *address, closing):
                each.styles.append("address")
    return _LINK.sub(lambda found: f"{found[1]}{found[2]}{found[3]}{'x' * len(found[4])})", text)


def _format(characters: list[_Character], marks: list[_Character], style: str, *, is_markup: bool) -> None:
    if _hide_if_unchanged(marks) or (is_markup and _hide_if_alike(marks, characters)):
        for each in characters:
            each.styles.append(style)
    elif is_markup and style != "struck":  # which would look like a deletion
        _restyle(characters, marks, style)


def _hide_if_alike(marks: list[_Character], characters: list[_Character]) -> bool:
    """Hide the marks of a text that is added or removed as a whole."""
    if len({each.kind for each in characters}) > 1:
        return False
    for each in marks:
        each.text = ""
    return True


def _restyle(characters: list[_Character], marks: list[_Character], style: str) -> None:
    """Show a text that only gains or loses its marks as replaced, with the style on one side."""
    kind = marks[0].kind
    inner = characters[len(marks) // 2 : -(len(marks) // 2)]
    if any(each.kind != kind for each in marks) or any(each.kind != "same" or each.styles for each in inner):
        return
    for each in marks:
        each.text = ""
    plain = marks[0] if kind == "ins" else marks[-1]
    plain.kind = "del" if kind == "ins" else "ins"
    plain.text = "".join(each.text for each in inner)
    for each in inner:
        each.kind = kind
        each.styles.append(style)


def _hide_if_unchanged(characters: list[_Character]) -> bool:
    if any(each.kind != "same" for each in characters):
        return False
    for each in characters:
        each.text = ""
    return True


def _spans(characters: list[_Character]) -> list[StyledText]:
    runs = groupby((each for each in characters if each.text), key=lambda each: (each.kind, " ".join(each.styles)))
    return [StyledText(kind, styles, "".join(each.text for each in run)) for (kind, styles), run in runs]


def _shortened(spans: list[StyledText]) -> list[StyledText]:
    """Leave out the unchanged text that is far from any change."""
    runs = [(is_same, list(run)) for is_same, run in groupby(spans, key=lambda span: span.kind == "same")]
    kept: list[StyledText] = []
    for at, (is_same, run) in enumerate(runs):
        text = "".join(span.text for span in run)
        head = CONTEXT_CHARS if at > 0 or len(runs) == 1 else 0
        tail = CONTEXT_CHARS if at < len(runs) - 1 else 0
        if not is_same or len(text) <= head + tail + CONTEXT_CHARS // 2:
            kept += run
            continue
        # Cut at a space, if the script has any.
        head_end = max(text.rfind(" ", 0, head), 0) or head
        tail_start = text.find(" ", len(text) - tail) + 1 or len(text) - tail
        gap = StyledText("same", "", f"{' ' if head else ''}…{' ' if tail else ''}")
        kept += [*_part(run, 0, head_end), gap, *_part(run, tail_start, len(text))]
    return kept


def _part(spans: list[StyledText], start: int, end: int) -> Iterator[StyledText]:
    offset = 0
    for span in spans:
        if text := span.text[max(start - offset, 0) : max(end - offset, 0)]:
            yield span._replace(text=text)
        offset += len(span.text)
