"""The matcher gives difflib's results, on which signed diffs depend, with far less work."""

import difflib
import random

import pytest

from execution.text.diffs.line_diff import CONTEXT_LINES, unified_diff
from remit import FastMatcher
from tests.support.work import lines_run


def random_pair(chosen):
    items = [" ", *map(str, range(chosen.choice((1, 2, 5, 40, 300))))]
    weights = [1 / rank for rank in range(1, len(items) + 1)]
    old = chosen.choices(items, weights, k=chosen.choice((0, 1, 6, 30, 210)))
    if chosen.random() < 0.3:
        return old, chosen.choices(items, weights, k=chosen.randrange(40))
    new = old.copy()
    for _ in range(chosen.randrange(8)):
        start = chosen.randrange(len(new) + 1)
        new[start : start + chosen.randrange(4)] = chosen.choices(items, k=chosen.randrange(4))
    return old, new


@pytest.mark.parametrize("autojunk", [False, True])
@pytest.mark.parametrize("isjunk", [None, str.isspace])
def test_it_matches_what_difflib_matches(isjunk, autojunk):
    chosen = random.Random(1)
    reused = FastMatcher(isjunk, autojunk=autojunk)
    for _ in range(150):
        old, new = random_pair(chosen)
        reused.set_seqs(old, new)
        assert reused.get_opcodes() == difflib.SequenceMatcher(isjunk, old, new, autojunk).get_opcodes(), (old, new)


def test_a_line_diff_is_that_of_difflib():
    chosen = random.Random(2)
    for _ in range(150):
        old, new = ([f"line {item}." for item in side] for side in random_pair(chosen))
        expected = list(difflib.unified_diff(old, new, "a", "b", lineterm="", n=CONTEXT_LINES))
        assert unified_diff("\n".join(old), "\n".join(new), ("a", "b"), whole=True) == expected


@pytest.mark.parametrize(
    "pair",
    [
        lambda count: ([0, 1] * (count // 2), [0, 0, 1] * (count // 3)),
        lambda count: ([0] * count, [0, 1] * (count // 2)),
        lambda count: (list(range(count)), [each if each % 7 else -1 for each in range(count)]),
    ],
    ids=["patterns", "one item", "regular edits"],
)
def test_ten_times_the_items_take_about_ten_times_the_work(pair):
    few, many = (lines_run(FastMatcher(None, *pair(count), autojunk=False).get_opcodes) for count in (60, 600))
    assert many < 15 * few
