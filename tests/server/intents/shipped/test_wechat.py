"""The shipped WeChat intents, against a mock."""

import asyncio
import json
import sys

import pytest

from server.configuration.loader import ConfigError, load_config
from server.intents.shipped.setups import load_setup
from server.intents.wrapped.file import parse_wrapped_file
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.intents.shipped import enable_wechat, fault_test, page, stored_outside_secrets, try_to_enable
from tests.support.pictures import GIF, data_url, png
from tests.testbeds.vendors.wechat import APP_ID, APP_SECRET, REFUSED_BY_MODERATION, TOKEN_PREFIX, WeChat

COVER = data_url(png(1))
ARTICLE = {"title": "郁金香的养护", "content": "<p>秋天种下球根 🌷</p>", "cover": COVER}


@pytest.fixture
def account():
    with WeChat() as mock:
        yield mock


def results(status):
    return status["untrusted"]["results"]


def test_the_setup_explains_a_refused_login_and_writes_nothing(desk, account):
    account.is_ip_allowed = False
    refused = try_to_enable(desk, "wechat", {"url": account.url, "app_id": APP_ID}, app_secret=APP_SECRET)
    assert (refused.error, "not in whitelist" in refused.stdout) == ("setup_failed", True), refused.stdout
    account.is_ip_allowed = True
    enable_wechat(desk, account)
    assert {each.path for each in account.requests} == {"/cgi-bin/stable_token", "/cgi-bin/draft/count"}


def test_saving_a_draft_passes_the_fault_test(desk, account):
    enable_wechat(desk, account)
    for number in range(25):  # more than one page
        account.add_draft(f"Earlier {number}")
    scenarios = fault_test(desk, "wechat.save_draft", {**ARTICLE, "title": "茶 {id}"})
    saved = [articles[0]["title"] for articles in account.drafts.values()][25:]
    wanted = [each["arguments"]["title"] for name, each in scenarios.items() if not name.endswith(":rejected")]
    assert saved == wanted
    assert [scenarios[name]["rulings"] for name in ("call:lost-response", "draft:lost-response")] == [[], []]


def test_storing_a_picture_passes_the_fault_test(desk, account):
    enable_wechat(desk, account)
    fault_test(desk, "wechat.upload_picture", {"picture": COVER})
    assert set(account.pictures.values()) == {png(1)}


def test_publishing_passes_the_fault_test_and_asks_after_a_lost_response(desk, account, tmp_path):
    enable_wechat(desk, account)
    drafts = tmp_path / "drafts.json"
    drafts.write_text(json.dumps([account.add_draft(f"茶 {number}") for number in range(10)]))
    (setup := tmp_path / "next_draft.py").write_text(
        "import json, pathlib, sys\n"
        "file = pathlib.Path(sys.argv[1])\n"
        "first, *rest = json.loads(file.read_text())\n"
        "file.write_text(json.dumps(rest))\n"
        "print(json.dumps({'arguments': {'media_id': first}}))\n"
    )
    scenarios = fault_test(desk, "wechat.publish", {}, "--setup", f"{sys.executable} -I -S {setup} {drafts}")
    assert scenarios["call:lost-response"]["rulings"] == ["present"]
    assert len(account.sent("freepublish/submit")) == len(account.published) == len(scenarios) - 1


async def test_a_chinese_article_is_saved_shown_and_published(desk, account):
    await asyncio.to_thread(enable_wechat, desk, account)
    async with serving(desk) as agent:
        picture = await agent.run("wechat_upload_picture", {"picture": COVER})
        hosted = f'<img src="{results(picture)["call"]["url"]}">'
        content = f'{ARTICLE["content"]}{hosted}<img alt="" src="https://example.com/a.png">'
        waiting = await agent.propose("wechat_save_draft", {**ARTICLE, "content": content})
        assert "does not host: https://example.com/a.png." in await page(desk, waiting)
        account.expire_token()
        draft_id = results(await approved(agent, waiting))["draft"]["id"]
        (draft,) = account.drafts[draft_id]
        assert (draft["title"], draft["content"]) == (
            ARTICLE["title"],
            ARTICLE["content"] + hosted.replace("src", "data-src"),
        )
        assert account.pictures[draft["thumb_media_id"]] == png(1)

        account.expire_token()
        assert draft_id in str(await agent.send("query_wechat_list_drafts", {"arguments": {}}))
        waiting = await agent.propose("wechat_publish", {"media_id": draft_id})
        shown = await page(desk, waiting)
        assert ["郁金香的养护" in shown, "秋天种下球根" in shown, "cannot show" in shown] == [True, True, False], shown
        done = await approved(agent, waiting)
        assert (done["state"], done["verified"]) == ("SUCCESS", True)
        assert results(done)["call"]["url"].startswith("https://mp.weixin.qq.com/s/")
        assert (await agent.propose("wechat_publish", {"media_id": draft_id}))["deduplicated"]
    assert (account.published, len(account.tokens)) == ([draft], 3)
    assert (await desk.asks("audit")).document["findings"] == []
    assert [stored_outside_secrets(desk, each) for each in (APP_SECRET, TOKEN_PREFIX)] == [[], []]


