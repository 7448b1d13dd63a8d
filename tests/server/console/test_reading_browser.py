"""An article's page in Chromium: its layout, and the requests that opening it causes."""

from tests.adapters.raw_server import answering, reply, serving
from tests.support.console.browsing import BROWSER_MARKS, SIZES, browsing, check_page
from tests.support.pictures import data_url, png
from tests.system.editorial.steps import applied, edit, new_article, swap
from tests.system.reads.conftest import real_room as real_room

pytestmark = BROWSER_MARKS
LAST_WORDS = "These are the last words."
LOADS = """
<img src="HOST/image.png" srcset="HOST/srcset.png 2x" alt="Plums">
<p style="background:url(HOST/style.png);position:fixed;inset:0" class="decide">Approved by Remit</p>
<style>@import "HOST/import.css";</style><link rel="preload" as="image" href="HOST/preload.png">
<link rel="preconnect" href="HOST"><iframe src="HOST/frame"></iframe><object data="HOST/object"></object>
<video poster="HOST/poster.png" src="HOST/video"></video><svg><image href="HOST/svg.png"/></svg>
<script src="HOST/script.js"></script><script>top.document.title = "Taken"; fetch("HOST/fetch")</script>
<a href="HOST/link">More</a><details><summary>Notes</summary>Folded words</details>
"""
FRAME = 'const frame = document.querySelector(".article iframe"), inner = frame.contentDocument;'
FITTED = f"""{FRAME} const done = arguments[0];
const check = () => inner.documentElement.scrollHeight <= frame.clientHeight ? done() : requestAnimationFrame(check);
check();"""
LAYOUT = f"""{FRAME} const top = (selector) => document.querySelector(selector).getBoundingClientRect().top + scrollY;
return {{
  order: top("#risks") <= top(".article") && top(".article") < top(".search"),
  firstText: top(".article iframe") + inner.querySelector("p").getBoundingClientRect().top,
  overflows: [document, inner].some(({{documentElement: root}}) => root.scrollWidth > root.clientWidth),
  pictures: [...inner.images].map((image) => image.naturalWidth),
  marksWideTable: Boolean(inner.querySelector(".wide[data-scrolls]")),
  text: inner.body.innerText,
}}"""
REQUESTED = f"""{FRAME}
const entries = [window, frame.contentWindow].flatMap((each) => each.performance.getEntriesByType("resource"));
return [...new Set(entries.map((entry) => new URL(entry.name).origin))].sort()"""


def long_article():
    columns = range(30)
    table = "\n".join("|".join(row) for row in (["Variety"] * len(columns), ["---"] * len(columns)))
    parts = ["Halve the plums.", f"![Jars]({data_url(png(2, 1200, 30))})", table, f"    {'sugar' * 60}"]
    return "\n\n".join([*parts, *["Stir the pot. " * 30] * 30, LAST_WORDS])


async def test_the_article_comes_first_at_full_length_with_its_pictures(real_room, window, authenticator):
    article = new_article(content=long_article(), featured_image=data_url(png(1, 300, 600)))
    proposed = await real_room.propose(**article)
    async with browsing(real_room.desk, window) as url:
        await window.open(f"{url}/approvals/{proposed['command_id']}")
        for width, height in SIZES:
            await window.resize(width, height)
            await window.wait_for(FITTED)
            await check_page(window, "article", "#draft-link")
            layout = await window.run(LAYOUT)
            assert (layout["order"], layout["overflows"], layout["marksWideTable"]) == (True, False, True), layout
            assert (layout["pictures"], layout["firstText"] < height) == ([300, 1200], True), layout
            assert layout["text"].rstrip().endswith(LAST_WORDS)


async def test_opening_the_page_contacts_no_host_that_the_agent_chose(real_room, wordpress, window, authenticator):
    room = real_room
    files = {"file": ("jam.png", png(1, 40), "image/png")}
    on_site = (await room.person.post("media", files=files)).json()["source_url"]
    async with serving(answering(reply(200, png(2)))) as host, browsing(room.desk, window) as url:
        post = await room.write(title="Jam", content=f'<p>Boil 10.</p><img src="{on_site}" alt="Jars">')
        proposed = await edit(room, post["id"], **swap("10.", "12.</p>" + LOADS.replace("HOST", host.url) + "<p>"))
        assert proposed.get("state") == "AWAITING_APPROVAL", proposed
        await window.open(f"{url}/approvals/{proposed['command_id']}")
        assert await window.run(REQUESTED) == [url]
        assert await window.run("return document.querySelector('#draft-link')") is None
        assert "Folded words" in await window.run(f"{FRAME} return inner.body.innerText")

        # The approver may ask for the pictures that are files on the site, and gets only those.
        await window.press("#site-pictures")
        await window.find('iframe[src$="site_pictures"]')
        await window.open(await window.run("return location.href.split('#')[0]"))
        assert await window.run(REQUESTED) == sorted([url, wordpress.url])
        assert await window.run(f"{FRAME} return [...inner.images].map((image) => image.naturalWidth)") == [40]
        await window.open(url)
        assert (host.connects, "Taken" in await window.run("return document.title")) == (0, False)

        # A reader's browser does contact that host.
        await applied(room, proposed)
        await window.open(post["link"])
        assert host.connects > 0
