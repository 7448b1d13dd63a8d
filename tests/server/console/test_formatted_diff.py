"""A change of an article is shown in formatted text, which hides no changed address or markup."""

import pytest

from execution.articles.publishing.content.content import render
from server.console.layout.content_diff import content_diffs
from server.console.layout.formatted_diff import formatted_diff, formatted_excerpts

PROSE = "Plums ripen in late summer, and the old kinds make the best jam. " * 6


def shown(before, after, *, is_corrected, format_diff=formatted_excerpts):
    """Return each line as its style and its text, with `{-deleted}` and `{+inserted}` words."""
    old, new = (render(source.encode(), "markdown").html for source in (before, after))
    marks = {"same": "{}", "del": "{{-{}}}", "ins": "{{+{}}}"}
    lines = []
    for passage in format_diff(content_diffs(old, new, is_corrected=is_corrected)["content"], (old, new)):
        for line in passage.lines:
            cells = ("".join(marks[span.kind].format(span.text) for span in cell).strip() for cell in line.cells)
            lines.append((line.style, "\t".join(cells)))
    return lines


@pytest.mark.parametrize("is_corrected", [True, False])
@pytest.mark.parametrize(
    ("source", "style", "expected"),
    [
        ("**Boil** [the *plums*](https://example.org/a_(b)) in WORD.", "", "Boil the plums in {-May}{+June}."),
        ("Read [about WORD](https://example.org/a).", "", "Read about {-May}{+June}."),
        ("## Jam in WORD {#jam}", "heading", "Jam in {-May}{+June}"),
        ("- Use `a*b*c | d` in WORD", "", "• Use a*b*c | d in {-May}{+June}"),
        ("| Fruit | Month |\n|-|-|\n| Plum | WORD |", "row", "Plum\t{-May}{+June}"),
        ("```\n# **WORD** [a](b)\n```", "code", "# **{-May}{+June}** [a](b)"),
    ],
)
def test_unchanged_marks_become_formatting(source, style, expected, is_corrected):
    if "*plums*" in source and not is_corrected:  # a link with markup inside is shown as source
        source = source.replace("*plums*", "plums")
    before, after = (source.replace("WORD", month) for month in ("May", "June"))
    assert shown(before, after, is_corrected=is_corrected) == [(style, expected)]


@pytest.mark.parametrize("is_corrected", [True, False])
@pytest.mark.parametrize(
    ("before", "after", "visible"),
    [
        ("[Jam](https://example.org/a)", "[Jam](https://example.net/a)", "{+https://example.net/a}"),
        ("Buy jam now", "Buy [jam](https://example.net/a) now", "https://example.net/a"),
        ("Buy [jam](https://example.net/a) now", "Buy jam now", "https://example.net/a"),
        ("It costs 5 now", "It costs ~~5~~ now", "~~"),
        ("It is hot now", "It is **hot** now", "It is {-hot}{+hot} now"),
        ("## Jam", "### Jam", "#"),
        ("![Jam](https://example.org/a.png)", "![Jam](https://example.org/b.png)", "b"),
    ],
)
def test_a_changed_address_or_markup_stays_visible(before, after, visible, is_corrected):
    text = " ".join(line for _, line in shown(before, after, is_corrected=is_corrected))
    assert visible in text
    assert "{+" in text or "{-" in text


def changed_spans(before, after):
    passages = formatted_diff(content_diffs(before, after)["content"], (before, after))
    spans = (span for passage in passages for line in passage.lines for cell in line.cells for span in cell)
    return [(span.kind, span.styles, span.text.strip()) for span in spans if span.kind != "same" and span.text.strip()]


@pytest.mark.parametrize(("tag", "style"), [("strong", "bold"), ("em", "italic"), ("code", "code")])
def test_styled_text_that_is_added_or_removed_has_its_style_and_no_marks(tag, style):
    plain, styled = "<p>Serve it now</p>", f"<p>Serve it <{tag}>very hot</{tag}> now</p>"
    assert changed_spans(plain, styled) == [("ins", style, "very hot")]
    assert changed_spans(styled, plain) == [("del", style, "very hot")]
    assert changed_spans("<p>Serve it very hot now</p>", styled) == [
        ("del", "", "very hot"),
        ("ins", style, "very hot"),
    ]


def test_added_asterisks_that_readers_get_are_not_shown_as_bold():
    assert changed_spans("<p>Serve it now</p>", "<p>Serve it **hot** now</p>") == [("ins", "", "**hot**")]


def test_an_excerpt_has_every_change_and_little_else():
    source = f"{PROSE}\n\n{PROSE}In WORD. {PROSE}Or WORD.\n\n{PROSE}"
    before, after = (source.replace("WORD", month) for month in ("May", "June"))
    ((_, excerpt),) = shown(before, after, is_corrected=True)
    assert excerpt.count("{-May}{+June}") == 2
    assert excerpt.startswith("… ")
    assert len(excerpt) < 240
    assert len(shown(before, after, is_corrected=True, format_diff=formatted_diff)) == 3
