"""Structured data, sources and links, judged by the public page and by what the approver is shown."""

import html
import json
import re

import httpx
import pytest

from execution.articles.publishing.content.content import plain_text
from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.sampling import sampled
from tests.support.wordpress.editing import PARAGRAPH, Site
from tests.support.wordpress.plugins import SEO_PLUGINS, with_plugins
from tests.support.wordpress.structured_data import RATED, document, faq, node, script
from tests.system.e2e.real import fresh_name
from tests.system.reads.conftest import newsroom

QUESTION = "How long does plum jam keep?"
TEXT = f"{QUESTION} It keeps for 6 months."
FAQ = faq(QUESTION, "It keeps for 6 months.")
SOURCES = ["https://food.example/jam?a=1&b=2", "https://food.example/sugar"]


async def public_html(site, number):
    link = (await site.room.person.get(f"posts/{number}")).json()["link"]
    async with httpx.AsyncClient(trust_env=False, timeout=60) as reader:
        return (await reader.get(link)).raise_for_status().text


def faq_pages(page):
    found = re.findall(r'<script type="application/ld\+json"[^>]*>(.*?)</script>', page, re.DOTALL)
    return [json.loads(each) for each in found if "FAQPage" in each]


async def unfolded_screens(site, status):
    page, terminal = await site.screens(status)
    unfolded = re.sub(r"<details.*?</details>", "", page, flags=re.DOTALL)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", unfolded)).split()), terminal


async def is_selectable(site, status):
    visitor = Visitor(console_app(site.room.at))
    await visitor.logs_in()
    return f"approve-{status['command_id']}" in (await visitor.get("/queue")).text


@pytest.fixture(params=sampled(SEO_PLUGINS[:1], full=SEO_PLUGINS))
def seo_room(request, real_room, wordpress):
    with with_plugins(wordpress, seo=request.param):
        yield real_room


@pytest.mark.services
async def test_structured_data_and_sources_are_replaced_kept_and_cleared(seo_room):
    site = Site(seo_room)
    number = await site.post(content=f"{PARAGRAPH.format(TEXT)}\n<!-- wp:html -->{script(FAQ)}<!-- /wp:html -->")
    longer = faq(QUESTION, "It keeps for 9 months.")
    change = {"replacements": [{"old": "6 months", "new": "9 months"}], "structured_data": longer}
    await site.approve(await site.edit(number, **change, sources=SOURCES, show_sources=True))
    assert faq_pages(await public_html(site, number)) == [longer]

    rewritten = await site.edit(number, content=f"## {QUESTION}\n\nIn a cellar, it keeps for 9 months.")
    assert "warnings" not in rewritten
    await site.approve(rewritten)
    page = await public_html(site, number)
    assert faq_pages(page) == [longer]
    assert [html.unescape(page).count(f'href="{url}"') for url in SOURCES] == [1, 1]

    cleared = await site.edit(number, clear=["structured_data", "sources"])
    assert "FAQPage" in str((await site.shown(cleared))["cautions"])
    await site.approve(cleared)
    assert not re.search("FAQPage|food.example|>Sources<", await public_html(site, number))
    assert "wp:html" not in (await site.stored(number))["content"]


async def test_a_classic_post_gets_one_script_and_no_blocks_and_the_edit_can_be_undone(room):
    site = Site(room)
    before = f"{script(faq('Why?', 'Because.'))}\n{TEXT}\n{script(faq('When?', 'Now.'))}"
    number = await site.post(content=before)
    done = await site.approve(await site.edit(number, structured_data=FAQ))
    stored = (await site.stored(number))["content"]
    assert (faq_pages(stored), "wp:" in stored) == ([FAQ], False)
    assert (await site.edit(number, structured_data=FAQ))["code"] == "nothing_to_change"
    await site.approve(await room.propose(undo=done["command_id"]))
    assert (await site.stored(number))["content"] == before


async def test_an_faq_without_questions_is_sent_back_also_in_a_list(room):
    empty = {"@context": "https://schema.org", "@type": "FAQPage"}
    for data in (empty, [RATED, empty], json.dumps([empty])):
        status = await Site(room).article(fresh_name(), structured_data=data)
        assert (status["state"], "mainEntity" in str(status)) == ("NEEDS_REVIEW", True), status


@pytest.mark.parametrize(
    "arguments", [{"structured_data": RATED}, {"content": f"<p>A pan.</p>{script(RATED)}", "content_format": "html"}]
)
async def test_an_invented_rating_needs_its_own_look(room, arguments):
    site = Site(room)
    status = await site.article("pan", **arguments)
    assert not await is_selectable(site, status)
    assert "9312" in str(status["warnings"])
    for screen in await unfolded_screens(site, status):
        assert "4.9 out of 5, from 9312 reviews" in screen


def pan(rating):
    offer = node("Offer", price="19.99", priceCurrency="EUR")
    review = node("Review", author="Ann", reviewRating=node("Rating", ratingValue=rating))
    return document("Product", name="Pan", offers=offer, review=review)


