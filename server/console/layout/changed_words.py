"""Reduces two values or texts to the few words in which they differ, for one line of a list."""

import re
from collections.abc import Iterator, Sequence
from itertools import groupby, takewhile
from typing import Final, NamedTuple

from execution.articles.text.reading.html_text import readable_lines
from server.console.layout.change import DiffLine
from server.console.layout.word_diff import diff_spans
from server.operations.approvals.diff import CONTINUED

VALUE_CHARS_MAX: Final = 48
"""About how much of one text a line has room for."""
SENT_CHARS_MAX: Final = 400
"""How much of one text the browser gets. `row_fit.js` cuts it to the width of the screen."""
_CONTEXT_CHARS: Final = 14
_COMPARED_CHARS_MAX: Final = 600
_PASSAGES_MAX: Final = 5
_BLOCK_END: Final = re.compile(r"\n|(?<=</p>)|(?<=</li>)")
_STORED_PICTURE: Final = re.compile(r"artifact://[\w/]+")
_UNUSUAL_SPACES: Final = re.compile(r"^ +| +$| {2,}")
_FIELD_NAME: Final = re.compile(r'([^\s:"]{1,60}): ')


class _Passage(NamedTuple):
    """Adjacent changed lines. If they continue a long field, `name` is that of the field."""

    removed: Sequence[str]
    added: Sequence[str]
    name: str = ""


class RowValue(NamedTuple):
    """A part of a row's second line. `plain` is unchanged text before the change, or a value that has no old one.

    `owner` names its object among several. A note is an unchanged value, which fills spare room.
    """

    name: str = ""
    old: str = ""
    new: str = ""
    plain: str = ""
    is_loss: bool = False
    owner: str = ""
    is_note: bool = False

    @property
    def width(self) -> int:
        """About how many characters it takes, with its gaps."""
        lengths = [len(text) for text in (self.owner, self.name, self.plain, self.old, self.new) if text]
        return sum((length if self.is_note else min(length, VALUE_CHARS_MAX)) + 2 for length in lengths) + 1


def cut_text(text: str, chars_max: int) -> str:
    """Return the text, or its start with an ellipsis."""
    return text if len(text) <= chars_max else f"{text[: chars_max - 1]}…"


def cut_middle(text: str, chars_max: int = SENT_CHARS_MAX) -> str:
    """Keep both ends, because paths and URLs differ at either."""
    half = chars_max // 2
    return text if len(text) <= chars_max else f"{text[: half - 1]}…{text[-half:]}"


def _common_length(old: str, new: str) -> int:
    return sum(takewhile(bool, map(str.__eq__, old, new)))


def around_difference(old: str, new: str, chars_max: int = SENT_CHARS_MAX) -> tuple[str, str]:
    """Cut long values so that they start just before their first difference."""
    start = _common_length(old, new) - _CONTEXT_CHARS
    if start > 1 and max(len(old), len(new)) > chars_max:
        old, new = f"…{old[start:]}", f"…{new[start:]}"
    return cut_text(old, chars_max), cut_text(new, chars_max)


def changed_value(name: str, old: str, new: str) -> list[RowValue]:
    """Return a field's change. That of a long text is its changed words."""
    if min(len(old), len(new)) <= VALUE_CHARS_MAX or " " not in old:
        return [RowValue(name, *around_difference(old, new))]
    words = list(_changed_words(old, new)) or [RowValue("", *around_difference(old, new))]
    return [words[0]._replace(name=name), *words[1:]]


def words_of_diff(lines: Sequence[DiffLine]) -> list[RowValue]:
    """Return the changed words of a diff, removals first."""
    passages = []
    name = ""
    for is_changed, group in groupby(lines, key=lambda line: line.kind in ("add", "del")):
        run = list(group)
        if is_changed:
            removed, added = ([each.text for each in run if each.kind == kind] for kind in ("del", "add"))
            passages.append(_Passage(removed, added, name if run[0].text.startswith(CONTINUED) else ""))
        for line in (each for each in run if not each.text.startswith(CONTINUED)):
            name = found[1] if (found := _FIELD_NAME.match(line.text)) else ""
    return _words_of_passages(passages)


