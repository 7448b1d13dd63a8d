"""Text diffs for approvers and operators. Invisible characters are spelled out, and every omission is marked.

Long lines are wrapped, never cut. They wrap after a sentence or before a tag, so the text after an insertion splits the
same way and is not reported as changed. Only a newline ends a line.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, takewhile
from typing import Final

from execution.text.invisible_chars import escape_invisible

LINES_MAX: Final = 400
"""The lines of a diff shown without `--full`."""
CHARS_MAX: Final = 400_000
"""The largest text compared line by line, which takes quadratic time."""
LINE_CHARS_MAX: Final = 160
CONTINUED: Final = "↪ "
"""The prefix of a wrapped line's continuation."""
PAIRS_MAX: Final = 25_000_000
EQUAL_PAIRS_MAX: Final = 100_000
"""Limits on line pairs. Comparison time grows with all pairs, and faster with equal pairs of uncommon lines."""
_MARK: Final = "\n"
"""Marks continuations during comparison. No line contains it, so a wrapped line never equals several lines."""
CONTEXT_LINES: Final = 2
_PIECE: Final = re.compile(
    rf".{{1,{LINE_CHARS_MAX}}}?(?:(?=<[A-Za-z])|(?<=[.!?])(?=\s))|.{{1,{LINE_CHARS_MAX}}}", re.DOTALL
)
_NOT_SHOWN: Final = "more characters of this diff are not shown"
_RUN_LINES_MIN: Final = 8
BLANK_RUN_MIN: Final = 80
BLANK_LINES_MIN: Final = 20
"""A run of this many whitespace characters, or of this many line breaks, could push text out of view."""
_BLANK: Final = re.compile(r"\s|&(?:nbsp|e[mn]sp|#160|#xa0);|<br ?/?>", re.IGNORECASE)
_BLANK_RUN: Final = re.compile(rf"(?>{_BLANK.pattern}){{{BLANK_LINES_MIN},}}+", re.IGNORECASE)


def collapse_whitespace(text: str) -> str:
    """Replace each very long run of whitespace with a marker that gives its length."""

    def whitespace_placeholder(run: re.Match[str]) -> str:
        length, lines = len(_BLANK.findall(run[0])), run[0].count("\n") + run[0].count("<")
        return f" [{length} whitespace characters] " if length >= BLANK_RUN_MIN or lines >= BLANK_LINES_MIN else run[0]

    return _BLANK_RUN.sub(whitespace_placeholder, text)


def mark_tabs_and_crlf(text: str) -> str:
    """Give these characters short symbols. They are common in files, where code points would hide the text."""
    return text.replace("\t", "⇥   ").replace("\r\n", "␍\n")


def unified_diff(before: str, after: str, names: tuple[str, str], *, whole: bool = False) -> list[str]:
    """Return a unified diff, shortened unless `whole`."""
    old, new = list(_split_long_lines(collapse_whitespace(before))), list(_split_long_lines(collapse_whitespace(after)))
    if max(len(before), len(after)) > CHARS_MAX or is_too_costly(old, new):
        changes = _coarse_diff(old, new, names)
    else:
        changes = list(_exact_diff(old, new, names))
    return truncate_diff([_format_change(change) for change in changes], whole=whole)


def is_too_costly(old: list[str], new: list[str]) -> bool:
    there, aside = Counter(new), len(new) // 100 + 1 if len(new) >= 200 else len(new)
    equal = sum(there[line] for line in old if there[line] <= aside)
    return len(old) * len(new) > PAIRS_MAX or equal > EQUAL_PAIRS_MAX


def truncate_diff(listed: list[str], *, whole: bool) -> list[str]:
    """Keep the first `LINES_MAX` lines and say how much was left out, unless `whole`."""
    if whole or len(listed) <= LINES_MAX:
        return listed
    rest = listed[LINES_MAX:]
    return [*listed[:LINES_MAX], f"… {len(rest)} lines more, {sum(map(len, rest))} characters: --full shows them"]


