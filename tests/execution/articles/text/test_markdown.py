"""Markdown as people and models write it, and the warnings about what cannot work."""

# ruff: noqa: RUF001 - the samples contain CJK punctuation

import pytest

from execution.articles.publishing.content.content import ContentRefused, parse_content, plain_text, render
from execution.articles.publishing.content.inline_images import UploadedImage, inline_images, with_uploaded_images


def html(source, content_format="markdown"):
    return render(source.encode(), content_format).html


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("one\ntwo  \nthree", "<p>one two<br>three</p>"),
        ("早上" * 15 + "\n**浇水**。", "早上<strong>浇水</strong>。</p>"),
        ("한국어 " * 9 + "한국어\n문장.", "한국어 문장"),
        ("これは**「重要」**です", "<strong>「重要」</strong>"),
        ("**스크립트(js)**는", "<strong>스크립트(js)</strong>"),
        ("## A b\n## A b", 'id="a-b-1"'),
        ("## Title {#own}", '<h2 id="own">Title</h2>'),
        ("$$\na\n- b\n$$", "a\n&#045; b"),
        ("- [x] a\n- [ ] b", "<li>☐ b</li>"),
        ("> [!NOTE]\n> Text", "<strong>Note</strong><br>Text"),
        (":::tip My title\nText\n:::", "<strong>Tip: My title</strong>"),
        ('!!! note "Title"\n\n    Text', "<p>Text</p>"),
        ("a <!-- more --> b", "<!-- wp:more -->\n<!--more-->"),
        ("a\n\n{/* truncate */}\n\nb", "<!--more-->"),
        ("{% highlight ruby %}\na\n\n  *b*\n{% endhighlight %}", "<code>a\n\n  *b*</code>"),
        ("|a|b|\n|-|-|\n|`x|y`|z|", "<td><code>x|y</code></td><td>z</td>"),
        ("|a|b|\n|-|-|\n|1|2|3|", "<td>2|3</td>"),
        ("$5 for **this** and `$HOME`", "$5 for <strong>this</strong> and <code>$HOME</code>"),
        (r"\[1\] and \(sic\)", "<p>&#091;1] and (sic)</p>"),
        ('[gallery ids="1,2"]', '<!-- wp:shortcode -->\n[gallery ids="1,2"]'),
        ('\\[gallery ids="1,2"]', "<p>&#091;gallery"),
        ('<iframe src="https://www.youtube.com/embed/abc" />\n\nafter', "\nhttps://www.youtube.com/watch?v=abc\n"),
        ("---\n\nJust prose.\n\n---\n\nMore", "Just prose."),
        ("---\nNote: this\n\nis prose.\n\n---\n", "is prose."),
        ("".join(f"{'  ' * level}- item {level}\n" for level in range(12)), "item 11"),
    ],
)
def test_markdown_renders_as_its_author_expects(source, expected):
    assert expected in html(source)


@pytest.mark.parametrize(
    "source",
    [
        "Vec<String>, List<Object> and Box<B> in <filename>",
        "Add a <script> or <title> tag, then a <div>.",
        "cp <source> <target>",
        r"$a_1 * b_2 * \{c\}$ and \(x_1 \cdot y\) and \[ a = b \]",
        "From ~5 to ~10, see [video] and a[i][j]",
        "!!! What a day",
    ],
)
def test_prose_that_resembles_markup_stays_text(source):
    assert plain_text(html(source)) == source


@pytest.mark.parametrize(
    ("source", "links"),
    [
        ("(see https://a.example/x_(y)).", ["https://a.example/x_(y)"]),
        ("见https://a.example/x，或https://b.example了解", ["https://a.example/x", "https://b.example"]),
        ("**https://a.example/__init__** _https://b.example_", ["https://a.example/__init__", "https://b.example"]),
        ("www.example.org, ann@example.org.", ["http://www.example.org", "mailto:ann@example.org"]),
        ("setup.py README.md vue@3.2.1 git@example.org:a/b.git `https://a.example`", []),
        ("[https://a.example](https://b.example)", ["https://b.example"]),
    ],
)
def test_bare_urls_become_links(source, links):
    assert list(parse_content(html(source)).links) == links


@pytest.mark.parametrize(
    "header",
    [
        "---\ntitle: secret\ntags:\n- a\n\nnote: |\n  b\n---\n",
        "\ufeff\r\n--- \r\n# comment\r\n标题: secret\r\n...\r\n",
        '+++\ntitle = "secret"\n[extra]\na = 1\n+++\n',
        '{\n "title": "secret",\n "date": "2020"\n}\n',
        "title: secret\n---\n",
        "Title: secret\nDate: 2020-01-01\nTags: a\n",
        "---\ntitle: secret\n",
    ],
)
def test_front_matter_is_never_published(header):
    rendered = render(f"{header}\nBody".encode(), "markdown")
    assert plain_text(rendered.html) == "Body"
    assert [notice.code for notice in rendered.warnings] == ["front_matter"]


