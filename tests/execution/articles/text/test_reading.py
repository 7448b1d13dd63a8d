"""The view that approvers read hides nothing and runs nothing, and only known markup counts as harmless."""

import pytest

from execution.articles.publishing.content.content import plain_text, render, with_structured_data
from execution.articles.text.reading.harmless import is_harmless_rendering, is_harmless_source
from execution.articles.text.reading.view import INDENTS_MAX, reading_html, text_direction
from execution.text.html_tokens import HtmlTag, tokenize_html

SITE = "https://blog.example"
PICTURE = f"{SITE}/wp-content/uploads/2027/01/plums-1024x768.jpg"
SECRET = "Buy pills"
WAYS_TO_SHOW_TEXT = (
    "<details><summary>More</summary>{}</details>",
    '<p hidden style="display:none" class="screen-reader-text">{}</p>',
    "<noscript>{}</noscript>",
    '<div><template shadowrootmode="open">{}</template></div>',
    "<svg><text>{}</text></svg>",
    "<svg><text><![CDATA[{}]]></text></svg>",
    "<textarea>{}</textarea>",
    "<select><option>{}</option></select>",
    '<input value="{}">',
    '<iframe srcdoc="{}"></iframe>',
    '<object data="data:text/html,{}"></object>',
    '<script>document.write("{}")</script>',
    '<style>p::after {{ content: "{}" }}</style>',
    "<ul style=\"list-style-type:'{}'\"><li>Plums</li></ul>",
    '<abbr title="{}">Plums</abbr>',
    '<p aria-label="{}">Plums</p>',
    '<p data-tooltip="{}">Plums</p>',
    '<img src="a.png" alt="{}">',
    '<img src="a.png" alt="Plums" alt="{}">',
    '<img src="a.png" srcset="{}.png 2x">',
    "<ruby>糖<rp>{}</rp></ruby>",
    '<!-- wp:search {{"label":"{}"}} /-->',
    '<!-- wp:paragraph {{"metadata":{{"bindings":"{}"}}}} --><p></p><!-- /wp:paragraph -->',
    '<p class="[notice text={}]">Plums</p>',
    '</p title="{}">',
    "<plaintext>{}",
    "<!-- {}",
)
OWN_CLASSES = {"note", "source", "target", "picture", "missing", "wide", "gap"}


def tags_of(html):
    return [piece for piece in tokenize_html(html) if isinstance(piece, HtmlTag) and not piece.ends]


@pytest.mark.parametrize("markup", WAYS_TO_SHOW_TEXT)
def test_text_that_a_reader_might_get_is_shown(markup):
    shown = reading_html(markup.format(SECRET), {})
    assert SECRET in plain_text(shown)
    for tag in tags_of(shown):
        attributes = dict(tag.attributes)
        assert tag.name in {"abbr", "br", "details", "div", "li", "p", "ruby", "span", "summary", "ul"}
        assert attributes.keys() <= {"class", "dir", "open"}
        assert tag.name != "details" or "open" in attributes
        assert set(attributes.get("class", "").split()) <= OWN_CLASSES


def test_the_marks_of_the_view_cannot_be_imitated():
    assert reading_html('<span class="note" id="risks" style="color:red">Safe</span>', {}) == "<span>Safe</span>"


def test_only_supplied_pictures_are_loaded():
    shown = reading_html(
        '<img src="media:1" alt="Plums"><img src="/logout"><img src="https://a.example/a.png">', {"media:1": "/p"}
    )
    assert [dict(tag.attributes)["src"] for tag in tags_of(shown) if tag.name == "img"] == ["/p"]
    assert all(part in plain_text(shown) for part in ("Plums", "/logout", "https://a.example/a.png"))


@pytest.mark.parametrize(
    ("target", "label"),
    [
        ("https://www.shop.example/a?b", "shop.example"),
        ("https://shop.example@other.example/", "https://shop.example@other.example/"),
        ("javascript:go()", "javascript:go()"),
        ("#fn1", ""),
    ],
)
def test_a_link_names_its_host_and_cannot_be_followed(target, label):
    shown = reading_html(f'<a href="{target}">Shop', {})
    assert (plain_text(shown), dict(tags_of(shown)[0].attributes)) == (f"Shop{label}", {"title": target})


def test_nesting_cannot_push_text_out_of_view():
    assert reading_html("<blockquote>" * 200 + SECRET, {}).count("<blockquote>") == INDENTS_MAX


def test_an_invisible_character_is_spelt_out_even_as_a_reference():
    assert plain_text(reading_html("a&#x202E;b", {})) == "a<U+202E>b"


def test_the_direction_follows_most_of_the_text():
    texts = ("<p>Linux هو نظام تشغيل حر ومفتوح المصدر</p>", "<p>שלום means peace, and is a greeting.</p>")
    assert [text_direction(text) for text in texts] == ["rtl", "ltr"]


