"""An article reaches WeChat with all its text and pictures, or its page says why not."""

import asyncio
import contextlib
import html
import io
import re
from urllib.parse import quote

import pytest
from PIL import Image

from execution.articles.publishing.content.content import render
from execution.articles.text.copies import pictures
from execution.articles.text.copies.markup import plain_markup
from execution.articles.text.copies.shortening import shorten
from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.added_steps import states
from tests.support.availability import require_services
from tests.support.browser import browser, missing_browser
from tests.support.pictures import data_url, png, png_of_rows
from tests.support.sampling import sampled
from tests.support.step_runs import asking_step, finish, new_run
from tests.support.waiting import until
from tests.support.wechat_articles import Article, picture, ten_articles
from tests.support.wechat_copies import ILLUSTRATED, add_to_library, copying, propose
from tests.support.wechat_copies import chain as chain
from tests.system.e2e.real import WorkerProcess
from tests.system.e2e.world import Home
from tests.system.editorial.steps import swap
from tests.testbeds.vendors.base import Vendor

ARRIVED = {"wechat_draft": "SUCCESS", "wechat": "SUCCESS"}


def characters(markup):
    text = html.unescape(re.sub(r"(?s)<!--.*?-->|<[^>]*>", "", markup))
    return "".join(text.split())


async def check_article(chain, article):
    """Return the post's HTML and its copy, if that arrives."""
    account = chain.account
    account.requests.clear()
    proposed = await propose(chain, article)
    for screen in await chain.screens(proposed):
        assert article.says in screen
    post_id = await chain.draft(proposed)
    assert account.writes == []
    done = await chain.run(proposed)
    if not article.arrives:
        assert (article.says in str(proposed), done["live"], account.writes) == (True, True, [])
        return None
    assert states(done) == ARRIVED, done
    post = (await chain.room.person.get(f"posts/{post_id}?context=edit")).json()["content"]["raw"]
    copy = account.published.pop()
    without_notes = re.sub(r"<sup>\[2\]</sup>|<hr><p>\[2\] \S+/about/</p>", "", copy["content"])
    assert characters(without_notes) == characters(post)
    assert len(set(account.pictures_in(copy))) == len(article.pictures)
    assert article.title.startswith(copy["title"].removesuffix("…"))
    return post, copy


@pytest.mark.services
async def test_articles_go_through_wordpress_and_arrive_whole(tmp_path, wordpress):
    articles = ten_articles()
    async with copying(tmp_path, wordpress) as chain:
        for name in sampled(["hardest", "book"], full=list(articles)):
            copy = await check_article(chain, articles[name])
            assert (copy is not None) == articles[name].arrives


async def test_an_operator_can_raise_the_limits(chain):
    chain.account.limits |= {"title": 64, "content": 30_000}
    await chain.restart(chain.system + "title_chars_max = 99\ncontent_chars_max = 30000", chain.steps)
    _, copy = await check_article(chain, Article("茶" * 70, "茶" * 25_000))
    assert copy["title"] == "茶" * 63 + "…"


async def test_a_new_run_makes_the_copy_of_an_article_that_was_too_long(chain):
    proposed = await propose(chain, Article("绿茶", "PICTURE\n\n" + "茶" * 21_000, (png(2),)))
    post_id = await chain.draft(proposed)
    article = await chain.run(proposed)
    await chain.write(f"posts/{post_id}", title="短")
    await chain.restart(chain.system + "content_chars_max = 30000", chain.steps)
    chain.account.limits |= {"content": 30_000}
    run = await new_run(chain, article, "wechat")
    page, _ = await chain.screens(run)
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    frames = [(await visitor.get(url)).text for url in re.findall(r'src="(/previews/[^"]+)"', page)]
    assert (["茶茶" in frame for frame in frames], chain.account.writes) == ([True, True], [])
    await finish(chain, run)
    (copy,) = chain.account.published
    assert (copy["title"], len(chain.account.pictures_in(copy))) == ("短", 1)


async def test_the_approver_sees_the_files_that_wechat_gets(chain):
    content = "| 茶 |\n|---|\n| 温杯 |\n\nPICTURE"
    proposed = await propose(chain, Article("茶" * 40, content, (picture("webp"),), cover="webp"))
    page, _ = await chain.screens(proposed)
    assert ("茶" * 31 + "…" in page, "label Tea news" in page) == (True, True)
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    (frame,) = re.findall(r'src="([^"]+\?copy=[^"]+)"', page)
    assert "style=" not in characters((await visitor.get(frame)).text)
    urls = re.findall(r'<img src="([^"&]+)', (await visitor.get(frame)).text)
    seen = [(await visitor.get(url)).content for url in urls]
    other = (await chain.shown(proposed))["subject"]["added_steps"]["article"]["html"]
    assert "no such copy" in (await visitor.get(frame[:-64] + other[-64:])).text
    assert states(await chain.run(proposed)) == ARRIVED
    assert seen == list(chain.account.pictures.values())


