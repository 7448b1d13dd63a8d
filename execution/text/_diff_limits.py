"""Fits a diff into a limit, so that one long change cannot push the others out of it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

NOT_SHOWN: Final = "more characters of this diff are not shown"
_RUN_LINES_MIN: Final = 8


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


def cut_diff(diff: str, chars_max: int) -> str:
    """Keep only the start, as the diffs that releases up to 0.8.0 signed do."""
    if len(diff) <= chars_max:
        return diff
    kept = diff[:chars_max].rpartition("\n")[0]
    return f"{kept}\n… {len(diff) - len(kept)} {NOT_SHOWN}"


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
    return f"… {removed:,} removed and {added:,} added lines: {chars} {NOT_SHOWN}"