def fit_diff(diff: str, chars_max: int) -> str:
    """Leave out the middle of the longest removals and additions. Only if that is not enough is the end cut off."""
    if len(diff) <= chars_max:
        return diff
    runs = [list(run) for _, run in groupby(diff.split("\n"), key=lambda line: line[:1])]
    lines_max = max(map(len, runs))
    while len(diff) > chars_max and lines_max > _RUN_LINES_MIN:
        lines_max = max(lines_max * 3 // 4, _RUN_LINES_MIN)
        diff = "\n".join(line for run in runs for line in _without_middle(run, lines_max))
    if len(diff) <= chars_max:
        return diff
    lines = [line for run in runs for line in run]
    kept = "\n".join(lines)[:chars_max].split("\n")[:-1]
    return "\n".join([*kept, _omission(lines[len(kept) :])])


def fit_unchanged(diff: str, chars_max: int) -> str:
    """Leave out the middle of a diff that has only unchanged lines."""
    if len(diff) <= chars_max:
        return diff
    half = chars_max // 2
    start = diff[:half].rpartition("\n")[0]
    end = diff[-half:].partition("\n")[2]
    omitted = diff[len(start) : len(diff) - len(end)]
    count = omitted.count("\n") - 1
    return f"{start}\n… {count:,} further lines: {len(omitted)} {_NOT_SHOWN}\n{end}"


def cut_diff(diff: str, chars_max: int) -> str:
    """Keep only the start, as the diffs that releases up to 0.8.0 signed do."""
    if len(diff) <= chars_max:
        return diff
    kept = diff[:chars_max].rpartition("\n")[0]
    return f"{kept}\n… {len(diff) - len(kept)} {_NOT_SHOWN}"


def _without_middle(run: Sequence[str], lines_max: int) -> Iterator[str]:
    if len(run) <= lines_max + 1:
        yield from run
        return
    half = lines_max // 2
    yield from run[:half]
    yield _omission(run[half:-half])
    yield from run[-half:]


def _omission(lines: Sequence[str]) -> str:
    chars = sum(len(line) + 1 for line in lines)
    removed = sum(line.startswith("-") for line in lines)
    added = sum(line.startswith("+") for line in lines)
    return f"… {removed:,} removed and {added:,} added lines: {chars} {_NOT_SHOWN}"


def _split_long_lines(text: str) -> Iterator[str]:
    for line in text.split("\n") if text else ():
        if len(line) <= LINE_CHARS_MAX:
            yield line
            continue
        for found in _PIECE.finditer(line):
            yield found.group() if found.start() == 0 else _MARK + found.group()


def _format_change(change: str) -> str:
    sign, text = change[:1], change[1:]
    continued = CONTINUED if text.startswith(_MARK) else ""
    return sign + continued + escape_invisible(text.removeprefix(_MARK))


def _exact_diff(old: list[str], new: list[str], names: tuple[str, str]) -> Iterator[str]:
    """Yield the lines of `difflib.unified_diff`, which cannot be given another matcher."""
    from execution.text.diffs.matcher import FastMatcher  # most commands compare nothing

    for number, group in enumerate(FastMatcher(None, old, new).get_grouped_opcodes(CONTEXT_LINES)):
        if not number:
            yield from (f"--- {names[0]}", f"+++ {names[1]}")
        yield f"@@ -{_line_range(group[0][1], group[-1][2])} +{_line_range(group[0][3], group[-1][4])} @@"
        for kind, start, end, new_start, new_end in group:
            if kind == "equal":
                yield from (f" {line}" for line in old[start:end])
            else:
                yield from (f"-{line}" for line in old[start:end])
                yield from (f"+{line}" for line in new[new_start:new_end])


def _line_range(start: int, end: int) -> str:
    """An empty range is named by the line before it."""
    if end - start == 1:
        return str(end)
    return f"{start + 1 if end > start else start},{end - start}"


def _coarse_diff(old: list[str], new: list[str], names: tuple[str, str]) -> list[str]:
    """Compare long texts cheaply: report everything between their common prefix and common suffix."""
    if old == new:
        return []
    begin = common_prefix_length(old, new)
    end = common_prefix_length(old[begin:][::-1], new[begin:][::-1])
    context = max(0, begin - CONTEXT_LINES)
    gone, come = old[begin : len(old) - end], new[begin : len(new) - end]
    return [
        f"--- {names[0]}",
        f"+++ {names[1]}",
        f"@@ -{context + 1} +{context + 1} @@ too long to be compared line by line",
        *(f" {piece}" for piece in new[context:begin]),
        *(f"-{piece}" for piece in gone),
        *(f"+{piece}" for piece in come),
        *(f" {piece}" for piece in new[len(new) - end :][:CONTEXT_LINES]),
    ]


def common_prefix_length(old: list[str], new: list[str]) -> int:
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(old, new, strict=False)))
