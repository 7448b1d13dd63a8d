"""What an editor reads in proposals: a hidden post's text, replaced pictures, bulk edits and the inbox."""

import html
import re

import httpx
import pytest

from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.support.pictures import data_url, png
from tests.support.wordpress.plugins import with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, edit, edit_of, new_article, paragraph, plugin, stored, swap

pytestmark = pytest.mark.services
TEXT = "Sell the house and buy plums."
VIDEO_SYNTAX = "add_filter('the_content', fn($text) => str_replace('!video', '<iframe src=\"/\"></iframe>', $text));"


@pytest.fixture
async def olivia(real_room):
    visitor = Visitor(console_app(real_room.at))
    await visitor.logs_in()
    return visitor


async def page_of(visitor, proposed):
    assert proposed.get("state") == "AWAITING_APPROVAL", proposed
    return await visitor.get(f"/approvals/{proposed['command_id']}")


async def frames_of(visitor, page):
    return [await visitor.get(source) for source in re.findall(r'<iframe src="([^"]+)"', page.text)]


async def pictures_in(visitor, page):
    sources = re.findall(r'<img [^>]*?src="([^"]+)"', page.text)
    return [(await visitor.get(html.unescape(source))).content for source in sources]


async def terminal(room, proposed):
    return " ".join((await room.desk.asks("approve", proposed["command_id"], "--show", as_json=False)).stdout.split())


async def draft_with_pictures(room):
    files = ({"file": ("jam.png", png(seed), "image/png")} for seed in (1, 2))
    cover, inline = [(await room.person.post("media", files=each)).json() for each in files]
    content = paragraph(TEXT) + f'<img src="{inline["source_url"]}" alt="Jars">'
    return await room.write(
        title=fresh_name(), content=content, excerpt="Act today", featured_media=cover["id"], status="draft"
    )


async def test_publishing_a_draft_shows_everything_that_readers_get(real_room, olivia):
    room = real_room
    await room.token("--site blog --read-drafts")
    draft = await draft_with_pictures(room)
    proposed = await edit(room, draft["id"], status="publish")
    shown = await terminal(room, proposed)
    assert (TEXT in shown, "Act today" in shown) == (True, True)
    page = await page_of(olivia, proposed)
    (frame,) = await frames_of(olivia, page)
    assert (TEXT in frame.text, "Act today" in text(page)) == (True, True)
    assert await pictures_in(olivia, frame) == [png(1), png(2)]
    await applied(room, proposed)

    drafts = [await draft_with_pictures(room), await room.write(title="Tea", content="Brew it.", status="draft")]
    plan = await room.propose(more_edits=[await edit_of(room, each) | {"status": "publish"} for each in drafts])
    page = await page_of(olivia, plan)
    first, second = await frames_of(olivia, page)
    assert (TEXT in first.text, "Brew it." in second.text, TEXT in await terminal(room, plan)) == (True, True, True)
    assert "Load 1 picture from the site" in text(page)
    await applied(room, plan)
    assert [(await stored(room, each))["status"] for each in drafts] == ["publish", "publish"]


async def test_a_bulk_edit_names_its_posts_and_shows_their_search_results(real_room, wordpress, olivia):
    room = real_room
    with with_plugins(wordpress):
        posts = [await room.write(title=title, content=paragraph("Boil 10.")) for title in ("Plum jam", "Tea & cake")]
        edits = [await edit_of(room, each) | {"meta_description": f"Recipe {each['id']}"} for each in posts]
        # A description with the new text would count as the same replacement, and a post's ID can have any digits.
        plan = await room.propose(more_edits=[edits[0], edits[1] | swap("10", "twice")])
        page = await page_of(olivia, plan)
    title = "Change the meta description and text of “Plum jam” and “Tea & cake”"
    assert (title in text(page), title in text(await olivia.get("/"))) == (True, True)
    page_html = re.sub(r"<h4>Share card</h4>.*?</section>", "", page.text, flags=re.DOTALL)
    results = re.findall(r'<div class="result">\s*<span class="state good">After.*?</div>', page_html, re.DOTALL)
    for post, result in zip(posts, results, strict=True):
        assert (post["link"] in result, f"Recipe {post['id']}" in result) == (True, True)
    assert (await terminal(room, plan)).count("Search result, after:") == 2
    assert f"<ins><bdi>Recipe {posts[0]['id']}</bdi></ins>" in page.text
    assert ("Changes to the content" in text(page), "“Boil 10” → “Boil twice”" in text(page)) == (True, True)


async def test_a_row_has_its_picture_and_a_replaced_picture_is_shown_as_one(real_room, olivia):
    room, category = real_room, fresh_name()
    await room.token("--site blog", agent="ann.bot.nightly")
    await room.write("categories", name=category)
    article = new_article(featured_image=data_url(png(1)), categories=[category], excerpt="Ready in an hour")
    first = await room.propose(**article)
    inbox = await olivia.get("/")
    row = re.search(r'<a class="what.*?</a>', inbox.text, re.DOTALL)[0]
    for part in ("Ready in an hour", category, "nightly (ann&#39;s bot)"):
        assert part in row
    assert await pictures_in(olivia, inbox) == [png(1)]
    await applied(room, first)

    changes = {"featured_image": data_url(png(2)), "content": f"Boil the plums.\n\n![Jars]({data_url(png(3))})"}
    page = await page_of(olivia, await room.propose(**article | changes | {"version": 2}))
    assert await pictures_in(olivia, page) == [png(1), png(2), png(3)]
    assert "artifact://" not in page.text.partition('<section class="reading"')[0]


async def test_only_a_harmless_draft_is_linked(real_room, wordpress, olivia):
    async def link_of(**arguments):
        page = await page_of(olivia, await real_room.propose(**new_article(**arguments)))
        link = re.search(r'id="draft-link" href="([^"]+)"', page.text)
        assert (link is None) == ('id="no-draft-link"' in page.text)
        return link and link[1]

    link = await link_of(content=f"## Jam\n\n{TEXT}\n\n![Jars]({data_url(png(1, 1100, 400))})")
    async with httpx.AsyncClient(trust_env=False, timeout=60, follow_redirects=True) as editor:
        assert (await editor.get(link)).status_code == 404
        login = {"log": "editor1", "pwd": "editor1-pw", "redirect_to": link}
        assert TEXT in (await editor.post(f"{wordpress.url}/wp-login.php", data=login)).text
    assert await link_of(content="<p>[unknown_shortcode]</p>", content_format="html") is None
    with plugin(wordpress, VIDEO_SYNTAX):
        assert await link_of(content="Watch: !video") is None
