"""Markdown to HTML, titles to slugs, and characters that hide."""

import time
import unicodedata
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from execution.articles.publishing.content.content import (
    COST_MAX,
    ContentRefused,
    estimated_cost,
    inert_preview_html,
    parse_content,
    plain_text,
    render,
    with_structured_data,
)
from execution.articles.text.slugs import SLUG_BYTES_MAX, is_slug, slugify
from execution.text.invisible_chars import escape_invisible, suspicious_characters

CPU_S_MAX = 5.0


def html(markdown: str) -> str:
    return render(markdown.encode(), "markdown").html


def test_headings_images_code_emoji_and_east_asian_text_are_kept() -> None:
    made = html("# Ü “q” 漢字 😀\n\n![Tasse](/tasse.png)\n\n```python\nif a < b & c:\n```\n\n~~alt~~\n")
    assert ">Ü “q” 漢字 😀</h1>" in made
    assert 'src="/tasse.png"' in made
    assert 'alt="Tasse"' in made
    assert '<pre class="wp-block-code language-python"><code>if a &lt; b &amp; c:</code></pre>' in made
    assert "<s>alt</s>" in made


def test_tables_keep_the_alignment_of_their_cells() -> None:
    made = html("|a|b|\n|:-|-:|\n|1|2|\n")
    assert '<td class="has-text-align-right" data-align="right">2</td>' in made


def test_the_same_markdown_always_becomes_the_same_bytes() -> None:
    text = "# a\n\n<b class='x' id=\"y\" title=z>raw</b> & [l](https://a.example/?b=1&c=2)\n"
    assert {html(text) for _ in range(20)} == {html(text)}


@pytest.mark.parametrize("name", ["html", "blocks"])
def test_html_and_blocks_pass_through_byte_for_byte(name: str) -> None:
    given_bytes = "\ufeff<!-- wp:html -->\r\n<script>1</script>&amp;&\t\n".encode()
    assert render(given_bytes, name).html.encode() == given_bytes


@pytest.mark.behaviour("threat.22")
@pytest.mark.parametrize(
    ("raw", "removed"),
    [
        ("<script>alert(1)</script>", "script"),
        ("<b onclick=alert(1)>x</b>", "b[onclick]"),
        ("<a href='javascript:alert(1)'>x</a>", "a[href]"),
        ("<a href='java\tscript:alert(1)'>x</a>", "a[href]"),
        ("<iframe src=https://x.example></iframe>", "iframe"),
        ("<img src=data:image/svg+xml,x>", "img[src]"),
        ("<form action=/x><input></form>", "form"),
        ("<!-- hidden -->", "comment"),
    ],
)
def test_unsafe_html_in_markdown_is_removed_and_reported(raw: str, removed: str) -> None:
    rendered = render(f"before {raw} after".encode(), "markdown")
    assert removed in rendered.removed
    assert not any(bad in rendered.html for bad in ("alert", "iframe", "svg", "<form", "hidden"))
    assert "before" in rendered.html
    assert "after" in rendered.html


def test_harmless_raw_html_in_markdown_is_kept_and_nothing_is_reported() -> None:
    rendered = render(b"<details><summary>More</summary>x<sup>2</sup></details>", "markdown")
    assert rendered.removed == ()
    assert "<summary>More</summary>x<sup>2</sup>" in rendered.html


def test_bytes_that_are_not_utf8_are_refused() -> None:
    with pytest.raises(ContentRefused) as caught:
        render(b"\xff\xfe", "markdown")
    assert caught.value.code == "not_utf8"


