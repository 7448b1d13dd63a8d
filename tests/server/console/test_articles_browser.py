"""A day's articles are read in turn in Chromium, and approved with one touch."""

import re

from tests.support.console.browsing import BROWSER_MARKS, browsing, check_page
from tests.support.pictures import data_url, png
from tests.support.sampling import sampled
from tests.support.wordpress.editing import Site
from tests.support.wordpress.structured_data import RATED, faq
from tests.system.e2e.real import fresh_name
from tests.system.reads.conftest import real_room as real_room
from tests.system.reads.conftest import room as room

pytestmark = BROWSER_MARKS
ARTICLES = sampled(3, full=20)
QUESTION = "How long does plum jam keep?"
ANSWER = "Sealed jars keep for 6 months in a cool cupboard."


def article(number, tag):
    return {
        "title": f"Plum jam without pectin, part {number + 1}",
        "content": f"Halve the plums.\n\n![Plums]({data_url(png(number, 160, 60))})\n\n## {QUESTION}\n\n{ANSWER}",
        "meta_description": "Make plum jam from three ingredients, and keep it all winter.",
        "featured_image": data_url(png(100 + number, 240, 120)),
        "tags": [tag, f"{tag} {number}"],
        "structured_data": faq(QUESTION, ANSWER),
        "sources": ["https://food.example/preserving"],
    }


async def test_articles_with_new_tags_and_pictures_take_one_touch(real_room, wordpress, window, authenticator):
    site = Site(real_room)
    tag = fresh_name()
    await real_room.token("--site blog --uses 30 --open 30")
    ordinary = [await site.article(f"{tag}-{number}", **article(number, tag)) for number in range(ARTICLES)]
    risky = await site.article(f"{tag}-pan", title="The best jam pan", structured_data=RATED)

    async with browsing(real_room.desk, window) as url:
        await window.open(f"{url}/queue")
        await window.press("#select-all")
        assert "1 not selected" in await window.text("#selection-note")
        await window.press("#select-all")
        await window.press(".peek > summary")
        await check_page(window, "articles", ".peek[open] .search")
        for number in range(ARTICLES):
            assert re.search(rf"part {number + 1}\b.*FAQ page", await window.text(".peek[open]"), re.DOTALL)
            await window.press(".peek[open] [data-read-next=select]")
        touches = authenticator()
        await window.press("#approve-selection")
        assert f"Approved {ARTICLES} of {ARTICLES}" in await window.text(".told")
        assert authenticator() == touches + 1

    states = [(await site.status(each))["state"] for each in (*ordinary, risky)]
    assert states == ["SUCCESS"] * ARTICLES + ["AWAITING_APPROVAL"]
    tags = wordpress.sql(f"SELECT count FROM wp_terms JOIN wp_term_taxonomy USING (term_id) WHERE name LIKE '{tag}%'")
    assert sorted(int(count) for (count,) in tags) == [1] * ARTICLES + [ARTICLES]


WHOLE_ROWS = """
const bottom = document.querySelector('.decide').getBoundingClientRect().top;
const rows = [...document.querySelectorAll('.proposals > li')];
return rows.filter((row) => row.getBoundingClientRect().bottom <= bottom).length;
"""
CLIPPED_LINKS = """
const right = document.querySelector('.bar nav').getBoundingClientRect().right + 0.5;
const links = [...document.querySelectorAll('.bar nav a')];
return links.filter((a) => a.getBoundingClientRect().right > right).map((a) => a.text);
"""


async def test_a_phone_shows_four_articles_and_every_link_of_the_bar(room, window, authenticator):
    site = Site(room)
    for number in range(4):
        fields = {"excerpt": ANSWER * 3, "featured_image": data_url(png(number, 240, 120))}
        await site.article(f"jam-{number}", title=f"Plum jam without pectin, part {number + 1}", **fields)
    async with browsing(room.desk, window) as url:
        await window.resize(390, 664)
        await window.open(url)
        assert await window.run(WHOLE_ROWS) == 4
        await window.resize(320, 568)
        await window.run("document.getElementById('count').textContent = '120'")
        assert await window.run(CLIPPED_LINKS) == []
