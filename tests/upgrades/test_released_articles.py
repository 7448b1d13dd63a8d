"""Articles and edits to which a release gave search fields are finished and undone, judged by the public page."""

from types import SimpleNamespace

import pytest

from tests.server.setup.wrapping.console import operating
from tests.support.releases import RELEASED
from tests.support.sampling import sampled
from tests.support.wordpress.plugins import head_of, set_search_fields, with_plugins
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.real import fresh_name, page, rows_of
from tests.system.e2e.world import Home, answer
from tests.system.editorial.steps import new_article
from tests.upgrades.site_home import home_for

pytestmark = pytest.mark.services
CANONICAL = "https://example.org/jam/?a=1&b=2"
SEARCH = {"seo": {"title": "Plums & 糖", "keyphrase": "jam", "canonical": CANONICAL}, "meta_description": "Boil them."}
PROPOSED = (["Plums & 糖"], ["Boil them."], [CANONICAL])


def write_post(wordpress):
    post = wordpress.rest("POST", "/wp/v2/posts", {"title": fresh_name(), "content": "<p>Jam</p>", "status": "publish"})
    set_search_fields(wordpress, post.body["id"], title="Earlier title", description="Earlier description")
    return post.body


def search_fields(url):
    head = head_of(url)
    return head.titles, head.descriptions, head.canonicals


async def edit_of(agent, post):
    found = answer(await agent.call("query_command_status", site="blog", post=str(post["id"])))
    return found["edit"]["arguments"] | SEARCH


async def finish(home, agent, command_id):
    assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
    assert home.approve(command_id).code == 0
    status = await agent.settled(command_id)
    assert status["state"] == "SUCCESS", status
    return status


@pytest.mark.parametrize("release", sampled(["0da69a13"], full=["0da69a13", "339c33d7", "22eabc42"]), indirect=True)
async def test_released_search_fields_are_published_and_restored(release, tmp_path, wordpress):
    with with_plugins(wordpress, "yoast"):
        old = home_for(release, tmp_path, wordpress)
        token = old.token.read_text().strip()
        posts = {name: write_post(wordpress) for name in ("done edit", "waiting edit")}
        original = {name: search_fields(post["link"]) for name, post in posts.items()}
        ids, hashes = {}, {}
        with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
            async with http_agent(server.mcp, token) as agent:
                proposals = {name: await edit_of(agent, post) for name, post in posts.items()}
                proposals["waiting article"] = new_article(**SEARCH)
                for name, proposal in proposals.items():
                    ids[name] = answer(await agent.call("propose_publish", **proposal))["command_id"]
                    hashes[name] = (await agent.settled(ids[name]))["approval"]["content_hash"]
                await finish(old, agent, ids["done edit"])

        new = Home(old.path)
        assert new.remit("upgrade", "--check").code == 0
        assert new.remit("migrate").code == 0
        async with operating(SimpleNamespace(home=new.path)) as olivia:
            for name in ("waiting edit", "waiting article"):
                approval = await olivia.get(f"/approvals/{ids[name]}")
                assert (hashes[name] in approval.text, "draft-link" in approval.text) == (True, False)
                assert "<p>" in (await olivia.get(f"/previews/{ids[name]}")).text
            assert (await olivia.get("/")).text.count("Boil them.</p>") == 2
        with reachable(new) as server:
            async with http_agent(server.mcp, token) as agent:
                for name in ("waiting edit", "waiting article"):
                    assert answer(await agent.call("propose_publish", **proposals[name]))["command_id"] == ids[name]
                    assert search_fields((await finish(new, agent, ids[name]))["url"]) == PROPOSED
                for name, post in posts.items():
                    assert search_fields(post["link"]) == PROPOSED
                    undo = answer(await agent.call("propose_publish", undo=ids[name]))
                    await finish(new, agent, undo["command_id"])
                    assert search_fields(post["link"]) == original[name]
    assert [row.status for row in rows_of(wordpress, proposals["waiting article"]["title"])] == ["publish"]
    assert new.remit("verify").code == 0


@pytest.mark.parametrize("release", ["22eabc42"], indirect=True)
async def test_a_waiting_article_is_published_as_the_release_rendered_it(release, tmp_path, wordpress):
    old = home_for(release, tmp_path, wordpress)
    token = old.token.read_text().strip()
    proposal = new_article(content='他说"你好"。\n30*40*50 __init__.py')
    proposal["title"] += '今年"618"大促'
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            command_id = answer(await agent.call("propose_publish", **proposal))["command_id"]
            signed = (await agent.settled(command_id))["approval"]["content_hash"]

    new = Home(old.path)
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            resent = answer(await agent.call("propose_publish", **proposal))
            assert (resent["command_id"], resent["approval"]["content_hash"]) == (command_id, signed)
            status = await finish(new, agent, command_id)
            assert answer(await agent.call("propose_publish", **proposal))["command_id"] == command_id
    assert "30<em>40</em>50" in page(status["url"])[1]
    assert [row.status for row in rows_of(wordpress, proposal["title"])] == ["publish"]
