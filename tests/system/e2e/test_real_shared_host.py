"""Kills and lost responses behind a shared host. Every post, tag and picture must exist once.

The site's time limits are not configured, as after `remit init`. A full run takes 3 seconds a request.
"""

import asyncio
import re
import threading

from tests.support.pictures import png
from tests.support.sampling import sampled
from tests.system.e2e.real import fresh_name, page, real_home, rows_of, working
from tests.system.e2e.world import agent, answer
from tests.testbeds.fault_proxy import Armed, Fault
from tests.testbeds.shared_host import shared_host

API = "POST /wp-json/wp/v2"
KILLED_AT = sampled(("tags",), full=("media", "posts", "tags", "posts/"))


def home_without_time_limit(tmp_path, wordpress, smtp, host):
    home = real_home(tmp_path, wordpress, smtp, {"blog": host.url})
    config = home.path / "remit.toml"
    config.write_text(re.sub(r"max_run_s = [\d.]+\n(key_strategy.*\n)max_run_source.*\n", r"\1", config.read_text()))
    home.issue("--uses", "2")
    return home


async def test_an_article_and_its_correction_survive_kills_and_lost_responses(wordpress, smtp, tmp_path):
    name = fresh_name()
    tags = [f"{name} {number}" for number in range(8)]
    images_before = len(wordpress.images())
    killed = threading.Event()
    with shared_host(wordpress.url, delay_s=sampled(0.0, full=3.0)) as host:
        home = home_without_time_limit(tmp_path, wordpress, smtp, host)
        pictures = [f"![Bed {number}]({home.stored(f'{number}.png', png(number))})" for number in (1, 2, 3)]

        def kill():
            worker.kill()
            killed.set()

        async def settled(command_id):
            while True:
                if killed.is_set():
                    killed.clear()
                    await asyncio.to_thread(worker.start)
                status = answer(await writer.call("query_command_status", command_id=command_id, wait_seconds=1))
                assert not home.is_asking(), status
                if status["done"] or status["state"] == "AWAITING_APPROVAL":
                    return status

        async def apply(**arguments):
            command_id = answer(await writer.call("propose_publish", **arguments, wait_seconds=0))["command_id"]
            home.approve_by_hash(command_id, (await settled(command_id))["approval"]["content_hash"])
            done = await settled(command_id)
            assert done["state"] == "SUCCESS", done
            return done

        async with agent(home, "--no-worker") as writer:
            with working(home) as worker:
                for route in KILLED_AT:
                    host.arm(Armed(fault=Fault.DELAY_BEFORE, match=f"{API}/{route}", meanwhile=kill))
                host.arm(Armed(fault=Fault.DROP_AFTER, match="POST ", times=100))
                content = "\n\n".join(["You recieve jam.", *pictures])
                done = await apply(site="blog", article_id=name, version=1, title=name, content=content, tags=tags)
                read = answer(await writer.call("query_command_status", post=done["url"]))
                await apply(**read["edit"]["arguments"], replacements=[{"old": "recieve", "new": "receive"}])
        assert sum(each.fault is Fault.DELAY_BEFORE for each in host.seen) == len(KILLED_AT)
        assert host.most_at_once <= 4
    post, copy = rows_of(wordpress, name)
    assert copy.status == "trash", "without the response, Remit cannot know that nobody changed its working copy"
    assert "You receive jam." in page(f"{wordpress.url}/{post.slug}/")[1]
    for query in (f"post={post.post_id}", f"search={name}"):
        assert [tag["name"] for tag in wordpress.rest("GET", f"/wp/v2/tags?{query}").body] == tags
    assert len(wordpress.images()) == images_before + 3
