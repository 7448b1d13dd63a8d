"""What models send around an article gets a note, and ordinary articles get none."""

import io

import pytest
from PIL import Image, PngImagePlugin

from execution.articles.publishing.content.content import render
from execution.articles.text.as_written.whole_text import plain_field_notes
from execution.articles.text.copies.metadata import without_position
from execution.text.picture_position import has_position
from tests.support.pictures import photo, png

HTML = "<h2>Plum jam</h2>\n<p>Boil the plums for an hour.</p>\n<p>Fill the jars.</p>"
MARKDOWN = "# Plum jam\n\nBoil the **plums** for an hour.\n\n- Fill the jars."
PAGE = f"<!DOCTYPE html><html><head><style>body {{ color: red }}</style></head><body>{HTML}</body></html>"


def notes(source, content_format="markdown", **options):
    return [each.code for each in render(source.encode(), content_format, **options).warnings if each.is_note]


@pytest.mark.parametrize(
    "source",
    [
        f"```html\n{HTML}\n```",
        f"```\n{MARKDOWN}\n```\n",
        f"~~~HTML\n{PAGE}\n~~~",
        f"Here is your article:\n\n```markdown\n{MARKDOWN}\n```",
        f"Sure!\n```html\n{PAGE}\n```\nLet me know if you would like any changes to the tone or to the length.",
        f"Here it is:\n\n```md\n{MARKDOWN}\n\n```sh\nmake jam\n```\n\nEnjoy it.\n```",
        f"````\n{MARKDOWN}\n\n```\nmake jam\n```\n````",
        "好的\uff1a\n```\n# 绿茶\n\n先温杯再注水。\n```",
    ],
)
def test_an_article_inside_a_fence_gets_a_note_and_stays_code(source):
    assert "fenced_article" in notes(source)
    assert "wp:code" in render(source.encode(), "markdown").html
    assert "fenced_article" not in notes(source, is_part=True)


@pytest.mark.parametrize(
    "source",
    [
        "```python\nprint('Boil the plums.')\n```",
        "Run this:\n\n```\nmake jam --plums=3 && ls -l /srv/jars\n```",
        'Paste this into your theme:\n\n```html\n<div class="jam"><a href="/jam">Jam</a></div>\n```',
        f"## A template\n\nStart from this:\n\n```html\n{HTML}\n```",
        f"```\nmake jam\n```\n\n{MARKDOWN}\n\n```\nmake jars\n```",
        f"{'Markdown is easy to learn. ' * 15}\n\n```markdown\n{MARKDOWN * 9}\n```",
    ],
)
def test_an_article_with_samples_is_not_taken_for_a_fenced_one(source):
    assert "fenced_article" not in notes(source)


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        (f"<think>The user wants jam.</think>{HTML}", ["made_up_element"]),
        (f"The user wants jam.</reasoning>{HTML}", ["made_up_element"]),
        (PAGE, ["whole_document"]),
        (f"<body>{HTML}</body>", ["whole_document"]),
        (f"<style>.jam {{ color: red }}</style>{HTML}<jam-jar>1</jam-jar><o:p></o:p>", []),
        ("<svg><title>Jam</title><tspan>1</tspan></svg><math><mfrac></mfrac></math>", []),
        ("<pre><code>&lt;html&gt;&lt;think&gt;a&lt;/think&gt;</code></pre>", []),
    ],
)
def test_html_with_reasoning_or_a_whole_page_gets_a_note_and_stays_as_sent(source, expected):
    assert (notes(source, "html"), render(source.encode(), "html").html) == (expected, source)


@pytest.mark.parametrize(
    ("text", "has_note"),
    [
        *((text, True) for text in ("**Jam** now", "A *ripe* plum", "[Jam](https://a.example)", "## Jam", "Run `jam`")),
        *(
            (text, False)
            for text in ("2*3*4 or 2**3**4", "张*、李*", "#1 jam [new](2024)", "__init__", "Free* (*some)")
        ),
    ],
)
def test_markdown_in_a_plain_field_gets_a_note(text, has_note):
    assert bool(list(plain_field_notes("excerpt", text))) is has_note
    assert list(plain_field_notes("excerpt", text, known=text)) == []


@pytest.mark.parametrize("kind", ["JPEG", "PNG", "WEBP"])
def test_a_position_is_found_in_each_format(kind):
    located = photo(kind, latitude=(51, 30, 2))
    assert [has_position(each) for each in (located, photo(kind, latitude=(0, 0, 0)), photo(kind))] == [
        True,
        False,
        False,
    ]
    assert {type(has_position(located[:end])) for end in range(len(located))} == {bool}


@pytest.mark.parametrize("keyword", ["Raw profile type exif", "XML:com.adobe.xmp", "exif:GPSLatitude"])
def test_compressed_text_that_may_hold_a_position_is_removed(keyword):
    text = PngImagePlugin.PngInfo()
    text.add_itxt(keyword, '<x exif:GPSLatitude="51,30.03N"/>' * 9, zip=True)
    file = io.BytesIO()
    Image.new("RGB", (8, 8)).save(file, "PNG", pnginfo=text)
    assert Image.open(io.BytesIO(without_position(file.getvalue()))).text == {}


def test_a_position_in_xmp_is_found():
    file = io.BytesIO()
    Image.new("RGB", (8, 8)).save(file, "JPEG", xmp=b'<x exif:GPSLatitude="51,30.03N"/>')
    assert (has_position(file.getvalue()), has_position(png(1))) == (True, False)


@pytest.mark.parametrize("remark", ["I'll research this first.", "我先查一下资料。", "## Plan\n\n- Search"])
def test_text_before_the_only_main_heading_gets_a_note_and_stays(remark):
    source = f"{remark}\n\n# Rye\n\nText"
    assert notes(source, "markdown", title="Rye") == ["text_before_title"]
    assert remark[-6:] in render(source.encode(), "markdown", title="Rye").html
    assert notes(source, "markdown", is_part=True) == []
    assert notes(f"<p>{remark}</p><h1>Rye</h1>", "html") == ["text_before_title"]


@pytest.mark.parametrize(
    "source",
    [
        "![Rye](https://example.org/a.png)\n\n<!-- draft -->\n\n# Bread\n\nText",
        "---\ntitle: Rye\n---\n\n# Bread\n\nText",
        "Text\n\n# One\n\n# Two",
        "# Rye\n\nText\n\n# Two",
        "Text\n\n## One\n\n```sh\n# comment\n```",
    ],
)
def test_an_ordinary_beginning_gets_no_note(source):
    assert notes(source, "markdown", title="Rye") == []