def words_of_html(before: str, after: str) -> list[RowValue]:
    """Like `words_of_diff`. It reads only the blocks that differ, so a long article costs little."""
    old, new = (_BLOCK_END.split(html) for html in (before, after))
    removed, added = _missing(old, new), _missing(new, old)
    pairs = [_Passage([one], [other]) for one, other in zip(removed, added, strict=False)]
    passages = pairs if len(removed) == len(added) else [_Passage(removed, added)]
    return _words_of_passages(passages, is_html=True)


def _missing(blocks: Sequence[str], others: Sequence[str]) -> list[str]:
    present = set(others)
    return [block for block in blocks if block not in present and block.strip()]


def _words_of_passages(passages: Sequence[_Passage], *, is_html: bool = False) -> list[RowValue]:
    """Each passage beyond the first few is an empty value, which a line only counts."""
    ordered = sorted(passages, key=lambda passage: len(passage.added) >= len(passage.removed))
    found = []
    for removed, added, name in ordered[:_PASSAGES_MAX]:
        old, new = (_as_text(lines[:_PASSAGES_MAX], is_html=is_html) for lines in (removed, added))
        if old != new:
            values = _changed_words(old, new)
        else:
            values = _changed_source(removed[:_PASSAGES_MAX], added[:_PASSAGES_MAX])
        found += [value._replace(name=name) for value in values]
        found += [RowValue()] * (max(len(removed), len(added)) - _PASSAGES_MAX)
    found.sort(key=lambda value: (not (value.old or value.new), bool(value.new)))
    return found + [RowValue()] * (len(ordered) - _PASSAGES_MAX)


def _changed_source(removed: Sequence[str], added: Sequence[str]) -> Iterator[RowValue]:
    """These lines read the same. If only their spaces differ, they are shown whole, because a space names no place."""
    if [line.split() for line in removed] != [line.split() for line in added]:
        yield from _changed_words("↵".join(removed), "↵".join(added))
        return
    for old, new in zip(removed, added, strict=True):
        if old != new:
            yield RowValue("", *around_difference(_with_visible_spaces(old), _with_visible_spaces(new)))


def _with_visible_spaces(line: str) -> str:
    return _UNUSUAL_SPACES.sub(lambda found: "␣" * len(found[0]), line)


def _as_text(lines: Sequence[str], *, is_html: bool) -> str:
    source = "\n".join(lines).replace(f"\n{CONTINUED}", "").removeprefix(CONTINUED)
    texts = readable_lines(_STORED_PICTURE.sub("new picture", source)) if is_html else [source]
    return " ".join(" ".join(texts).split())


def _changed_words(old: str, new: str) -> Iterator[RowValue]:
    start = max(old.rfind(" ", 0, max(_common_length(old, new) - _CONTEXT_CHARS, 0)), 0)
    old, new = old[start:], new[start:]
    end = _common_length(old[::-1], new[::-1]) - _CONTEXT_CHARS
    if end > 0:
        old, new = old[:-end], new[:-end]
    if max(len(old), len(new)) > _COMPARED_CHARS_MAX:
        yield RowValue("", *around_difference(old, new))
        return
    before = ""
    for is_same, group in groupby(diff_spans(old, new), key=lambda span: span.kind == "same"):
        texts = {span.kind: span.text for span in group}
        if is_same:
            before = " ".join(texts["same"].split()[-2:])[-2 * _CONTEXT_CHARS :]
        else:
            removed, added = (texts.get(kind, "") for kind in ("del", "ins"))
            old, new = (text.strip() or text.replace(" ", "␣") for text in (removed, added))
            yield RowValue("", *around_difference(old, new), plain=before)
