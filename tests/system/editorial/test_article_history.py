"""History, the article's page, its status and its event say where an article went, and what is missing."""

import re
from datetime import UTC, datetime

import pytest

from execution.outcome_events.events import build_event, outcome_of
from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.support.added_steps import COPY, chain_at, states
from tests.support.step_runs import finish, new_run
from tests.support.wechat_articles import Article
from tests.support.wechat_copies import ILLUSTRATED, copying, propose

pytestmark = pytest.mark.slow
TITLE = '{ title = "${article.title}" }'
LINKED = COPY + 'result = { id = "body.id", url = "body.url" }\n'


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        yield made


async def page(chain, path):
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    return await visitor.get(path)


async def rows(chain, path="/history"):
    """Return the commands that have a row of their own."""
    return re.findall(r'<a class="(?:what|need)" href="/commands/(\w+)"', (await page(chain, path)).text)


async def event_of(chain, status):
    view = await chain.room.at.status.view(status["command_id"])
    event = await chain.room.at.store.read(
        lambda conn: build_event(conn, view, outcome_of(view), lambda *_: None, None)
    )
    return event.message.data


async def test_an_article_has_one_row_and_one_event_with_the_link_to_its_copy(tmp_path):
    async with copying(tmp_path) as chain:
        articles = [await chain.run(await propose(chain, each)) for each in (ILLUSTRATED, Article("红茶", "红茶。"))]
        assert await rows(chain) == [each["command_id"] for each in reversed(articles)]
        assert await rows(chain, "/history?q=红茶") == [articles[1]["command_id"]]
        assert len(await rows(chain, "/history?kind=wechat")) == 4
        assert len(await rows(chain, "/commands")) == 6

        first = articles[0]
        links = (await event_of(chain, first))["links"]
        assert list(links) == ["wechat"]  # the draft has only the URLs of its pictures
        for path in ("/history", f"/commands/{first['command_id']}"):
            html = (await page(chain, path)).text
            for url in (first["url"], links["wechat"].replace("&", "&amp;")):
                assert f'href="{url}"' in html
            assert f'href="/commands/{first["nested_sagas"][0]["resource_id"]}"' in html


async def test_a_step_remains_then_is_missing_and_has_succeeded_after_a_new_run(chain):
    await chain.restart(chain.copy("news", TITLE, LINKED))
    chain.social.fail_next(422)
    article = await chain.run(await chain.article("price"))
    assert article["answers"]["remaining"] == ["news"]
    assert "PUBLISH_WORDPRESS_POST" in article["answers"]["succeeded"]
    assert "Not sent yet: News" in text(await page(chain, "/history"))

    abandoned = await chain.rule(article, "abandon")
    assert (abandoned["answers"]["remaining"], "news" in abandoned["answers"]["succeeded"]) == ([], False)
    assert "Missing: News" in text(await page(chain, "/history"))
    assert await rows(chain, "/history?result=failed") == [article["nested_sagas"][0]["resource_id"]]

    await finish(chain, await new_run(chain, article))
    status = await chain.room.query(command_id=article["command_id"])
    assert (states(status), "error_code" in status["nested_sagas"][0]) == ({"news": "SUCCESS"}, False)
    assert {"PUBLISH_WORDPRESS_POST", "news"} <= set(status["answers"]["succeeded"])
    assert (await event_of(chain, article))["links"] == {"news": f"{chain.social.url}/@blog/1"}
    assert "Missing" not in text(await page(chain, "/history"))


async def test_only_a_web_address_from_a_step_becomes_a_link(chain):
    await chain.restart(chain.copy("news", TITLE, LINKED))
    chain.social.fail_next(200, {"id": "1", "url": "javascript:alert(1)"})
    article = await chain.run(await chain.article("price"))
    assert (states(article), (await event_of(chain, article))["links"]) == ({"news": "SUCCESS"}, {})
    assert "javascript:" not in (await page(chain, "/history")).text


async def test_the_event_does_not_call_a_post_verified_that_a_step_found_hidden(chain):
    await chain.restart(chain.copy("news", TITLE))
    chain.social.fail_next(422)
    article = await chain.run(await chain.article("price"))
    await chain.write("posts/1", status="draft")
    await chain.submit_ruling(article, "continue")
    view = await chain.until(article, lambda view: view.nested_sagas[0].error_code == "article_hidden")
    assert (view.live, view.answers.diverged, view.answers.remaining) == (False, True, ("news",))

    assert "Hidden or deleted in WordPress" in text(await page(chain, "/history"))

    key = chain.home / "operators/olivia.pem"
    await chain.room.remit(f"cancel {view.nested_sagas[0].command_id} --reason hidden --operator-key {key}")
    await chain.until(article, lambda view: view.done)
    event = await event_of(chain, article)
    assert (event["outcome"], event["verified"], chain.social.posted) == ("partly_done", False, [])


async def test_the_status_has_diverged_from_an_audits_finding_until_the_post_is_intact_again(chain):
    await chain.restart()
    article = await chain.run(await chain.article("price"))

    async def status_after_audit(post_status):
        await chain.write("posts/1", status=post_status)
        await chain.room.desk.asks("audit")
        status = await chain.room.query(command_id=article["command_id"])
        return status["answers"]["diverged"], status["live"], status["done"]

    assert await status_after_audit("draft") == (True, False, True)
    assert await status_after_audit("publish") == (False, True, True)


async def test_lists_show_when_an_article_is_scheduled(chain):
    await chain.restart()
    now_s = chain.room.at.clock.now_ms() // 1000
    article = await chain.article("price", publish_at=f"{datetime.fromtimestamp(now_s + 7200, UTC):%Y-%m-%dT%H:%M}:00Z")
    await chain.sign(article)
    await chain.until(article, lambda view: view.state == "SCHEDULED")
    for path in ("/history", "/commands", "/objects?kind=article"):
        assert "Scheduled for" in text(await page(chain, path))
    for words in (("ls",), ("ls", "--articles")):
        assert article["publish_at"] in (await chain.room.desk.asks(*words, as_json=False)).stdout