async def test_a_new_or_raised_rating_is_a_risk_whatever_the_text_says(room):
    site, text = Site(room), "Rated 3.5 out of 5, at €19.99."
    new = await site.article("pan", content=text, structured_data=pan(5))
    assert not await is_selectable(site, new)
    for screen in await unfolded_screens(site, new):
        assert ('adds a rating: "5 out of 5"' in screen, "has not checked" in screen) == (True, True)

    number = await site.post(content=f"<p>{text}</p>{script(pan(3.5))}")
    assert "raises a rating" in str((await site.shown(await site.edit(number, structured_data=pan(5))))["cautions"])
    await room.token("--site blog --read-drafts")
    draft = await site.post(content=f"<p>{text}</p>{script(pan(3.5))}", status="draft")
    assert "adds a rating" in str((await site.shown(await site.edit(draft, status="publish")))["cautions"])


async def test_an_edit_of_the_text_shows_the_ratings_and_prices_also_in_a_plan(room):
    site, content = Site(room), f"<p>Rated 3.5 out of 5, at €19.99.</p>{script(pan(3.5))}"
    alone, *others = [await site.post(content=content) for _ in range(3)]
    status = await site.edit(alone, append="Enjoy.")
    assert (await site.shown(status))["cautions"] == {}
    for screen in await unfolded_screens(site, status):
        assert re.search(r"Price of Pan:? 19.99 EUR.*Rating of Pan:? 3.5 out of 5", screen)

    first, second = [(await room.query(post=str(each)))["edit"]["arguments"] for each in others]
    raised = {"content": content.replace("3.5", "4.5"), "content_format": "html"}
    plan = await room.propose(**first, replacements=[{"old": "19.99", "new": "24"}], more_edits=[second | raised])
    page = html.unescape((await site.screens(plan))[0])
    for part in ("Price of Pan: 19.99 EUR; Rating of Pan: 3.5 out of 5", 'the price "19.99"', "raises a rating"):
        assert part in page


async def test_an_edit_is_warned_only_of_the_claims_that_it_leaves_unsupported(room):
    site = Site(room)
    number = await site.post(title="6 jams", content=f"<p>{TEXT}</p>{script(FAQ)}{script(RATED)}")
    status = await site.edit(number, replacements=[{"old": "6 months", "new": "2 weeks"}])
    for told in (str(status.get("warnings")), str((await site.shown(status))["cautions"])):
        assert (told.count("6 months"), "9312" in told) == (1, False)
    assert "Search result" not in str(await site.screens(status)), "the SEO title was not read"


async def test_an_ordinary_article_shows_everything_unfolded_and_can_be_selected(room):
    site = Site(room)
    more = {"structured_data": FAQ, "sources": SOURCES, "meta_description": "All about jam.", "tags": ["damsons"]}
    status = await site.article("jam", content=TEXT, **more)
    for screen in await unfolded_screens(site, status):
        for part in ("Search result", "FAQ page", QUESTION, *SOURCES, "Readers do not see", "will not be published"):
            assert part in screen
    assert "show_sources" in str(status["warnings"])
    assert await is_selectable(site, status)


async def test_a_rating_that_an_editor_adds_to_the_draft_is_a_risk_too(room):
    site = Site(room)
    status = await site.article("pan")
    await site.write(f"posts/{await site.draft(status)}", content=f"<p>A pan.</p>{script(RATED)}")
    asked_again = await site.approve(status, ends="AWAITING_APPROVAL")
    assert "9312" in str((await site.shown(asked_again))["cautions"])


async def test_an_edit_cannot_remove_structured_data_that_the_site_requires(room, tmp_path_factory):
    account = (room.sandbox.url, "editor1", "sandbox-editor1")
    async with newsroom(tmp_path_factory.mktemp("home"), *account, "require = { structured_data = true }") as strict:
        site = Site(strict)
        number = await site.post(content=f"<p>{TEXT}</p>{script(FAQ)}")
        await site.approve(await site.edit(number, content=f"{TEXT} Enjoy."))
        cleared = await site.edit(number, clear=["structured_data"])
        assert (cleared["state"], "requires structured_data" in str(cleared)) == ("NEEDS_REVIEW", True)


async def test_the_list_of_sources_is_replaced_and_stays_last(room):
    site = Site(room)
    for sources in ([], ["javascript:alert(1)"]):
        assert (await site.article("jam", sources=sources, show_sources=True))["field"] == "sources"
    status = await site.article("jam", content=TEXT, sources=SOURCES[:1], show_sources=True, structured_data=FAQ)
    number = await site.draft(status)
    (note,) = (await site.approve(status))["warnings"]
    assert "rich result for FAQPage" in note
    await site.approve(await site.edit(number, append="Enjoy.", sources=SOURCES[1:], show_sources=True))
    assert plain_text((await site.stored(number))["content"]) == f"{TEXT} Enjoy. Sources food.example/sugar"


async def test_linking_words_never_nests_links(room):
    site = Site(room)
    linked = '<a href="https://old.example/">our plum jam recipe</a>'
    link = {"old": "plum jam", "new": '<a href="https://new.example/">plum jam</a>'}
    refused = await site.edit(await site.post(content=PARAGRAPH.format(linked)), replacements=[link])
    assert refused.get("code") == "markup_broken"

    number = await site.post(content=PARAGRAPH.format(f"See {linked} for plum jam."))
    done = await site.approve(await site.edit(number, replacements=[link | {"all": True}]))
    assert (await site.stored(number))["content"] == PARAGRAPH.format(f"See {linked} for {link['new']}.")
    assert "warnings" not in done

    nested = await site.article("jam", content=linked.replace(link["old"], link["new"]), content_format="html")
    assert (nested["state"], "inside another" in str(nested)) == ("NEEDS_REVIEW", True)
