"""Word diffs mark exactly what changed and leave nothing out."""

import random

import pytest

from server.console.layout.word_diff import diff_spans, word_diff


@pytest.mark.parametrize(
    ("before", "after", "changed"),
    [
        ("<p>Use frehs water.</p>", "<p>Use fresh water.</p>", ["frehs", "fresh"]),
        ("今日は紅茶を飲みます。", "今日は緑茶を飲みます。", ["紅", "緑"]),
        ("यह किताब है", "यह किताबें है", ["किताब", "किताबें"]),
        (
            '<a href="https://a.example">x</a>',
            '<a href="https://b.example">x</a>',
            ["https://a.example", "https://b.example"],
        ),
        ('<img src="/a.png" alt="x">', '<img src="/b.png" alt="x">', ["a", "b"]),
        ('<p id="a">x</p>', '<p id="b">x</p>', ["a", "b"]),
        ("<p>One. Two.</p>", "<p>One.</p><p>Two.</p>", [" ", "¶"]),
        ("<p>Same</p>", "<p>Same</p>", []),
    ],
)
def test_word_diff_marks_only_the_changed_words(before, after, changed):
    padding = "<p>Unchanged.</p>" * 5
    passages = word_diff(padding + before + padding, padding + after + padding, html=True)
    shown = [span for passage in passages if not passage.folded for line in passage.lines for span in line]
    assert [span.text for span in shown if span.kind != "same"] == changed


@pytest.mark.parametrize(("length", "rounds"), [(12, 500), (100_000, 1)])
def test_both_texts_can_be_read_from_the_diff(length, rounds):
    chance = random.Random(1)
    for _ in range(rounds):
        before, after = ("".join(chance.choices("ab 茶.\n", k=length)) for _ in range(2))
        found = list(diff_spans(before, after))
        assert "".join(span.text for span in found if span.kind != "ins") == before
        assert "".join(span.text for span in found if span.kind != "del") == after
