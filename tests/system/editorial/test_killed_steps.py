"""A Chinese article is archived, published, purged, announced and copied to WeChat on one approval, despite faults."""

import asyncio
import contextlib
import threading

import httpx
import pytest

from server.simulation.sandbox import github
from tests.support.added_steps import chain_at, guide_block, states, write_secret
from tests.support.pictures import png
from tests.support.sampling import sampled
from tests.support.waiting import until
from tests.system.e2e.real import WorkerProcess
from tests.system.e2e.world import Home
from tests.testbeds.vendors import cloudflare, wechat

TITLE, TEXT = "绿茶的泡法", "先温杯，再注入八十度的水。"  # noqa: RUF001 (Chinese punctuation)
SECTIONS = """
[github]
url = "{site}/github"
owner = "remit"
repo = "archive"
token_file = "secrets/github"

[site.blog.steps.purge]
intent = "cloudflare.purge"
arguments = {{ urls = "${{article.urls}}" }}
"""


class Cuts:
    """Applies the first request of each write and drops its response, after calling `meanwhile`."""

    def __init__(self, writes, meanwhile):
        self.left, self.done = [path for _, path in writes], threading.Semaphore(0)
        self._meanwhile = meanwhile
        for mock in {mock for mock, _ in writes}:
            mock.respond = self._cutting(mock.respond)

    def _cutting(self, respond):
        def respond_or_cut(request):
            response = respond(request)
            if request.path not in self.left:
                return response
            self.left.remove(request.path)
            self._meanwhile()
            self.done.release()
            return None

        return respond_or_cut


@pytest.mark.parametrize("fault", sampled(["killed"], full=["lost", "killed"]))
async def test_the_article_stays_live_and_nothing_unsafe_is_sent_twice(tmp_path, fault):
    (tmp_path / "home").mkdir()
    async with contextlib.AsyncExitStack() as stack:
        cache, account = stack.enter_context(cloudflare.Cloudflare()), stack.enter_context(wechat.WeChat())
        chain = await stack.enter_async_context(chain_at(tmp_path / "home"))
        site, account.polls = chain.room.site, 0
        write_secret(chain.home, "github", github.TOKEN)
        zone = {"zone_id": cloudflare.ZONE_ID, "zone_name": "127.0.0.1"}
        sections = (
            SECTIONS.format(site=site.url),
            chain.shipped("cloudflare", {"url": cache.url, **zone}, token=cloudflare.TOKEN),
            chain.indexnow(),
            chain.shipped("wechat", {"url": account.url, "app_id": wechat.APP_ID}, app_secret=wechat.APP_SECRET),
            guide_block("steps.wechat_draft"),
        )
        await chain.restart(*sections)
        proposed = await chain.article("tea", title=TITLE, content=TEXT, featured_image=str(await chain.image()))
        for screen in await chain.screens(proposed):
            assert all(name in screen for name in ("cloudflare.purge", "indexnow.announce", "wechat.publish"))

        worker = WorkerProcess(Home(chain.home))
        stack.callback(worker.kill)
        writes = [
            (cache, f"/zones/{cloudflare.ZONE_ID}/purge_cache"),
            (chain.engines, "/indexnow"),
            *((account, f"/cgi-bin/{path}") for path in ("material/add_material", "draft/add", "freepublish/submit")),
        ]
        cuts = Cuts(writes, worker.kill)
        if fault == "killed":
            await chain.restart(*sections, "[engine]\nlease_s = 5.0\nrenew_s = 1.0\nsweep_s = 0.2", has_worker=False)
            await asyncio.to_thread(worker.start)
        await chain.sign(proposed)
        reader = await stack.enter_async_context(httpx.AsyncClient(trust_env=False, timeout=60))
        for _ in writes:
            await until(lambda: cuts.done.acquire(blocking=False))
            assert TEXT in (await reader.get(f"{site.url}/tea/")).text
            if fault == "killed":
                await asyncio.to_thread(worker.start)

        # WeChat cannot be asked about a submission whose ID was lost.
        await chain.until(proposed, lambda view: view.reviews)
        asking = await chain.room.query(command_id=proposed["command_id"])
        assert (asking["live"], asking["done"], states(asking)["wechat"]) == (True, False, "NEEDS_REVIEW"), asking
        await chain.rule(proposed, "present")
        done = await chain.until(proposed, lambda view: view.done)
        assert (done.state, done.live, {each.state for each in done.nested_sagas}) == ("SUCCESS", True, {"SUCCESS"})

        (copy,) = account.published
        assert (copy["title"], TEXT in copy["content"]) == (TITLE, True)
        assert account.pictures[copy["thumb_media_id"]] == png(1)
        assert (len(account.sent("draft/add")), len(account.sent("freepublish/submit"))) == (1, 1)
        assert {url for urls in (*cache.purged, *chain.engines.announced) for url in urls} == {f"{site.url}/tea/"}
        assert min(len(cache.purged), len(chain.engines.announced)) >= 2
        (branch,) = site.effects()["branches"]
        assert any(TEXT in text for text in branch["files"].values())
        assert [post["status"] for post in site.effects()["posts"]] == ["publish"]
        await chain.room.remit("verify")
