"""An editor corrects an article in WordPress's block editor, and approves it once."""

import asyncio
import contextlib
import json
from datetime import UTC, datetime, timedelta

import pytest

from capabilities.keys import save_private_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.endpoints.http_server import bind, serve
from server.machine import SystemClock
from tests.support.console.browsing import BROWSER_MARKS, SIZES, TITLE, check_page
from tests.support.operators import key_of
from tests.support.pictures import png
from tests.support.wechat_copies import add_to_library
from tests.support.wordpress.block_editor import BlockEditor
from tests.support.wordpress.correcting import (
    announced,
    archived,
    correcting,
    need_two_approvers,
    outcome_event,
    requests_of,
)
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import paragraph, swap

pytestmark = BROWSER_MARKS
APPROVE = ".decide form[data-sign] button.main"
ARTICLE = (
    "You recieve the plums in May.\n\n## Boiling\n\n- Halve them.\n- Stir.\n\nWrite [gallery] for more.\n\n"
    "![Jars](media:{picture})\n\n| Plums |\n|--:|\n| 3 |"
)
CHANGED_WORDS = "return [...document.querySelectorAll('#corrections :is(del, ins)')].map((each) => each.textContent)"
IS_WORD_VISIBLE = """const word = document.querySelector('#corrections ins'), box = word.getBoundingClientRect();
return scrollY === 0 && document.elementFromPoint(box.left + 2, box.bottom - 2) === word"""


@pytest.fixture
async def chain(tmp_path, wordpress):
    (home := tmp_path / "home").mkdir()
    async with correcting(home, wordpress) as made:
        yield made


@contextlib.asynccontextmanager
async def console(chain, window, name):
    """Serve the console, and yield its URL once this approver has logged in."""
    with bind("127.0.0.1", 0) as listener:
        port = listener.getsockname()[1]
        settings = chain.room.desk.settings
        settings.write_text(f"{settings.read_text().partition('[console]')[0]}\n[console]\nport = {port}\n")
        async with open_installation(load_config(chain.home)) as at:
            stop = asyncio.Event()
            serving = asyncio.create_task(serve(console_app(at), listener, stop))
            try:
                key = chain.home / f"operators/{name}.pem"
                if not key.exists():
                    save_private_key(key_of(name), key)
                await window.resize(1280, 800)
                await window.open(f"http://remit.localhost:{port}/login")
                await window.write("#key-text", key.read_text().replace("\n", " "))
                await window.click("#login button")
                await window.find(".who")
                yield f"http://remit.localhost:{port}"
            finally:
                await window.open("about:blank")
                stop.set()
                await serving


async def correct_in_wordpress(window, title, tag):
    """Follow the page's button, correct the typo, the title and the tags, save, and go back to the page's tab."""
    (page,) = await window.tabs()
    await window.click(".decide .edit-draft, #correcting > .edit-draft")
    (tab,) = set(await window.tabs()) - {page}
    await window.switch_to(tab)
    await window.resize(1280, 800)
    editor = BlockEditor(window.window)
    await asyncio.to_thread(editor.log_in_if_asked)
    await asyncio.to_thread(editor.replace_word, "recieve", "receive")
    await asyncio.to_thread(editor.set_title, title)
    await asyncio.to_thread(editor.add_tag, tag)
    await asyncio.to_thread(editor.save_draft)
    await window.close_tab()
    await window.switch_to(page)


async def approve(window):
    if code := await window.run("return document.querySelector('.confirm code')?.textContent"):
        await window.write("#slug", code)
    await window.click(APPROVE)
    await window.find(".told")


async def test_a_scheduled_article_is_corrected_approved_once_and_goes_everywhere(chain, window, monkeypatch):
    name, tag = fresh_name(), fresh_name()
    cover = await add_to_library(chain, png(1, 90, 40))
    content = ARTICLE.format(picture=cover["id"])
    proposed = await chain.article(
        name, title="Plum jma", content=content, tags=[f"{name}-new"], featured_image=str(cover["id"]), notify=["hook"]
    )
    post, command = await chain.draft(proposed), proposed["command_id"]
    chosen = (datetime.now(UTC) + timedelta(hours=2)).replace(second=0, microsecond=0)
    signed = f"--hash {proposed['approval']['content_hash']} --operator-key {chain.home}/operators/olivia.pem"
    await chain.room.remit(f"approve {command} {signed} --at {chosen.isoformat()}")
    await chain.until(proposed, lambda view: view.state == "SCHEDULED")

    async with console(chain, window, "erin") as url:
        await window.open(f"{url}/commands/{command}")
        await correct_in_wordpress(window, "Plum jam", tag)
        await window.find("#corrections")
        assert "Plum jam" in await window.text("h1")
        assert [each.strip(", ") for each in await window.run(CHANGED_WORDS)] == [
            "jma",
            "jam",
            "recieve",
            "receive",
            tag,
        ]
        await window.find(".decide .edit-draft")
        for width, height in SIZES:
            await window.resize(width, height)
            await check_page(window, "corrected", "#chosen-time")
            assert await window.run(
                "const page = document.documentElement; return page.scrollWidth <= page.clientWidth"
            )
        await approve(window)

    view = await chain.until(proposed, lambda view: view.state == "SCHEDULED")
    assert view.publish_at_ms == chosen.timestamp() * 1000
    assert ((await chain.stored(post))["status"], chain.account.published) == ("draft", [])
    await chain.stop()
    now_ms = SystemClock.now_ms
    ahead_ms = view.publish_at_ms - now_ms(SystemClock())
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + ahead_ms)
    await chain.restart(*chain.sections)

    event = await outcome_event(chain, proposed)
    assert (event["outcome"], event["editor_changes"]) == ("succeeded", ["content", "tags", "title"])
    assert await requests_of(chain, proposed) == [("VOID", 1), ("CONSUMED", 1)]
    live = await chain.stored(post)
    assert (live["status"], live["slug"], live["title"], len(live["tags"])) == ("publish", name, "Plum jam", 2)
    assert "&#091;gallery]" in live["content"]
    files = archived(chain, f"{name}/v1-corrected")
    assert (files["content.html"], "You receive the plums" in live["content"]) == (live["content"], True)
    assert json.loads(files["metadata.json"])["tags"] == [tag, f"{name}-new"]
    (copy,) = chain.account.published
    assert (copy["title"], "You receive the plums" in copy["content"]) == ("Plum jam", True)
    assert [each["title"] for each in announced(chain)] == ["Plum jam"]


