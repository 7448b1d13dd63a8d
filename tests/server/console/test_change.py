"""The layout of one call."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from execution.text.diffs.line_diff import unified_diff
from server.console.layout.change import change_of, diff_lines
from server.operations.approvals.lookalikes import lookalike_letters

LINES = st.lists(st.text("ab -+@.", max_size=6), min_size=1, max_size=6)


def signed(before, after):
    return ["\n".join(unified_diff(before, after, ("current", "proposed"), whole=True))]


@given(LINES, LINES)
def test_a_replacement_shows_both_texts_in_full(old, new):
    texts = ["\n".join(lines) for lines in (old, new)]
    (diff,) = change_of({"edits": [{"newText": texts[1], "oldText": texts[0]}]}).parts
    sides = [[line.text for line in diff.lines if line.kind in (kind, "same")] for kind in ("del", "add")]
    assert ["\n".join(side) for side in sides] == texts


def test_only_the_changed_words_are_marked():
    old, new = diff_lines(["-Lunch on Tuesday at noon", "+Lunch on Thursday at noon"])
    assert [span.text for span in (*old.spans, *new.spans) if span.kind != "same"] == ["Tuesday", "Thursday"]


def test_changed_lines_that_look_like_a_header_are_shown_as_changes():
    (diff,) = change_of({}, signed("-- drop\nkeep", "++ add\nkeep")).parts
    assert [(line.kind, line.text) for line in diff.lines] == [("del", "-- drop"), ("add", "++ add"), ("same", "keep")]


def test_a_text_is_folded_only_if_the_signed_diff_was_certainly_made_from_it():
    diffs = signed("one\ntwo", "one\n2")
    assert [part.path for part in change_of({"content": "one\n2", "note": "a\nb"}, diffs).folded] == ["content"]
    assert change_of({"content": "one\n2", "note": "one\n2\nand more"}, diffs).folded == []
    assert change_of({"content": "one\n2"}, [f"{diffs[0]}\n… 9 more characters are not shown"]).folded == []


@pytest.mark.parametrize(
    ("text", "count"),
    [("t\u043edo.md", 1), ("/a/\u0441\u043e\u0440\u0443.md", 4), ("/notes/заметки.md", 0), ("5 μm, café", 0)],
)
def test_look_alike_letters_are_reported_but_other_languages_are_not(text, count):
    assert len(lookalike_letters(text)) == count


@pytest.mark.parametrize(("rows", "lines", "is_first"), [(1, 2, False), (30, 2, True), (30, 40, False)])
def test_a_short_statement_comes_before_many_rows(rows, lines, is_first):
    diff = "--- current\n+++ proposed" + "".join(f"\n@@ change row t {key} @@\n-n: 1\n+n: 2" for key in range(rows))
    first, _ = change_of({"script": "a line\n" * lines}, [diff]).parts
    assert ("a line" in first.lines) is is_first