LINKS = (
    "见[文档](https://a.example/docs?x=1&y=2)[^1]、[同一页](https://a.example/docs?x=1&y=2)、https://b.example/ 和"
    "[旧文](https://mp.weixin.qq.com/s/old)。\n\nhttps://c.example/page\n\n`[embed]x[/embed]`\n\n[^1]: 注"
)


async def test_readers_get_the_addresses_of_the_links_that_wechat_removes(chain):
    proposed = await propose(chain, Article("链接", LINKS))
    assert all("addresses as numbered notes" in screen for screen in await chain.screens(proposed))
    assert (await chain.shown(proposed))["subject"]["added_steps"]["steps"][0]["losses"] == []
    await chain.run(proposed)
    (copy,) = chain.account.published
    shown = characters(copy["content"])
    assert shown.startswith("见文档[2][1]、同一页[2]、https://b.example/和旧文。https://c.example/page[embed]x[/embed]")
    assert shown.endswith("[2]https://a.example/docs?x=1&y=2")
    assert re.findall('href="([^"]+)', copy["content"]) == ["https://mp.weixin.qq.com/s/old"]


async def test_a_copy_goes_without_the_addresses_that_do_not_fit(chain):
    proposed = await propose(chain, Article("链接", f"[文档](https://a.example/{'x' * 200})" + "茶" * 19_900))
    assert all("addresses do not fit" in screen for screen in await chain.screens(proposed))
    await chain.run(proposed)
    assert [characters(copy["content"]) for copy in chain.account.published] == ["文档" + "茶" * 19_900]


@pytest.mark.parametrize(
    ("title", "shortened"),
    [
        (
            "在生产环境里让智能体安全地写入数据并且完成可靠事务\uff1aCommand 模式与 Saga 的实践",
            "在生产环境里让智能体安全地写入数据并且完成可靠事务…",
        ),
        (
            "在生产环境里让智能体安全地写入数据之后\uff0c怎样完成一次真正可靠的分布式事务",
            "在生产环境里让智能体安全地写入数据之后…",
        ),
        ("Reliable transactions for distributed systems", "Reliable transactions for…"),
        ("What changed in PostgreSQL 17.10.2 for us", "What changed in PostgreSQL…"),
        ("x" * 40, "x" * 31 + "…"),
        ("👩\u200d🌾" * 9, "👩\u200d🌾" * 6 + "…"),
    ],
)
def test_a_title_is_cut_at_a_word_or_a_punctuation_mark(title, shortened):
    assert shorten(title, 32) == shortened


@pytest.mark.services
def test_a_copy_is_no_wider_than_a_phone(tmp_path):
    require_services(missing=missing_browser())
    word = "max_prepared_transactions_per_connection_pool_member"
    source = (
        f"## {word}\n\n见 https://a.example/{word} 和[文档](https://b.example/{word})。\n\n- > `{word}`\n\n"
        f"```\nset {word}=1\n```\n\n{'|connection' * 8}|\n{'|-' * 8}|\n{'|三十秒' * 8}|\n\n![宽](wide.png)"
    )
    stored = render(source.encode(), "markdown").html
    sources = {"wide.png": data_url(picture("png", size=(1200, 200)))}
    with browser(tmp_path) as window:
        window.resize(360, 900)
        for is_lean in (False, True):
            copy = plain_markup(stored, "https://blog.example/a/", sources, is_lean=is_lean, link_hosts=[])
            page = f'<!doctype html><meta name="viewport" content="width=device-width">{copy.html}'
            window.open(f"data:text/html;charset=utf-8,{quote(page)}")
            assert window.run("return document.documentElement.scrollWidth") == 360


async def test_a_picture_on_another_host_is_not_fetched_and_is_named_as_lost(chain):
    with Vendor() as other:
        footer = f"${{article.html}}<img src='{other.url}/a.png' alt='Logo'>"
        await chain.restart(chain.system, chain.steps.replace("${article.html}", footer))
        proposed = await propose(chain, ILLUSTRATED)
    (loss,) = (await chain.shown(proposed))["subject"]["added_steps"]["steps"][0]["losses"]
    assert re.match("Picture 3 is missing.*image_hosts", loss)
    assert other.requests == []