def test_the_setup_allows_uploads_and_refuses_a_limit_that_is_no_number(desk, account):
    enable_wechat(desk, account)
    assert load_config(desk.home).settings.limits.upload_mib_per_day == 500
    refused = try_to_enable(desk, "wechat", {"content_chars_max": "0"})
    assert "must be a whole number above 0" in refused.stdout


@pytest.mark.parametrize(
    ("written", "edited", "problem"),
    [
        ('each_picture = "content"', 'each_picture = "title"', "not an argument of the type html"),
        ("harmless = true", "harmless = false", "needs a harmless step"),
        (', url = "body.url"', "", "needs the picture's URL"),
        ("digest = { chars_max", "summary = { chars_max", "is not an argument"),
        ('content = "html"', 'content = "html", digest = "html"', "no step that uploads its pictures"),
    ],
)
def test_a_mistake_about_pictures_or_limits_is_named(written, edited, problem):
    with pytest.raises(ConfigError, match=problem):
        parse_wrapped_file(load_setup("wechat").file_text().replace(written, edited), "wechat.toml")


async def test_a_direct_call_is_warned_of_what_wechat_may_refuse(desk, account):
    await asyncio.to_thread(enable_wechat, desk, account)
    async with serving(desk) as agent:
        content = f'<a href="#end">尾</a><img src="https://mmecoa.qpic.cn/a/0">{"茶" * 20_000}'
        waiting = await agent.propose("wechat_save_draft", {**ARTICLE, "title": "茶" * 64, "content": content})
        shown = await page(desk, waiting)
        for warning in ("the limit is 32", "the limit is 19,999", "own sections: #end"):
            assert warning in shown
        assert "does not host" not in shown
        gif = data_url(GIF).replace("image/png", "image/gif")
        assert "it is a GIF file" in await page(desk, await agent.propose("wechat_upload_picture", {"picture": gif}))
        unknown = f'<img src="artifact://uploads/{"0" * 64}">'
        assert "payload_missing" in str(await agent.propose("wechat_save_draft", {**ARTICLE, "content": unknown}))


async def test_a_lost_draft_is_found_without_reading_old_ones(desk, account):
    await asyncio.to_thread(enable_wechat, desk, account)
    for number in range(300):
        account.updated_at[account.add_draft("Earlier")] = number
    account.lose("draft/add")
    async with serving(desk) as agent:
        assert (await agent.run("wechat_save_draft", ARTICLE))["state"] == "SUCCESS"
    assert len(account.drafts) == 301
    assert {each.json["offset"] for each in account.sent("draft/batchget")} == {0}


async def test_a_picture_post_is_not_published_with_another_picture(desk, account):
    await asyncio.to_thread(enable_wechat, desk, account)
    picture = {"image_media_id": "first"}
    draft = account.add_draft("茶", article_type="newspic", image_info={"image_list": [picture]})
    async with serving(desk) as agent:
        waiting = await agent.propose("wechat_publish", {"media_id": draft})
        assert "This is a picture post" in await page(desk, waiting)
        picture["image_media_id"] = "second"
        assert (await approved(agent, waiting))["error_code"] == "draft_missing_or_changed"
    assert account.published == []


async def test_refusals_fail_with_their_reason(desk, account):
    await asyncio.to_thread(enable_wechat, desk, account)
    async with serving(desk) as agent:
        missing = await agent.propose("wechat_publish", {"media_id": "draft-0"})
        assert missing["error_code"] == "draft_missing_or_changed"

        edited = account.add_draft("茶")
        waiting = await agent.propose("wechat_publish", {"media_id": edited})
        account.drafts[edited][0]["content"] = "<p>Another text</p>"
        assert (await approved(agent, waiting))["error_code"] == "draft_missing_or_changed"
        assert not account.sent("freepublish/submit")

        account.refuse("freepublish/submit", 48001, "api unauthorized")
        refused = await agent.run("wechat_publish", {"media_id": account.add_draft("花")})
        assert (refused["state"], refused["error_code"]) == ("FAILED", "48001")

        account.polls, account.verdict = 0, REFUSED_BY_MODERATION
        moderated = await agent.run("wechat_publish", {"media_id": account.add_draft("草")})
        assert (moderated["state"], "did not pass moderation" in str(moderated)) == ("FAILED", True), moderated
    assert account.published == []