async def test_a_word_that_was_corrected_deep_in_an_article_is_on_the_first_screen(chain, window):
    prose = "Plums ripen in **late summer**, and [the old kinds](https://example.org/plums) make the best jam. " * 6
    content = f"{prose}\n\n## Boiling\n\n{prose}You recieve the jars in May. {prose}\n\n| Plums |\n|--:|\n| 3 |"
    proposed = await chain.article(fresh_name(), title=TITLE, content=content)
    post = await chain.draft(proposed)
    await chain.write(f"posts/{post}", content=(await chain.stored(post))["content"].replace("recieve", "receive"))

    async with console(chain, window, "erin") as url:
        await window.open(f"{url}/approvals/{proposed['command_id']}")
        await window.find("#corrections")
        assert not set("[*#|") & set(await window.text("#corrections"))
        for width, height in SIZES:
            await window.resize(width, height)
            await check_page(window, "corrected-word", "#corrections ins")
            assert await window.run(IS_WORD_VISIBLE), width


async def test_an_edit_of_a_live_post_is_corrected_and_approved_by_two(chain, window):
    await need_two_approvers(chain)
    tags = [(await chain.write("tags", name=fresh_name()))["id"] for _ in range(3)]
    cover = await add_to_library(chain, png(1, 90, 40))
    fields = {"title": "Plum jma", "content": paragraph("You recieve plums."), "featured_media": cover["id"]}
    post = await chain.post(**fields, slug=fresh_name(), tags=tags)
    proposed = await chain.edit(post, **swap("plums", "pears"))
    path = f"/approvals/{proposed['command_id']}"

    async with console(chain, window, "erin") as url:
        await window.open(url + path)
        for width, height in SIZES:
            await window.resize(width, height)
            await check_page(window, "correctable", ".edit-draft")
        await correct_in_wordpress(window, "Pear jam", fresh_name())
        await window.find("#corrections")
        await approve(window)
    assert (await chain.stored(post))["title"] == "Plum jma"
    async with console(chain, window, "pat") as url:
        await window.open(url + path)
        assert "Pear jam" in await window.text("h1")
        await approve(window)

    assert (await outcome_event(chain, proposed))["outcome"] == "succeeded"
    assert await requests_of(chain, proposed) == [("VOID", 0), ("CONSUMED", 2)]
    live = await chain.stored(post)
    assert (live["title"], live["content"]) == ("Pear jam", paragraph("You receive pears."))
    assert (set(tags) < set(live["tags"]), live["featured_media"]) == (True, cover["id"])
    assert archived(chain, f"post-{post}/v1-corrected")["content.html"] == live["content"]


IS_ON_FIRST_SCREEN = """const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT);
while (texts.nextNode()) {{
  const start = texts.currentNode.data.indexOf({0}), range = document.createRange();
  if (start < 0) continue;
  range.setStart(texts.currentNode, start);
  range.setEnd(texts.currentNode, start + {0}.length);
  const box = [...range.getClientRects()].at(-1);
  if (box && document.elementFromPoint(box.left + 2, box.bottom - 2) === texts.currentNode.parentElement) return true;
}}
return false"""


async def test_the_first_screen_says_what_a_whole_article_removes_or_makes_public(chain, window):
    await chain.room.token("--site blog --allow-rules")
    await chain.room.remit("rule add drafts --intent publish --drafts --count 20 --pictures --new-tags")
    name, hidden, live = fresh_name(), fresh_name(), fresh_name()
    cover = str((await add_to_library(chain, png(1, 90, 40)))["id"])
    first = await chain.article(name, status="draft", tags=[f"{name}-a", f"{name}-b"], featured_image=cover)
    assert (await chain.status(first))["state"] == "SUCCESS"
    await chain.post(slug=hidden, status="private")
    await chain.run(await chain.article(live, tags=[f"{name}-a"], featured_image=cover))
    with_warnings = await chain.article(live, version=2, content="<p>On 3 May. [video]</p>", content_format="html")
    expected = [
        (with_warnings, ("Removed from", f"{name}-a", "featured image")),
        (await chain.article(name, version=2, status="draft"), ("Removed from", f"{name}-a", "featured image")),
        (await chain.article(hidden, take_over=True), ("from private to public",)),
    ]
    async with console(chain, window, "erin") as url:
        for proposed, texts in expected:
            assert proposed["state"] == "AWAITING_APPROVAL"
            for size in SIZES:
                await window.resize(*size)
                await window.open(f"{url}/approvals/{proposed['command_id']}")
                for text in texts:
                    assert await window.run(IS_ON_FIRST_SCREEN.format(json.dumps(text))), (text, size)
