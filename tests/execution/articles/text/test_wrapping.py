"""Line ends are kept in a document that is not wrapped, and joined in one that is."""

import textwrap

import pytest

from execution.articles.publishing.content.content import render

LONG = "The allotments behind the station open in March, and every member may borrow the tools from the shed."
TERMS = (
    "Garden Club Licence",
    "Permission is hereby granted to every Member of the Garden Club, and to any person whom a Member has invited, to "
    "copy and distribute these Notes without restriction, provided that the above notice appears in all copies.",
    "THE NOTES ARE PROVIDED AS THEY ARE, WITHOUT WARRANTY OF ANY KIND, EXPRESS OR IMPLIED, INCLUDING WARRANTIES OF "
    "FITNESS FOR A PARTICULAR SOIL, CLIMATE, SEASON, OR PURPOSE. IN NO EVENT SHALL THE CLUB BE LIABLE FOR ANY CLAIM, "
    "DAMAGES, OR OTHER LIABILITY, WHETHER IN CONTRACT, TORT, OR OTHERWISE, ARISING FROM THE USE OF THE NOTES.",
)


def html(source, **options):
    return render(source.encode(), "markdown", **options).html


@pytest.mark.parametrize(
    "lines",
    [
        f"Overview:\n{LONG}",
        f"What is an allotment?\n{LONG}",
        "1921 - The council buys the field behind the station from the railway company\n1950 - The first shed is built",
        "The Garden Club\nc/o van der Berg, 12 High Street, behind the old railway station, second floor\nLeeds.",
        "The frost is on the window,\nthe kettle's on the stove,\nand nobody is hurrying\nto walk the apple grove.",
        "we walked along the river when the light had left the water and the reeds\n"
        "and nobody was waiting at the ferry or the lock or by the weir\n"
        "so we counted all the herons\nuntil morning",
        f"ANNA (quietly)\n{LONG}",
        f'"{LONG}"\n"{LONG}"',
        f"a. {LONG}\nb. {LONG}",
        "It rained.\nWe stayed in.",
        "1. Which of the many kinds of beans should I sow in a cold and wet spring\n   https://example.org/beans",
    ],
)
@pytest.mark.parametrize("around", ["{}", f"{LONG} {LONG}\n\n{{}}\n\n{LONG} {LONG}"])
def test_a_document_that_is_not_wrapped_keeps_its_line_ends(lines, around):
    assert html(around.format(lines)).count("<br>") == lines.count("\n")


@pytest.mark.parametrize("width", [40, 50, 60, 66, 72, 80, 100, 120])
def test_a_wrapped_licence_is_joined_at_any_usual_width(width):
    wrapped = "\n\n".join(textwrap.fill(paragraph, width) for paragraph in TERMS)
    assert TERMS[1] in html(wrapped)
    assert html(wrapped) == html(wrapped, assume_wrapped=True)


def test_the_same_paragraph_is_joined_only_in_a_wrapped_document():
    paragraph = "It rained.\nWe stayed in."
    wrapped = textwrap.fill(f"{LONG} {LONG} {LONG}", 72)
    assert "It rained. We stayed in." in html(f"{wrapped}\n\n{paragraph}")
    assert "It rained.<br>We stayed in." in html(f"{LONG}\n\n{paragraph}")
    assert "It rained. We stayed in." in html(f"{LONG}\n\n{paragraph}", assume_wrapped=True)


@pytest.mark.parametrize(
    "lines",
    [
        "Water the beans\nevery day.",
        f"{LONG}\n{LONG}\n{LONG}",
        textwrap.fill(LONG, 50),
        f"{LONG[:-1]},\nif it is open.",
    ],
)
def test_prose_is_joined_among_lines_that_are_kept(lines):
    verse = "\n".join(["Rain on the roof,"] * 12)
    assert html(f"{verse}\n\n{lines}").count("<br>") == 11


def test_a_sentence_goes_on_beside_breaks_that_its_author_has_forced():
    assert "so wait... until it is warm.<br>Then sow." in html("Cold, so wait...\nuntil it is warm.\\\nThen sow.")
