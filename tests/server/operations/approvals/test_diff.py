"""Diffs never truncate silently, and texts that look equal are equal."""

import time

import pytest

from server.operations.approvals.diff import CHARS_MAX, CONTINUED, LINE_CHARS_MAX, LINES_MAX, unified_diff

CPU_S_MAX = 5.0
NAMES = ("live", "proposed")
LINK = '<a href="https://evil.example/">here</a>'
PROSE = "<p>" + " ".join(f"Sentence number {count} says what it says." for count in range(60)) + "</p>"


def signed(text: str, sign: str, before: str = "", *, whole: bool = False) -> str:
    """What the lines with that sign say together."""
    lines = unified_diff(before, text, NAMES, whole=whole)[3:]
    return "".join(line[1:].removeprefix(CONTINUED) for line in lines if line.startswith(sign))


@pytest.mark.parametrize(
    "text",
    ["x" * 2_100 + LINK, PROSE, "<" * 500, "a b " * 700, "é. " * 500],
    ids=["no place to fold", "prose", "signs", "words", "short sentences"],
)
def test_long_line_is_wrapped_and_not_truncated(text: str) -> None:
    assert signed(text, "+", whole=True) == text
    assert max(map(len, unified_diff("", text, NAMES, whole=True))) <= LINE_CHARS_MAX + 1 + len(CONTINUED)


@pytest.mark.parametrize("inserted_at", [0, 40, 1_000, 2_099])
def test_change_inside_a_long_line_is_shown_with_limited_context(inserted_at: int) -> None:
    after = PROSE[:inserted_at] + LINK + PROSE[inserted_at:]
    lines = unified_diff(PROSE, after, NAMES)
    assert LINK in "".join(line[1:].removeprefix(CONTINUED) for line in lines[3:] if line[0] in "+ ")
    assert len(lines) < 20, lines


def test_wrapped_line_differs_from_separate_lines() -> None:
    several = "\n".join(line[1:].removeprefix(CONTINUED) for line in unified_diff("", PROSE, NAMES)[3:])
    assert unified_diff(PROSE, several, NAMES) != []


@pytest.mark.behaviour("threat.3")
@pytest.mark.parametrize("end", ["\u2028", "\x85", "\x0c", "\r"])
def test_diff_splits_lines_only_at_newlines(end: str) -> None:
    assert f"+a<U+{ord(end):04X}>b" in unified_diff("a\nb", f"a{end}b", NAMES)


def test_an_empty_line_at_the_end_is_a_difference() -> None:
    assert unified_diff("a", "a\n", NAMES)[-1] == "+"


def test_truncated_diff_counts_omitted_lines_and_full_mode_shows_them() -> None:
    many = "\n".join(f"line {count:03}" for count in range(LINES_MAX + 97))
    listed = unified_diff("", many, NAMES)
    assert (len(listed), listed[-1]) == (LINES_MAX + 1, "… 100 lines more, 900 characters: --full shows them")
    assert signed(many, "+", whole=True) == many.replace("\n", "")


def test_oversized_diff_trims_the_common_prefix_and_suffix() -> None:
    shared = ["the same line"] * (CHARS_MAX // 13)
    before, after = "\n".join([*shared, "old", *shared]), "\n".join([*shared, "new", *shared])
    lines = unified_diff(before, after, NAMES)
    assert [line for line in lines if line[0] in "+-"][2:] == ["-old", "+new"]
    assert len(lines) == 9
    assert unified_diff(before, before, NAMES) == []
    assert signed("y" * (CHARS_MAX + 1) + LINK, "+", whole=True).endswith(LINK)


@pytest.mark.behaviour("content.bounded")
@pytest.mark.parametrize(
    ("lines", "others", "words"), [(60_000, 60_000, 150), (60_000, 199, 3), (30_000, 30_000, 30_000)]
)
def test_pathological_input_is_diffed_in_bounded_time(lines: int, others: int, words: int) -> None:
    """Else whoever writes them keeps their approver from seeing anything."""
    before = "\n".join(f"{count % words}\n" for count in range(lines))
    after = "\n".join(f"{count * 7 % words}\n{count}" for count in range(others))
    began = time.process_time()
    assert len(unified_diff(before, after, NAMES)) == LINES_MAX + 1
    assert time.process_time() - began < CPU_S_MAX


@pytest.mark.parametrize("char", ["\u3164", "\ufe0f", "\u00ad", "\u202e", "\u2800"])
def test_hidden_characters_are_marked_at_any_position(char: str) -> None:
    mark = f"<U+{ord(char):04X}>"
    assert f"+a{mark}b" in unified_diff("", f"a{char}b", NAMES)
    assert f"+{mark}b" in unified_diff("", f"{char}b", NAMES)
