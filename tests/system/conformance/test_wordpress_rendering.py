"""Rendered content on a real WordPress: what readers are served, and what the block editor accepts."""

# ruff: noqa: RUF001 - the samples contain CJK punctuation

import json
import re

import pytest

from execution.articles.publishing.content.content import render, with_structured_data
from execution.articles.publishing.content.inline_images import UploadedImage, with_uploaded_images
from execution.articles.text.comparison import compare_rendering, same_text
from execution.articles.text.escaping import escape_text
from tests.support.articles import EVERYTHING, RandomArticle, Shown
from tests.support.availability import require_services
from tests.support.browser import browser, missing_browser
from tests.system.e2e.real import fresh_name, page

LOOPBACK_ONLY = ("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
BLOCKS = """
const all = blocks => blocks.flatMap(block => [block, ...all(block.innerBlocks)]);
return all(wp.data.select('core/block-editor').getBlocks()).map(one => [one.name, one.isValid, one.originalContent]);
"""


def publish(site, html, role="editor", title="Rendering"):
    fields = {"title": escape_text(title), "content": html, "status": "publish", "slug": fresh_name()}
    response = site.rest("POST", "/wp/v2/posts", fields, role=role)
    assert response.status == 201, response
    return response.body


def log_in(window, site):
    window.open(f"{site.url}/wp-login.php")
    fields = json.dumps({"log": "editor1", "pwd": "editor1-pw"})
    request = f"{{method: 'POST', redirect: 'manual', body: new URLSearchParams({fields})}}"
    window.wait_for(f"fetch('/wp-login.php', {request}).then(() => arguments[0]())")


@pytest.mark.parametrize("role", ["editor", "author"])
def test_every_markdown_construct_is_rendered_on_the_public_page(wordpress, role):
    html, title = render(EVERYTHING.encode(), "markdown").html, "Vec<String> & [gallery] &amp; --force"
    post = publish(wordpress, html, role, title)
    _, served = page(post["link"])
    body = served.partition("</h1>")[2]
    assert Shown(post["title"]["rendered"]).text == title
    assert Shown(body).code == Shown(html).code
    for text in ("wait… until", "--force", "[video] about Vec<String>", "a--b?x=1&y=2", "$f'(x_1) * y_2$", "☑ Order"):
        assert text in Shown(body).text
    for markup in ('id="more-', "<strong>注意", "<audio", 'href="https://example.org/page?a=1', 'href="#fn1"'):
        assert markup in body
    assert set(re.findall('href="#([^"]+)', body)) <= set(re.findall('id="([^"]+)', body))
    assert body.count("<br") == 3
    assert "second desk" not in served
    assert same_text(title, post["title"]["rendered"])
    assert compare_rendering(html, served, whole_page=True) == ()
    # The test site cannot reach YouTube.
    assert [one.kind for one in compare_rendering(html, post["content"]["rendered"])] == ["not_expanded"]


@pytest.mark.parametrize("role", ["editor", "author"])
def test_random_text_and_code_survive_the_site(wordpress, role):
    article = RandomArticle(seed=1, blocks=150)
    html = render(article.markdown.encode(), "markdown").html
    rendered = publish(wordpress, html, role)["content"]["rendered"]
    assert Shown(rendered).code == article.code
    assert "".join(Shown(rendered).text.split()).replace("–", "--") == "".join(article.words)
    assert compare_rendering(html, rendered) == ()


def test_the_site_turns_no_quotation_mark_backwards_and_keeps_the_numbers_of_a_list(wordpress):
    source = '他说"你好"，今年"618"用type="text"。\n\n**Ann**\'s "new **book**".\n\n3. Mai\n17. Mai'
    html = render(source.encode(), "markdown").html
    rendered = publish(wordpress, html, "author")["content"]["rendered"]
    assert Shown(rendered).text.split()[:4] == ['他说“你好”，今年“618”用type="text"。', "Ann’s", "“new", "book”."]
    assert '<li value="17">' in rendered
    assert compare_rendering(html, rendered) == ()


def test_the_editor_opens_the_post_without_invalid_blocks(wordpress, tmp_path):
    require_services(missing=missing_browser())
    source = f"{EVERYTHING}\n![Stored](artifact://sha256/{'a' * 64})\n\n{RandomArticle(seed=2).markdown}"
    html = render(source.encode(), "markdown").html + render(b"a\n  [b]\n\nhttps://example.org/", "text").html
    html = with_uploaded_images(html, {"a" * 64: UploadedImage(f"{wordpress.url}/wp-includes/images/blank.gif", "1")})
    html = with_structured_data(html, {"@type": "Article"}, "markdown")
    post = publish(wordpress, html)
    with browser(tmp_path, *LOOPBACK_ONLY) as window:
        log_in(window, wordpress)
        window.open(f"{wordpress.url}/wp-admin/post.php?post={post['id']}&action=edit")
        window.find("iframe[name=editor-canvas]")
        blocks = window.run(BLOCKS)
    assert [source for _, valid, source in blocks if not valid] == []
    assert [name for name, _, _ in blocks] == [f"core/{name}" for name in re.findall(r"<!-- wp:(\S+)", html)]
