"""Lines, citation marks and indented HTML as models write them, and tables of contents as plugins add them."""

import textwrap
from pathlib import Path

import pytest

from execution.articles.publishing.content.content import plain_text, render
from execution.articles.text.comparison import compare_rendering

LONG = "The market opens early and stays open until the last of the plum jam has been sold."


def html(source):
    return render(source.encode(), "markdown").html


@pytest.mark.parametrize(
    "source",
    [
        "**Date:** 3 May\n**Place:** Town hall\n**Price:** free",
        f"**When**: {LONG}\n**Where**: {LONG}",
        f"Q: When?\nA: {LONG}",
        "Best regards,\nThe team",
        "Best regards,\r\nThe team",
        "Mit freundlichen Grüßen\nIhr Team",
        f"{LONG}\nThanks,\nThe team",
        f"Dear members,\n{LONG}",
        "Garden Club Ltd.\n12 High St.\nLeeds LS1 4AB\n+44 113 496 0000\ninfo@example.org",
        "200 g flour\n2 eggs\na pinch of salt",
        "The frost is on the window,\nThe kettle's on the stove,\nAnd nobody is hurrying\nTo walk the apple grove.",
        f"✅ {LONG}\n✅ {LONG}",
        f"Bring these:\n• {LONG}\n• gloves",
        f"9:00 {LONG}\n10:30 Lunch.",
        f"**Can I bring a dog?**\n{LONG}",
        f"> {LONG}\n> — A visitor",
        f"1. **Go early**\n   {LONG}",
        "![Beds](https://example.org/beds.png)\n*Our beds in May*",
        "[Spring](https://example.org/a)\n[Autumn](https://example.org/b)",
        "日期\uff1a5月3日\n地点\uff1a市政厅",
        "**Date:** 3 May<br>\n**Place:** Town hall",
    ],
)
def test_lines_that_are_not_wrapped_prose_keep_their_breaks(source):
    assert html(source).count("<br>") == source.count("\n")


@pytest.mark.parametrize(
    "source",
    [
        "Das ist ein schöner\nGarten.",
        "Read the\n[Guide](https://example.org/guide)\nfirst.",
        "[![A](https://example.org/a.png)](https://example.org)\n[![B](https://example.org/b.png)](https://example.org)",
    ],
)
def test_wrapped_prose_has_no_line_breaks(source):
    assert "<br>" not in html(source)


@pytest.mark.parametrize(
    "source",
    [
        f"It rained.\nWe stayed in.\n{LONG}",
        "It rained.\nWe stayed in.",
        "When it rains,\nwe stay in,\nand we read.",
        f"**Note:** {LONG}\nBring a bag.",
    ],
)
def test_short_lines_are_joined_in_a_wrapped_document(source):
    wrapped = textwrap.fill(f"{LONG} {LONG} {LONG}", 72)
    assert "<br>" not in html(f"{wrapped}\n\n{source}")


@pytest.mark.parametrize("width", [40, 60, 72, 80, 120])
def test_license_text_wrapped_at_any_width_has_no_line_breaks(width):
    paragraphs = [" ".join(part.split()) for part in (Path(__file__).parents[4] / "LICENSE").read_text().split("\n\n")]
    prose = [textwrap.fill(text, width) for text in paragraphs if len(text) > 120]
    assert len(prose) > 15
    assert [text for text in prose if "<br>" in html(text)] == []


@pytest.mark.parametrize(
    "mark",
    [
        "\ue200cite\ue202turn0search1\ue201",
        "\ue200filecite\ue202turn0file0\ue202L1-L4\ue201",
        "citeturn0search1turn0news2",
        "【4:0†source】【4:1†notes.pdf】",
        ":contentReference[oaicite:0]{index=0}",
        "[cite: 1, 2]",
    ],
)
def test_citation_marks_are_removed_from_markdown_and_named_in_every_format(mark):
    source = f"It is green {mark}."
    assert plain_text(html(source)) == "It is green."
    assert plain_text(html(f"`{mark}`")) == mark
    for content_format in ("markdown", "html", "text"):
        assert "citation_mark" in [notice.code for notice in render(source.encode(), content_format).warnings]


def test_indented_html_continues_after_a_blank_line():
    rendered = html("<div>\n    <p>One</p>\n\n    <p>Two</p>\n</div>\n\n    <p>A sample</p>")
    assert (plain_text(rendered), rendered.count("<code>")) == ("One Two <p>A sample</p>", 1)


def test_code_inside_an_html_element_stays_code():
    assert html("<details>\n\n    make all\n\n```\n<p>x</p>\n```\n\n</details>").count("<code>") == 2


@pytest.mark.parametrize("intro", ["", "<p>Autumn is busy.</p>"])
def test_a_table_of_contents_is_not_reported_but_other_additions_are(intro):
    names = ("Mulch", "Bulbs", "Tools", "Summary")
    body = "".join(f"<h2>{name}</h2><p>More on that.</p>" for name in names)
    entries = "".join(f'<li><a href="/post/#{name}"><span>{at}</span> {name}</a></li>' for at, name in enumerate(names))
    table = f'<div><div><p>Table of Contents</p><a href="#">Toggle</a></div><nav><ul>{entries}</ul></nav></div>'
    assert compare_rendering(intro + body, intro + table + body) == ()
    (added,) = compare_rendering(intro + body, f"{intro}{table}{body}<p>Buy now</p>")
    assert (added.kind, "Buy now" in added.message) == ("text_added", True)
    assert [one.kind for one in compare_rendering(intro + body + "<p>Lost</p>", intro + table + body)] == [
        "text_missing"
    ]