@pytest.mark.parametrize("count", sampled([51], full=[50, 51]))
async def test_a_step_uploads_at_most_fifty_pictures(chain, count):
    files = [png(number) for number in range(count)]
    footer = "".join(f"<img src='{data_url(file)}'>" for file in files)
    await chain.restart(chain.system, chain.steps.replace("${article.html}", "${article.html}" + footer))
    proposed = await propose(chain, Article("相册", "西湖。"))
    await chain.run(proposed)
    assert ("uploads at most 50" in str(proposed)) == (count > 50)
    assert list(map(chain.account.pictures_in, chain.account.published)) == ([] if count > 50 else [files])


async def test_an_edit_of_a_picture_holds_the_publication(chain):
    chain.account.refuse("freepublish/submit", 48001, "api unauthorized")
    proposed = await propose(chain, ILLUSTRATED)
    old_url = (await chain.shown(proposed))["subject"]["pictures"][-1]["url"]
    article = await chain.run(proposed)
    await chain.until(article, lambda view: view.reviews)
    new_url = (await add_to_library(chain, png(4)))["source_url"]
    await chain.run(await chain.edit(article["url"], **swap(old_url, new_url)))
    await chain.rule(article, "continue")
    step = await asking_step(chain, article)
    assert chain.account.published == []

    # The page of `publish` offers the pictures that WeChat has stored, but loads none unasked.
    page, _ = await chain.screens(step)
    assert "Load 2 pictures" in page
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    frames = [await visitor.get(f"/previews/{step['command_id']}{query}") for query in ("", "?site_pictures")]
    assert [each.text.count('<img src="https://mmbiz.qpic.cn/') for each in frames] == [0, 2]


async def test_a_step_asks_again_after_the_operator_has_edited_the_file(chain):
    proposed = await propose(chain, ILLUSTRATED)
    file = chain.home / "intents/wechat.toml"
    file.write_text(file.read_text().replace("timeout_s = 60", "timeout_s = 50"))
    await chain.restart(chain.system, chain.steps)
    assert states(await chain.run(proposed))["wechat_draft"] == "AWAITING_APPROVAL"
    assert chain.account.pictures == {}


@pytest.mark.parametrize("fault", sampled(["lost"], full=["lost", "killed"]))
async def test_a_fault_at_each_upload_leaves_one_draft_and_one_publication(chain, fault):
    account = chain.account
    proposed = await propose(chain, ILLUSTRATED)
    worker = WorkerProcess(Home(chain.home))
    respond = account.respond
    interrupted = []

    def interrupt_first_upload_of_each_file(request):
        response = respond(request)
        if not request.path.endswith(("uploadimg", "add_material")) or request.body in interrupted:
            return response
        worker.kill()
        interrupted.append(request.body)
        return None

    account.respond = interrupt_first_upload_of_each_file
    with contextlib.ExitStack() as stack:
        stack.callback(worker.kill)
        if fault == "killed":
            engine = "[engine]\nlease_s = 5.0\nrenew_s = 1.0\nsweep_s = 0.2"
            await chain.restart(chain.system, chain.steps, engine, has_worker=False)
            await asyncio.to_thread(worker.start)
        await chain.sign(proposed)
        for count in (1, 2, 3):
            await until(lambda count=count: len(interrupted) >= count)
            if fault == "killed":
                await asyncio.to_thread(worker.start)
        assert states(await chain.rested(proposed)) == ARRIVED
    (copy,) = account.published
    assert account.pictures_in(copy) == list(ILLUSTRATED.pictures)
    assert (len(account.sent("draft/add")), len(account.sent("freepublish/submit"))) == (1, 1)


def test_markup_keeps_lines_and_names_what_only_the_site_can_show():
    classic = 'One\n\n<a href="/b">two</a> <a href="#c">[gallery ids="1"]</a><video src="a"></video><script>x</script>'
    markup = plain_markup(classic, "https://blog.example/a/", {}, is_lean=True)
    assert markup.html == 'One<br><br><a href="https://blog.example/b">two</a> [gallery ids="1"]'
    assert (markup.missing, markup.unlinked) == (["the shortcode [gallery]", "the element <video>"], 1)


def test_a_converted_photo_is_upright_and_small_enough():
    exif = Image.Exif()
    exif[0x0112] = 6  # the camera was turned
    converted = pictures.convert_picture(picture("jpeg", None, (300, 100), exif=exif), ["jpeg"], 9_000)
    image = Image.open(io.BytesIO(converted.content))
    assert (len(converted.content) <= 9_000, image.height > image.width) == (True, True)


@pytest.mark.parametrize(("side", "reason"), [(8, "damaged"), (8_000, "pixels"), (60_000, "pixels")])
def test_a_damaged_or_huge_picture_is_not_converted(side, reason):
    with pytest.raises(pictures.UnusablePicture, match=reason):
        pictures.convert_picture(png_of_rows(b"\xff" * 200, side, side), ["jpeg"], None)
