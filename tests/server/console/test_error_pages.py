"""A page opens while another command's review holds it up, and an unexpected error leads to the log."""

import re

import pytest

from server.console import pages
from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.support.console.reviews import article_with_copy
from tests.support.console.reviews import wechat_chain as wechat_chain


@pytest.mark.slow
async def test_an_article_s_page_leads_to_the_review_of_its_step(wechat_chain):
    wechat_chain.account.refuse("draft/add", 45002, "content size out of limit")
    review_id = await article_with_copy(wechat_chain)
    visitor = Visitor(console_app(wechat_chain.room.at))
    await visitor.logs_in()
    (step,) = re.findall(r'href="(/commands/\w+)">See the timeline', (await visitor.get(f"/reviews/{review_id}")).text)
    (article,) = re.findall(r'a step after <a href="([^"]+)', (await visitor.get(step)).text)
    assert f'href="/reviews/{review_id}">Review: Step failed' in (await visitor.get(article)).text


async def _fail(*_, **__):
    raise KeyError("a stored value")


async def test_an_unexpected_error_gets_a_page_whose_reference_is_in_the_log(olivia, monkeypatch, caplog):
    monkeypatch.setattr(pages, "find_status", _fail)
    olivia.expects_errors = True
    page = await olivia.get("/commands/cmd_1")
    (reference,) = re.findall(r'id="reference">(\w+)<', page.text)
    (record,) = (each for each in caplog.records if reference in each.getMessage())
    assert (page.status_code, record.exc_info[0]) == (500, KeyError)
    assert "Content-Security-Policy" in page.headers
    assert "a stored value" not in text(page)


async def test_an_unexpected_error_of_a_form_does_not_claim_that_nothing_happened(olivia, monkeypatch, caplog):
    page = await olivia.get("/freezes")
    monkeypatch.setattr("server.console.app.check_route", _fail)
    olivia.expects_errors = True
    said = (await olivia.submit(page, "/acts", verb="freeze on")).json()["say"]
    assert re.findall(r"err_\w+", said)[0] in caplog.text
    assert "whether your action was recorded" in said