@pytest.mark.parametrize(
    "unit", ["![", "[", "*a ", "<", "&a", "|a", "|1|2|\n", "[a]: /x\n", "`a` ", "<div>", "a\n", "1. a\n", "*a*\n\n"]
)
def test_hostile_markdown_is_refused_before_it_is_parsed(unit: str) -> None:
    with pytest.raises(ContentRefused) as caught:
        render((unit * (1_048_576 // len(unit))).encode(), "markdown")
    assert caught.value.code == "too_complex"


def test_many_raw_tags_are_refused_because_cleaning_nested_ones_is_slow() -> None:
    with pytest.raises(ContentRefused):
        render(("<div>" * 5_000).encode(), "markdown")


def test_one_mebibyte_of_prose_is_within_the_complexity_limit() -> None:
    prose = "The quick *brown* fox [jumps](https://x.example/) over the `dog`. " * 8 + "\n\n"
    assert estimated_cost(prose * (1_048_576 // len(prose))) < COST_MAX / 2


UNENDING = ("<a ", "<a b='", "<a b=", "<!--", "<!-- -", "<![", "<?", "</", "<script>", "</script", "&#", "<a>", "<div>")


@pytest.mark.behaviour("content.bounded")
@pytest.mark.parametrize("unit", UNENDING)
def test_unterminated_html_is_processed_in_bounded_time(unit: str) -> None:
    """Workers read what agents write: one text that takes minutes would stop all of them, one after the other."""
    html, began = unit * (262_144 // len(unit)), time.process_time()
    parse_content(html)
    with suppress(ContentRefused):
        inert_preview_html(html)
    with suppress(ContentRefused):
        render(f"{html}\n\n{html}".encode(), "markdown")
    assert time.process_time() - began < CPU_S_MAX


def test_tag_boundaries_are_parsed_as_in_a_browser() -> None:
    found = parse_content(
        '<a href=x="><img src=/b.png><a href=\'/c?a=1&amp;b="2">\' HREF="/d">x</a><!-- <a href=/e> --><a =href=/f>'
    )
    assert found.links == ('x="', "/b.png", '/c?a=1&b="2">', "/d")
    assert parse_content("a < b <3 &lt;c></><p\n>d").text == "a < b <3 <c> d"
    assert parse_content('<textarea><a href="/a"></textarea><script>"<a href=/b>"</script ><a href=/c>').links == (
        "/c",
    )


@pytest.mark.behaviour("threat.22")
def test_structured_data_cannot_close_its_script_element() -> None:
    made = with_structured_data("<p>x</p>", {"name": "</script><script>alert(1)&"}, "html")
    assert made.count("</script>") == 1
    assert made.startswith("<p>x</p>\n<script")
    assert "\\u003c/script\\u003e" in made


def test_structured_data_in_block_markup_is_a_block_of_its_own() -> None:
    made = with_structured_data("<!-- wp:paragraph -->\n", {"@type": "Article"}, "blocks")
    assert made.endswith("<!-- wp:html -->\n" + made.splitlines()[-2] + "\n<!-- /wp:html -->\n")
    assert with_structured_data("x", None, "blocks") == "x"


def test_plain_text_contains_only_visible_text() -> None:
    source = "<h1>Q &amp; A</h1><p>one<br>two <b>three</b></p><script>no</script><style>no</style>"
    assert plain_text(source) == "Q & A one two three"


def test_links_and_media_are_found_in_html() -> None:
    found = parse_content('<a href="/a">x</a><img src="/b.png"><a name=x>y</a>')
    assert found.links == ("/a", "/b.png")
    assert found.shows
    assert not parse_content("<p>only text</p>").shows


@pytest.mark.parametrize(
    ("title", "slug"),
    [
        ("Über Straßen & Wege: 50% mehr!", "ueber-strassen-and-wege-50-mehr"),
        ("Tom & Jerry’s <b>", "tom-and-jerrys-b"),
        ("Crème brûlée, señor Łukasz", "creme-brulee-senor-lukasz"),
        ("Top 10", "top-10"),
        ("2024", "article-2024"),
        ("Feed", "article-feed"),
        ("remit-" + "a" * 24, "article-remit-" + "a" * 24),
        ("😀 Kaffee", "kaffee"),
    ],
)
def test_titles_become_readable_slugs(title: str, slug: str) -> None:
    assert slugify(title) == slug


def test_titles_without_latin_letters_get_a_stable_slug_each() -> None:
    slugs = [slugify(title) for title in ("東京", "京都", "🎉", "日本 2024", "中国 2024")]
    assert len(set(slugs)) == 5
    assert all(is_slug(slug) for slug in slugs)
    assert slugify("東京") == "dong-jing-cmabnm"


@pytest.mark.parametrize(
    ("title", "words"),
    [("Agent 如何浇水", "agent-ru-he-jiao-shui"), ("Привет, мир!", "privet-mir"), ("Rust入門ガイド", "rust-gaido")],
)
def test_other_scripts_are_transliterated(title, words):
    assert slugify(title).rpartition("-")[0] == words


def test_titles_that_sound_alike_get_different_slugs():
    assert slugify("Agent 公式") != slugify("Agent 攻势")


def test_a_long_title_is_cut_between_words() -> None:
    slug = slugify("ärger " * 60)
    assert len(slug) <= SLUG_BYTES_MAX
    assert set(slug.split("-")) == {"aerger"}


@pytest.mark.behaviour("incident.55")
@given(st.text(max_size=400))
def test_every_title_becomes_a_valid_slug_equal_for_all_unicode_forms(title: str) -> None:
    slug = slugify(title)
    assert is_slug(slug)
    assert slugify(unicodedata.normalize("NFD", title)) == slugify(unicodedata.normalize("NFC", title)) == slug
    assert slugify(slug) == slug


@pytest.mark.parametrize(
    "text", ["", "a--b", "-a", "a-", "Ab", "a_b", "ä", "12", "1-2", "feed", "a" * 191, "a/b", "a\n"]
)
def test_slug_that_wordpress_would_rename_is_invalid(text: str) -> None:
    assert not is_slug(text)


@pytest.mark.behaviour("threat.42")
@pytest.mark.parametrize(
    ("char", "kind"),
    [
        ("\u202e", "bidi"),
        ("\u2066", "bidi"),
        ("\u200b", "invisible"),
        ("\ufeff", "invisible"),
        ("\u00ad", "invisible"),
        ("\u3164", "invisible"),
        ("\u200d", "joiner"),
        ("\u2028", "separator"),
        ("\x00", "control"),
        ("\x7f", "control"),
        ("\x85", "control"),
        ("\U000e0041", "tag"),
        ("\ufe0f", "selector"),
        ("\U000e0100", "selector"),
        ("\ud800", "surrogate"),
        ("\ue000", "private"),
        ("\ufdd0", "unassigned"),
    ],
)
def test_hidden_character_is_reported_with_position_and_name(char: str, kind: str) -> None:
    (found,) = suspicious_characters(f"ab{char}c")
    assert (found.position, found.char, found.kind) == (2, char, kind)
    assert found.name.startswith(f"U+{ord(char):04X} ")
    assert escape_invisible(f"ab{char}c") == f"ab<U+{ord(char):04X}>c", "what is named is marked"


@pytest.mark.parametrize(
    "text",
    [
        "plain\ttext\r\nwith lines",
        "café – “quotes” 50\u202f% 1\u00a0000",
        "👨‍👩‍👧 ❤️ 1️⃣ ™️ 👋🏽",
        "🏴\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f",
        "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645",
        "क\u094d\u200dष",
        "漢字 かな 한글",
    ],
)
def test_ordinary_text_has_no_suspicious_characters(text: str) -> None:
    assert suspicious_characters(text) == ()
    assert escape_invisible(text, keep="\t\r\n") == text


def test_bytes_smuggled_in_selectors_after_an_emoji_are_found() -> None:
    assert len(suspicious_characters("😀\ufe0f\ufe0e\ufe01\U000e0120")) == 3


@pytest.mark.behaviour("threat.42")
def test_tag_characters_outside_a_known_flag_are_found() -> None:
    assert len(suspicious_characters("🏴\U000e0069\U000e0067\U000e006e\U000e007f")) == 4


def test_oversized_numeric_reference_becomes_the_replacement_character() -> None:
    endless = "&#" + "9" * 5_000 + ";"
    assert parse_content(f'<a href="{endless}">{endless}</a> &am<b>p;</b>').text == "\ufffd &amp;"
    assert "y" in html(f'x <b title="{endless}">y</b>')
