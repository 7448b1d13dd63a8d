"""The editor is warned of removed HTML only if it may change what readers learn."""

from tests.support.wordpress.editing import Site
from tests.system.editorial.steps import new_article

CENTERED = '<!-- check -->\n\n<p align="center">Plum jam</p>'


async def test_removed_layout_goes_to_the_agent_and_the_details(room):
    site = Site(room)
    post = await site.post(content="Old text.")
    for status in (await room.propose(**new_article(content=CENTERED)), await site.edit(post, append=CENTERED)):
        page, _ = await site.screens(status)
        assert "p[align]" in " ".join(status["warnings"])
        assert "<dt>Removed layout</dt><dd>comment, p[align]</dd>" in page
        assert "Check before approving" not in page
        assert "removed some of its HTML" not in page


async def test_revealed_text_is_a_warning(room):
    status = await room.propose(**new_article(content=f"{CENTERED}\n\n<p hidden>Half price</p>"))
    page, terminal = await Site(room).screens(status)
    assert "Check before approving" in page
    assert 'was removed: "p[hidden]".' in terminal
