"""Articles whose drafts an editor has corrected under a release are published as she left them."""

import pytest

from tests.support.releases import RELEASED, status_once
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.e2e.world import Home, answer
from tests.system.editorial.steps import new_article
from tests.upgrades.site_home import home_for

pytestmark = pytest.mark.services
PROPOSED = "Boil teh plums."
CORRECTED = "<p>Boil the plums.</p>"


def correct_draft(wordpress, proposal):
    (draft,) = (row for row in rows_of(wordpress, proposal["title"]) if row.status == "draft")
    assert wordpress.rest("POST", f"/wp/v2/posts/{draft.post_id}", {"content": CORRECTED}).body["status"] == "draft"


def live_post(wordpress, proposal):
    (row,) = (row for row in rows_of(wordpress, proposal["title"]) if row.status != "trash")
    post = wordpress.rest("GET", f"/wp/v2/posts/{row.post_id}?context=edit").body
    assert post["status"] == "publish"
    return post


async def edit_of_tagged_post(agent, wordpress, tag):
    fields = {"title": fresh_name(), "content": "<p>Jam</p>", "status": "publish", "tags": [tag]}
    post = wordpress.rest("POST", "/wp/v2/posts", fields).body
    found = answer(await agent.call("query_command_status", site="blog", post=str(post["id"])))
    return found["edit"]["arguments"] | {"title": fields["title"], "content": PROPOSED}


async def get_request_for_corrected_draft(home, agent, command_id, outdated_hash):
    """The approval makes a worker notice the correction, unless its periodic check of drafts comes first."""
    approved = home.remit("approve", command_id, "--hash", outdated_hash, "--operator-key", str(home.operator_key))
    assert approved.code == 0 or approved.document["error"]["code"] in ("not_awaiting_approval", "hash_differs")

    def has_moved_on(status):
        is_asking = status["state"] == "AWAITING_APPROVAL"
        return status["done"] or (is_asking and status["approval"]["content_hash"] != outdated_hash)

    assert (await status_once(agent, command_id, has_moved_on))["state"] == "AWAITING_APPROVAL"


@pytest.mark.parametrize("release", ["22eabc42", "2fd7ef6e", "b2d8f313"], indirect=True)
async def test_released_articles_with_edited_drafts_finish_as_approved(release, tmp_path, wordpress):
    old = home_for(release, tmp_path, wordpress)
    token = old.token.read_text().strip()
    tag = wordpress.rest("POST", "/wp/v2/tags", {"name": fresh_name()}).body["id"]
    ids = {}
    first_hashes = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            proposals = {name: new_article(content=PROPOSED) for name in ("approved", "waiting", "unnoticed")}
            proposals["waiting edit"] = await edit_of_tagged_post(agent, wordpress, tag)
            for name, proposal in proposals.items():
                ids[name] = answer(await agent.call("propose_publish", **proposal))["command_id"]
                status = await agent.settled(ids[name])
                assert status["state"] == "AWAITING_APPROVAL"
                first_hashes[name] = status["approval"]["content_hash"]
            for name in ("approved", "waiting", "waiting edit"):
                correct_draft(wordpress, proposals[name])
                await get_request_for_corrected_draft(old, agent, ids[name], first_hashes[name])
    assert old.approve(ids["approved"]).code == 0
    correct_draft(wordpress, proposals["unnoticed"])

    new = Home(old.path)
    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            status = await status_once(agent, ids["approved"], lambda status: status["done"])
            assert status["state"] == "SUCCESS", status
            for name in ("waiting", "waiting edit", "unnoticed"):
                assert answer(await agent.call("propose_publish", **proposals[name]))["command_id"] == ids[name]
                if name == "unnoticed":
                    await get_request_for_corrected_draft(new, agent, ids[name], first_hashes[name])
                assert new.approve(ids[name]).code == 0
                status = await status_once(agent, ids[name], lambda status: status["done"])
                assert status["state"] == "SUCCESS", (name, status)

    posts = {name: live_post(wordpress, proposal) for name, proposal in proposals.items()}
    assert {name: post["content"]["raw"] for name, post in posts.items()} == dict.fromkeys(proposals, CORRECTED)
    assert posts["waiting edit"]["tags"] == [tag]
    assert new.remit("verify").code == 0
