"""A review's facts and all of its answers are on the first screen, also on a phone."""

import sqlite3

import pytest

from execution.core.next_action import VERDICTS
from execution.core.states import ReviewKind
from tests.support.console.browsing import BROWSER_MARKS, SIZES, TITLE, browsing, check_page
from tests.support.console.reviews import article_with_copy
from tests.support.console.reviews import wechat_chain as wechat_chain
from tests.support.engine.reviews import ASKING, left_draft, lost_mail
from tests.support.sampling import sampled
from tests.system.integration.world import proposal

pytestmark = [*BROWSER_MARKS, pytest.mark.usefixtures("authenticator")]
BELOW_THE_SCREEN = """return [...document.querySelectorAll(".briefing, .option")]
  .filter((each) => each.getBoundingClientRect().bottom > innerHeight).map((each) => each.innerText)"""


async def check_review(window, url, name):
    for size in sampled(SIZES[:1], full=SIZES):
        await window.resize(*size)
        await window.open(url)
        await check_page(window, f"review-{name}", ".option")
        assert await window.run(BELOW_THE_SCREEN) == [], (name, size)
    await window.press(".option:last-child input")
    assert await window.text(".ruling button") == f"{await window.text('.option:last-child strong')}…"


async def test_the_reviews_of_a_long_articles_copy(wechat_chain, window):
    wechat_chain.account.refuse("draft/add", 45002, "content size out of limit")
    refused = await article_with_copy(wechat_chain, "refused")
    wechat_chain.account.lose("freepublish/submit")
    lost = await article_with_copy(wechat_chain, "lost")
    async with browsing(wechat_chain.room.desk, window) as url:
        await check_review(window, f"{url}/reviews/{refused}", "refused-copy")
        assert "content size out of limit" in await window.text("main")
        await check_review(window, f"{url}/reviews/{lost}", "lost-copy")


async def test_each_kind_of_review(world, office, window):
    await world.published()
    conflicting = await world.until_approval(proposal(version=2, title=TITLE, content="# Second\n\nUse fresh water."))
    (post,) = world.reality().live
    await world.edit(post["id"], content="<p>Ask for decaf.</p>")
    await world.approve(conflicting)
    await world.settle(conflicting)
    await lost_mail(world, "mailed")
    await left_draft(world)
    await office.asks(*ASKING)
    reviews = {each["kind"]: each["review_id"] for each in (await office.asks("review", "ls")).document["reviews"]}
    assert {"CONFLICT", "OUTCOME_UNKNOWN", "ORPHAN"} <= set(reviews)
    async with browsing(office, window) as url:
        for kind, review_id in reviews.items():
            await check_review(window, f"{url}/reviews/{review_id}", kind.lower())
        # The conflict's step stands in for the kinds that take crashes or hours to cause.
        for kind in sampled([ReviewKind.COMPENSATION_FAILED], full=sorted(set(VERDICTS) - set(reviews))):
            with sqlite3.connect(world.database) as journal:
                values = kind.value, ",".join(VERDICTS[kind]), reviews["CONFLICT"]
                journal.execute("UPDATE reviews SET kind = ?, verdicts = ? WHERE review_id = ?", values)
            journal.close()
            await check_review(window, f"{url}/reviews/{reviews['CONFLICT']}", kind.lower())
