"""A title appears once on the page, or the agent is warned."""

import pytest

from execution.articles.publishing.content.content import parse_content, plain_text, render

TITLE = "Rye & Käse: What's New"


@pytest.mark.parametrize(
    "start",
    [
        f"# {TITLE}",
        f"## **{TITLE.upper()}**",
        f"{TITLE}\n===",
        f"\ufeff---\r\ntitle: a\r\n---\r\n\r\n# {TITLE}",
        "# Rye &amp; `Käse`: What\u2019s New",
        f"![Loaf](https://example.org/a.png)\n\n# {TITLE}",
    ],
)
def test_markdown_omits_a_first_heading_that_repeats_the_title(start):
    rendered = render(f"{start}\n\nText".encode(), "markdown", title=TITLE)
    assert plain_text(rendered.html) == "Text"
    assert ("<img" in rendered.html) == ("![" in start)
    assert {notice.code for notice in rendered.warnings} <= {"front_matter"}


def test_links_to_the_omitted_heading_go_to_the_top():
    rendered = render("# Käse\n\n## B\n\n[a](#käse) [b](#b)".encode(), "markdown", title="Käse")
    assert (parse_content(rendered.html).links, rendered.warnings) == (("#top", "#b"), ())


@pytest.mark.parametrize(
    ("source", "content_format", "codes"),
    [
        ("# Rye bread\n\nText", "markdown", []),
        ("Text\n\n# Rye\n\nMore", "markdown", ["text_before_title"]),
        ("# Rye", "markdown", ["title_repeated"]),
        ("# [Rye](https://example.org/)\n\nText", "markdown", ["title_repeated"]),
        ("<h1>Rye</h1><p>Text</p>", "html", ["title_repeated"]),
        ("<!-- wp:heading -->\n<h2>Rye</h2>\n<!-- /wp:heading -->", "blocks", ["title_repeated"]),
    ],
)
def test_headings_that_differ_from_the_title_are_kept(source, content_format, codes):
    rendered = render(source.encode(), content_format, title="Rye")
    assert rendered.html == render(source.encode(), content_format).html
    assert [notice.code for notice in rendered.warnings] == codes


@pytest.mark.parametrize(
    ("title", "warned"),
    [("# Rye", True), ("**Rye**", True), ("Use `ls`", True), ("Q &amp; A", True), ("#1: C# & **kwargs", False)],
)
def test_markup_in_the_title_is_reported(title, warned):
    assert [notice.code for notice in render(b"Text", "markdown", title=title).warnings] == ["title_markup"] * warned
