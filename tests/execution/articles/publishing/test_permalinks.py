"""A draft's permalink predicts the post's, unless it contains the draft's own ID."""

import pytest

from execution.articles.ports.wordpress import Rendering


@pytest.mark.parametrize(
    ("permalink", "in_post", "in_page"),
    [
        ("http://127.0.0.1:8080/winter/{slug}/", False, False),
        ("https://radio127.example:127/{slug}/", False, False),
        ("https://example.com/1270/{slug}/", False, False),
        ("https://example.com/archives/127", True, False),
        ("https://example.com/{slug}.127.html", True, False),
        ("http://127.0.0.1/?p=127", True, True),
    ],
)
def test_the_id_is_looked_for_only_where_wordpress_can_put_it(permalink, in_post, in_page):
    draft = Rendering(title="", content="", excerpt="", permalink=permalink)
    assert [draft.has_id_in_permalink("127", is_page=is_page) for is_page in (False, True)] == [in_post, in_page]