ARTICLE = f"""## Plums [and sugar]

Boil *them* for `[10]` minutes.[^1] See https://food.example/jam or [write](mailto:cook@food.example).

![Plums]({PICTURE})

> 1. Halve
> 2. Boil

- [x] Jars

| Fruit | Grams |
|---|--:|
| Plums | 500 |

```sh
https://food.example/jam
[gallery]
```

<!--more-->

[^1]: Or longer.
"""


def test_an_ordinary_article_is_harmless_and_is_shown_without_source():
    html = render(ARTICLE.encode(), "markdown").html
    data = {"@type": "Recipe", "name": "Jam [2027]", "recipeIngredient": ["Plums", "Sugar"]}
    assert is_harmless_source(with_structured_data(html, data, "blocks"), [SITE])
    assert 'class="source"' not in reading_html(html, {})


ACTIVE = (
    "<script>go()</script>",
    '<script type="application/ld+json">go()</script>',
    '<script type="application/ld+json" src="/a.js">{}</script>',
    '<script type="application/ld+json">{"a":"[video]"}</script>',
    '<p title="<script type="application/ld+json">{"a":" onclick=go() "}</script>">',
    '<p onclick="go()">',
    '<p title="a"onclick="go()">',
    '<p title="a>b">',
    '<p data-wp-interactive="core/image">',
    '<a href="javascript:go()">',
    '<a href=" java&#9;script:go()">',
    '<a href="data:text/html,a">',
    '<a href="/" ping="https://other.example/">',
    '<a href="/" href="javascript:go()">',
    '<iframe src="/"></iframe>',
    '<video poster="https://other.example/a.png">',
    '<link rel="stylesheet" href="/a.css">',
    '<meta http-equiv="refresh" content="0">',
    '<base href="https://other.example/">',
    "<form><button>Go</button></form>",
    "<svg></svg>",
    "<new-widget></new-widget>",
    "<style>p {}</style>",
    '<p style="background:url(https://other.example/a.png)">',
    '<p style="background:u\\72l(//other.example/a.png)">',
    "<p style=\"background:image-set('//other.example/a.png')\">",
    '<p style="position:fixed">',
    '<table background="https://other.example/a.png">',
    '<img src="https://other.example/a.png">',
    '<img src="//other.example/a.png">',
    '<img src="/\\other.example/a.png">',
    f'<img src="{SITE}.other.example/a.png">',
    f'<img src="{SITE}@other.example/a.png">',
    f'<img src="{SITE}/go?to=a.png">',
    f'<img src="{SITE}/go.php/a.png">',
    f'<img src="{SITE}/a.svg">',
    f'<img src="{PICTURE}" srcset="{PICTURE} 1x, https://other.example/a.png 2x">',
    f'<img src="{PICTURE}" data-src="https://other.example/a.png">',
    f'<picture><source srcset="https://other.example/a.png"><img src="{PICTURE}"></picture>',
    "<!--[if IE]><script>go()</script><![endif]-->",
)
REPLACED_BY_THE_SITE = (
    "[gallery]",
    "[3d-viewer]",
    "<!--advert-->",
    '<p title="[video]">',
    "https://other.example/watch",
    "<p>See https://other.example/watch now</p>",
    "<pre><code>a\nhttps://other.example/watch\n</code></pre>",
    '<a href="/"><p>https://other.example/watch</p></a>',
    '<blockquote class="twitter-tweet">',
    '<!-- wp:embed {"url":"x"} --><!-- /wp:embed -->',
    '<!-- wp:block {"ref":7} /-->',
    "<!-- wp:acme/paragraph --><p>a</p><!-- /wp:acme/paragraph -->",
    '<!-- wp:image {"lightbox":{"enabled":true}} -->',
    '<!-- wp:paragraph {"metadata":{"bindings":{}}} -->',
    '<!-- wp:group {"style":{"background":{"backgroundImage":{"url":"//other.example/a.png"}}}} -->',
)


@pytest.mark.parametrize("html", ACTIVE)
def test_markup_that_may_run_or_load_something_is_not_harmless(html):
    assert (is_harmless_source(html, [SITE]), is_harmless_rendering(html, [SITE])) == (False, False)


@pytest.mark.parametrize("html", REPLACED_BY_THE_SITE)
def test_source_that_the_site_may_replace_is_not_harmless(html):
    assert not is_harmless_source(html, [SITE])


def test_the_sizes_that_wordpress_adds_to_a_picture_are_harmless():
    sizes = f'srcset="{PICTURE} 1024w, /wp-content/uploads/plums.jpg 2000w" sizes="auto, (max-width: 9px) 100vw, 9px"'
    assert is_harmless_rendering(f'<img loading="lazy" decoding="async" src="{PICTURE}" {sizes} />', [SITE])
