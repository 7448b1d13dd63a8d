"""A review leads with what was to happen, the system's response, what is live, and the effect of each answer."""

import re
from dataclasses import replace

import pytest

from execution.core.next_action import VERDICTS
from execution.core.states import ReviewKind, Verdict
from execution.views.review_case import build_review_case
from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.support.console.reviews import LAST_PARAGRAPH, TITLE, article_with_copy
from tests.support.console.reviews import wechat_chain as wechat_chain
from tests.support.engine.reviews import ASKING, lost_mail
from tests.system.integration.world import proposal


async def review_screens(chain, review_id):
    """Return a visitor, the console's page, and what the page and the terminal say before their details."""
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    page = await visitor.get(f"/reviews/{review_id}")
    terminal = await chain.room.desk.asks("review", "show", review_id, as_json=False)
    openings = [text(page).partition("What did you check?")[0], terminal.stdout.partition("who can rule")[0]]
    return visitor, page, [" ".join(each.split()) for each in openings]


async def test_a_refused_copy_leads_with_the_error_and_renders_the_article_after_the_answers(wechat_chain):
    wechat_chain.account.refuse("draft/add", 45002, "content <b>size</b> out of limit")
    visitor, page, openings = await review_screens(wechat_chain, await article_with_copy(wechat_chain))
    for opening in openings:
        assert LAST_PARAGRAPH not in opening
        assert re.search("Save the draft.*content <b>size</b> out of limit.*The article is public.*Abandon", opening)
    (frame,) = re.findall(r'<iframe src="([^"]+)"', page.text)
    assert f"{LAST_PARAGRAPH}</p>" in (await visitor.get(frame)).text
    (cover,) = re.findall(r'<img src="(/pictures/[^"]+)', page.text)
    assert (await visitor.get(cover)).headers["content-type"] == "image/png"


async def test_a_lost_submission_is_named_after_its_article_and_says_where_to_look(wechat_chain):
    wechat_chain.account.lose("freepublish/submit")
    visitor, page, openings = await review_screens(wechat_chain, await article_with_copy(wechat_chain))
    for opening in openings:
        assert "draft-" not in opening
        assert all(fact in opening for fact in (TITLE, "No response", "mp.weixin.qq.com", "happens twice"))
    assert "WeChat draft draft-" not in text(await visitor.get("/"))
    (listed,) = (await wechat_chain.room.remit("review ls"))["reviews"]
    assert TITLE in listed["title"]
    asked = await visitor.submit(page, "/acts", verb="review rule", verdict="absent")
    assert "happens twice" in text(await visitor.get(asked.json()["go"]))


async def test_a_review_does_not_call_an_article_public_after_someone_took_it_down(world, office, olivia):
    command_id = await world.published()
    (post,) = world.reality().live
    await world.edit(post["id"], status="draft")
    await office.asks(*ASKING)
    await world.settle(command_id)
    page = text(await olivia.get(f"/reviews/{(await world.review(command_id)).review_id}"))
    assert re.search("Live now Remit found .* Acknowledge", page)
    assert "The article is public" not in page


@pytest.mark.parametrize("kind", [ReviewKind.DEAD_LETTER, ReviewKind.PERMANENT_FAILURE, ReviewKind.POISON])
async def test_no_review_advises_a_retry_while_a_request_has_an_unknown_outcome(world, kind):
    command_id = await lost_mail(world)
    review = replace(await world.review(command_id), kind=kind, verdicts=",".join(VERDICTS[kind]), facts="{}")
    case = build_review_case(await world.saga(command_id), review, (), None, world.clock.now_ms())
    assert "retry" not in case.asks
    assert "cannot tell whether" in case.asks


async def test_a_refused_ruling_is_explained_in_words(world, office, olivia):
    await world.published()
    command_id = await world.until_approval(proposal(version=2, content="# Second"))
    (post,) = world.reality().live
    await world.edit(post["id"], content="by hand")
    await world.approve(command_id)
    await world.settle(command_id)
    (review,) = (await world.rule(command_id, Verdict.CONTINUE)).reviews
    page = text(await olivia.get(f"/reviews/{review.review_id}"))
    assert re.search("The other version is still there.* has not changed what readers see", page)
