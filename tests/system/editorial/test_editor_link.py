"""The link to WordPress's editor allows more than the link to the theme's preview, and nothing that is not listed."""

import pytest

from execution.articles.ports.wordpress import Article
from execution.articles.publishing.content.content import render
from execution.articles.publishing.gates.draft_link import is_inert_in_editor
from tests.support.wordpress.editing import Site
from tests.system.editorial.steps import new_article

DRAFT = "https://blog.example/?p=7"
VIDEO = "https://www.youtube.com/watch?v=abcdefghijk"
EMBED = render(VIDEO.encode(), "markdown").html


def is_editable(**values):
    return is_inert_in_editor(Article(**{"title": "Jam", "slug": "jam", "content": "<p>Jam</p>"} | values), DRAFT)


@pytest.mark.parametrize(
    "arguments",
    [
        {"content": "![Jam](https://pictures.example/jam?width=800)"},
        {"content": f"Watch it:\n\n{VIDEO}"},
        {"content": '<video controls src="https://videos.example/jam.mp4"></video>'},
        {"title": "Plum jam [updated]"},
    ],
)
async def test_such_a_draft_is_opened_in_the_editor(room, arguments):
    page, _ = await Site(room).screens(await room.propose(**new_article() | arguments))
    assert "/wp-admin/post.php" in page
    assert 'id="find-draft"' not in page
    assert "title" in arguments or 'id="draft-link"' not in page


@pytest.mark.parametrize(
    "values",
    [
        {"fields": {"meta.subtitle": 'The "best" jam', "acf.servings": 4, "acf.details": {"kinds": ["plum"]}}},
        {"title": "Jam [2027]", "excerpt": "See [this] at https://example.org"},
        {"content": '<img src="/uploads/2027/a.b.svg"><img src="https://blog.example/a.svg"><img src="a/b.png">'},
        {"content": "<p>It is on https://example.org/a today.</p>"},
    ],
)
def test_listed_kinds_are_allowed(values):
    assert is_editable(**values)


@pytest.mark.parametrize(
    "content",
    [
        '<img src="https://pictures.example/a.png" onerror="go()">',
        '<img src="https://pictures.example/a.png" src="/wp-login.php">',
        '<img src="/wp-login.php?action=logout&a.png">',
        '<img src="/index.php/a.png">',
        '<img src="//blog.example/wp-admin/">',
        '<img src="http://WWW.blog.example:443/wp-admin/">',
        '<img src="https://blog.example?a/b.png">',
        '<img src="https://x@blog.example/wp-admin/">',
        '<img src="javascript:go()">',
        '<video src="https://videos.example/a.mp4" onplay="go()"></video>',
        '<video poster="/wp-admin/"></video>',
        '<iframe src="https://www.youtube.com/embed/abcdefghijk"></iframe>',
        EMBED.replace(VIDEO, "https://social.example/status/1"),
        EMBED.replace(VIDEO, "https://social.example/status/1", 1),
        EMBED.replace("</div>", "<script>go()</script></div>"),
        "<p>https://social.example/status/1</p>",
        "<p>Jam</p>\n&nbsp;\ufeffhttps://social.example/status/1",
        "<p>[embed]https://social.example/status/1[/embed]</p>",
    ],
)
def test_other_content_is_not(content):
    assert not is_editable(content=content)


@pytest.mark.parametrize(
    "values",
    [
        {"title": "<img src=x onerror=go()>"},
        {"fields": {"acf.body": "<img src=x onerror=go()>"}},
        {"fields": {"acf.body": "&lt;img src=x onerror=go()&gt;"}},
        {"fields": {"acf.rows": [{"body": "[embed]"}]}},
        {"fields": {"acf.video": "https://social.example/status/1"}},
        {"fields": {"acf.link": {"url": "javascript:go()"}}},
        {"fields": {"unknown": "Jam"}},
    ],
)
def test_other_fields_are_not(values):
    assert not is_editable(**values)
