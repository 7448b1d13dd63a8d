"""A takedown sends the post's readers to another page of the site."""

import pytest

from tests.support.wordpress.editing import Site
from tests.support.wordpress.plugins import head_of, with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, approve, edit, edit_of, stored


@pytest.mark.services
async def test_the_url_redirects_until_the_post_is_back(real_room, wordpress):
    room = real_room
    await room.token("--site blog --unpublish")
    with with_plugins(wordpress):
        old = await room.write(title=fresh_name(), content="<p>Old offer</p>")
        new = await room.write(title=f"{fresh_name()} 李子", content="<p>New offer</p>")
        for not_live in ("/no-such-page/", f"/?p={old['id']}"):
            refused = await edit(room, old["id"], unpublish=True, redirect_to=not_live)
            assert refused["error_code"] == "redirect_target_not_live", refused

        proposed = await edit(room, old["id"], unpublish=True, redirect_to=f"/{new['slug']}/")
        assert all(new["link"] in screen for screen in await Site(room).screens(proposed))
        _, done = await applied(room, proposed)
        reader = head_of(old["link"])
        assert (reader.status, reader.location, ", but" in done["say_to_user"]) == (301, f"/{new['slug']}/", False)

        await applied(room, await edit(room, old["id"], status="publish"))
        assert head_of(old["link"]).status == 200

        proposed = await edit(room, old["id"], unpublish=True, redirect_to=new["link"])
        await room.write(f"posts/{new['id']}", status="draft")
        _, stopped = await approve(room, proposed)
        assert (stopped["error_code"], head_of(old["link"]).status) == ("redirect_target_not_live", 200)


async def test_a_redirect_that_cannot_work_is_refused_before_approval(room):
    await room.token("--site blog --unpublish")
    old = await room.write(title="Old offer")
    new = await room.write(title="New offer")
    arguments = await edit_of(room, old)
    for target in ("https://elsewhere.invalid/", "//elsewhere.invalid/", "http://[", "new", "/wp-admin/", old["link"]):
        assert (await room.propose(**arguments, unpublish=True, redirect_to=target))["field"] == "redirect_to", target
    assert (await room.propose(**arguments, title="Gone", redirect_to=new["link"]))["field"] == "redirect_to"
    refused = await room.propose(**arguments, unpublish=True, redirect_to=new["link"])
    assert (refused["error_code"], "plugin" in refused["say_to_user"]) == ("redirect_needs_plugin", True)
    assert not (await room.at.status.saga(refused["command_id"])).approvals
    assert (await stored(room, old))["status"] == "publish"
