"""An agent proposes to take a post down."""

import json

import pytest

from capabilities.scope import WITHDRAW_ACTION, still_permits
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import approve, edit_of, new_article, published, stored


async def test_manual_post_is_unpublished_with_its_latest_text_and_can_be_republished(any_room):
    room = any_room
    await room.token("--site blog --unpublish --allow-rules")
    post = await room.write(title=fresh_name(), content="<p>Old offer</p>")
    arguments = {**await edit_of(room, post), "unpublish": True}
    proposed = await room.propose(**arguments)
    assert (await room.write(f"posts/{post['id']}", content="<p>New offer</p>"))["status"] == "publish"
    subject, done = await approve(room, proposed)
    assert (subject["target"]["mode"], subject["target"]["url"]) == ("withdraw", post["link"])
    assert (done["state"], done["live"]) == ("SUCCESS", False), done
    now = await stored(room, post)
    assert (now["status"], now["content"]["raw"]) == ("draft", "<p>New offer</p>")
    assert (await room.query(article_id=arguments["article_id"], for_edit=True))["edit"]["arguments"]["version"] == 2
    _, back = await published(room, **await edit_of(room, post), status="publish")
    assert (back["link"], back["content"]["raw"]) == (post["link"], "<p>New offer</p>")
    assert (await room.propose(**arguments))["command_id"] == done["command_id"]
    assert (await stored(room, post))["status"] == "publish"


async def test_unpublishing_own_article_needs_no_read_and_rejection_keeps_it_public(room):
    await room.token("--site blog --unpublish --no-reads")
    article = new_article()
    _, post = await published(room, **article)
    named = {"site": "blog", "article_id": article["article_id"], "unpublish": True}
    first = await room.propose(**named, version=1)
    await room.remit(f"reject {first['command_id']} --because other --reason keep")
    await room.settled(await room.query(command_id=first["command_id"]))
    assert (await stored(room, post))["status"] == "publish"
    await approve(room, await room.propose(**named, version=3))
    assert (await stored(room, post))["status"] == "draft"
    assert (await room.propose(**article | {"version": 2}))["code"] == "stale_version"
    subject, done = await approve(room, await room.propose(**article | {"version": 4}))
    assert (subject["replaces"]["title"], done["live"]) == (article["title"], True)


async def test_unpublishing_requires_its_own_permission_in_token_and_decision(room):
    post = await room.write(title="Offer")
    assert (await room.propose(**await edit_of(room, post), unpublish=True))["code"] == "unpublish_not_granted"
    decision = (await room.remit("access open --agent writer"))["decision_id"]
    refused = await room.desk.asks("token", "issue", "--agent", "writer", "--access", decision, "--unpublish")
    assert refused.error == "intent_not_decided"


@pytest.mark.parametrize(("constraints", "allowed"), [({}, False), ({"unpublish": True}, True)])
def test_unpublish_permission_is_checked_again_at_the_fence(constraints, allowed):
    grant = json.dumps([{"actions": ["propose_publish"], "resources": ["site/blog/*"], "constraints": constraints}])
    assert still_permits(grant, WITHDRAW_ACTION, ("site/blog/a",)) is allowed
    assert not still_permits(grant, WITHDRAW_ACTION, ("site/shop/a",))


async def test_ambiguous_unpublish_requests_are_refused(room):
    await room.token("--site blog --unpublish")
    post = await room.write(title="Offer")
    edit = {**await edit_of(room, post), "unpublish": True}
    assert (await room.propose(**edit, publish_at="2099-01-01T00:00:00Z"))["field"] == "publish_at"
    assert (await room.propose(**edit | {"article_id": "other"}))["code"] == "post_already_managed"
    assert (await room.propose(**edit | {"base_version": None}))["code"] == "not_live"
    assert (await room.propose(**edit, preview=True))["pivot"] == "UNPUBLISH_WORDPRESS_POST"
    await room.write(f"posts/{post['id']}", status="private")
    late = await room.propose(**edit)
    assert (late["error_code"], (await stored(room, post))["status"]) == ("already_unpublished", "private")


async def test_the_post_of_another_article_cannot_be_reached_under_a_new_name(room):
    await room.token("--site blog --unpublish")
    _, post = await published(room, **new_article())
    edit = await edit_of(room, post) | {"article_id": f"post-{post['id']}"}
    assert (await room.propose(**edit, unpublish=True))["code"] == "post_already_managed"


async def test_the_approver_sees_the_current_title_and_url_of_a_renamed_article(room):
    await room.token("--site blog --unpublish")
    _, post = await published(room, **new_article())
    renamed = await room.write(f"posts/{post['id']}", title="Damsons", slug="damsons")
    subject, done = await approve(room, await room.propose(**await edit_of(room, post), unpublish=True))
    assert (subject["title"], subject["target"]["url"], done["state"]) == ("Damsons", renamed["link"], "SUCCESS")