@pytest.mark.parametrize(
    ("source", "content_format", "code", "named", "blocking"),
    [
        ("![a](images/b.png)", "markdown", "relative_image", "images/b.png", True),
        ("![a](/images/b.png)", "markdown", "relative_image", "/images/b.png", True),
        ('<img src="../b.png">', "html", "relative_image", "../b.png", True),
        ("![a](artifact://b)", "markdown", "image_source_invalid", "artifact://b", True),
        ("{{< youtube abc >}}", "markdown", "template_tag", "youtube abc", True),
        ("[a]({{site.url}}/b)", "markdown", "template_tag", "site.url", True),
        ("<p>{% include a.html %}</p>", "blocks", "template_tag", "include", True),
        ("It costs 50 %%ask for sixty next time%%", "markdown", "private_comment", "ask for sixty", True),
        ("%%\nask for **sixty**\n\n- next time\n%%", "markdown", "private_comment", "ask for sixty", True),
        ("Text.\n\n%% ask for sixty\n\nnext time", "markdown", "private_comment", "ask for sixty", True),
        ("![%%ask for sixty%%](https://example.org/a.png)", "markdown", "private_comment", "ask for sixty", True),
        ("<p>Fifty {# ask for sixty #}</p>", "html", "private_comment", "ask for sixty", True),
        ("Fifty {>>ask for sixty<<}", "markdown", "private_comment", "ask for sixty", True),
        ("{::comment}\nask for sixty\n{:/comment}", "markdown", "private_comment", "ask for sixty", True),
        ("<Chart data={x} />", "markdown", "template_tag", "Chart", True),
        ("import A from './a'", "markdown", "template_tag", "import A", True),
        ("---\ntitle: a\n---\n<p>b</p>", "html", "front_matter", "title", True),
        ("[a](#nowhere)", "markdown", "anchor_missing", "#nowhere", False),
        ("[a](b.md)", "markdown", "relative_link", "b.md", False),
        ("a[^1]", "markdown", "unrendered_syntax", "[^1]", False),
        ("a\n\n[^1]: b", "markdown", "footnote_unused", "[^1]", False),
        ("```mermaid\na\n```", "markdown", "diagram", "mermaid", False),
        ("```js\na\n\nprose", "markdown", "code_fence", "```js", False),
        ("`{% raw %}{{ a }}{% endraw %}`", "markdown", "template_escape", "raw", False),
        ('<lite-player id="a" />', "markdown", "unrendered_syntax", "lite-player", False),
        ("$x^2$", "markdown", "math", "$x^2$", False),
        ("<script>a</script>", "markdown", "html_removed", "script", False),
        ("<code>[gallery]</code>", "html", "shortcode_in_code", "[gallery]", False),
        ("<p>the [video]</p>", "html", "shortcode", "[video]", False),
        ("<p>Vec<String></p>", "html", "unknown_element", "<string>", False),
        ("<p>one\ntwo</p>", "html", "line_breaks", "one two", False),
    ],
)
def test_unsupported_markup_produces_a_specific_warning(source, content_format, code, named, blocking):
    (notice,) = [one for one in render(source.encode(), content_format).warnings if one.code == code]
    assert named in notice.message
    assert notice.blocking is blocking


def test_code_and_ordinary_prose_cause_no_warning():
    source = (
        "At 10:30:00 it costs $5-$10 [1][2]. `{{ a }}` `%%a%%` 5%% or 6%% `![a](b.png)`\n\n```\n{% if %} [gallery]\n```"
    )
    assert render(source.encode(), "markdown").warnings == ()


@pytest.mark.parametrize(
    ("source", "code"),
    [("a\n\n<!-- b\n\nc", "unclosed_html"), ("<style>\n\nb", "unclosed_html"), (">" * 40 + " a", "too_complex")],
)
def test_markup_that_would_swallow_text_is_refused(source, code):
    with pytest.raises(ContentRefused, match=code):
        html(source)


def test_markup_that_takes_quadratic_time_is_refused():
    with pytest.raises(ContentRefused, match="too_complex"):
        html("> #\nb\n" * 400)


def test_the_text_format_keeps_lines_and_indentation():
    made = html("# a\r\n  <b> [video]\r\n\r\n\r\nc", "text")
    assert "<p># a<br>&nbsp;&nbsp;&lt;b&gt; &#091;video]</p>" in made
    assert made.count("<p>") == 2


def test_stored_images_are_listed_and_replaced_outside_code():
    ref = "artifact://sha256/" + "a" * 64
    made = html(f"![Beds]({ref})\n\nAgain ![b]({ref}) and `![c]({ref})`")
    assert [(image.ref, image.alt) for image in inline_images(made)] == [(ref, "Beds")]
    sent = with_uploaded_images(made, {"a" * 64: UploadedImage("https://a.example/b.png", "7")})
    assert parse_content(sent).links == ("https://a.example/b.png",) * 2
    assert "wp-image-7" in sent
    assert sent.count(ref) == 1
