"""Search fields outlast lost responses, a killed worker and a crash of the site."""

import contextlib

import pytest

from tests.support.sampling import sampled
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import head_of, with_plugins
from tests.system.e2e.real import fresh_name, real_home, rows_of, wait_until_taken, working
from tests.system.e2e.world import agent, answer
from tests.testbeds.fault_proxy import Armed, Fault, fault_proxy_before

pytestmark = [pytest.mark.services, pytest.mark.slow]
COUNT_WRITES = "add_action('post_updated', fn($id) => add_post_meta($id, 'written', '1'));"
FAULTS = ("response lost", "worker killed", *sampled((), full=("site crashed",)))


async def test_each_version_reaches_the_page_once(wordpress, smtp, tmp_path):
    name = fresh_name()
    async with contextlib.AsyncExitStack() as stack:
        stack.enter_context(with_plugins(wordpress, "yoast"))
        stack.enter_context(hosted_with(wordpress, COUNT_WRITES))
        proxy = stack.enter_context(fault_proxy_before(wordpress.url))
        home = real_home(tmp_path, wordpress, smtp, {"blog": proxy.url})
        home.issue("--uses", "9")
        worker = stack.enter_context(working(home))
        writer = await stack.enter_async_context(agent(home, "--no-worker"))
        for version, fault in enumerate(FAULTS, start=1):
            seo = {"title": fault, "index": version == 2}
            article = {"site": "blog", "article_id": name, "version": version, "title": name, "content": fault}
            command = answer(await writer.call("propose_publish", **article, seo=seo))["command_id"]
            waiting = await writer.settled(command)
            post_id = min(row.post_id for row in rows_of(wordpress, name))
            if fault == "response lost":
                proxy.arm(Armed(fault=Fault.DROP_AFTER, match=f"POST /wp-json/wp/v2/posts/{post_id}"))
            elif fault == "worker killed":
                wordpress.arm_next_write(after_s=3.0)
            else:
                wordpress.arm_next_write(die="fatal")  # after the row, and before the search fields
            with home.approving(command, waiting["approval"]["content_hash"]):
                if fault == "worker killed":
                    wait_until_taken(wordpress)
                    worker.restart()
            done = await writer.settled(command)
            assert (done["state"], done["live"], home.is_asking()) == ("SUCCESS", True, False), (fault, done)
            assert "OUTCOME_LOST" in {event["type"] for event in home.events(command)}, fault
            head = head_of(f"{wordpress.url}/{name}/")
            assert (head.titles, "noindex" not in head.robots) == ([fault], seo["index"])
            assert [row.status for row in rows_of(wordpress, name)] == ["publish"]
        repairs = FAULTS.count("site crashed")
        writes = wordpress.sql(f"SELECT meta_id FROM wp_postmeta WHERE post_id = {post_id} AND meta_key = 'written'")
        assert len(writes) == len(FAULTS) + repairs


async def test_a_canonical_url_that_a_lost_response_left_stale_is_repaired(wordpress, smtp, tmp_path):
    async with contextlib.AsyncExitStack() as stack:
        stack.enter_context(with_plugins(wordpress, "yoast", remit=False, permalinks="/%category%/%postname%/"))
        name = fresh_name()
        post = wordpress.rest("POST", "/wp/v2/posts", {"title": name, "content": "Jam", "status": "publish"}).body
        wordpress.rest("POST", "/wp/v2/categories", {"name": f"in-{name}"})
        proxy = stack.enter_context(fault_proxy_before(wordpress.url))
        home = real_home(tmp_path, wordpress, smtp, {"blog": proxy.url})
        home.issue()
        stack.enter_context(working(home))
        writer = await stack.enter_async_context(agent(home, "--no-worker"))
        edit = answer(await writer.call("query_command_status", post=str(post["id"])))["edit"]["arguments"]
        command = answer(await writer.call("propose_publish", **edit, categories=[f"in-{name}"]))["command_id"]
        waiting = await writer.settled(command)
        proxy.arm(Armed(fault=Fault.DROP_AFTER, match=f"POST /wp-json/wp/v2/posts/{post['id']}"))
        home.approve_by_hash(command, waiting["approval"]["content_hash"])
        assert ((await writer.settled(command))["state"], home.is_asking()) == ("SUCCESS", False)
        url = f"{proxy.url}/in-{name}/{name}/"
        assert head_of(url).canonicals == [url]
