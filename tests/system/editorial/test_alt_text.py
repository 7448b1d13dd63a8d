"""An agent finds the library's pictures that lack alt text, and proposes it."""

import re

import pytest

from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.pictures import png
from tests.system.e2e.real import fresh_name, page
from tests.system.editorial.steps import applied, approve, edit, plugin, stored

pytestmark = pytest.mark.services
LOSE_RESPONSE = "add_action('rest_after_insert_attachment', fn($post) => $post->ID == %d && exit);"


async def picture(room, seed, **fields):
    files = {"file": ("jam.png", png(seed), "image/png")}
    return (await room.person.post("media", files=files, data=fields)).raise_for_status().json()


async def alt_of(room, item):
    return (await stored(room, item, "media"))["alt_text"]


async def pictures_on_page(room, proposed):
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    html = (await visitor.get(f"/approvals/{proposed['command_id']}")).text
    return [(await visitor.get(source)).content for source in re.findall(r'<img src="(/pictures/[^"]+)"', html)]


async def test_missing_alt_text_is_found_shown_written_and_undone(real_room, wordpress):
    room = real_room
    name = fresh_name()
    bare = await picture(room, 1, title=name)
    await picture(room, 2, title=name, alt_text="Described")
    hidden = await picture(room, 3, title=name, post=(await room.write(title=name, status="draft"))["id"])
    post = await room.write(title=name, featured_media=bare["id"])
    found = await room.query(read="missing_alt", search=name)
    assert [each["id"] for each in found["untrusted"]["media"]] == [bare["id"]]
    assert "edit" not in await room.query(post=f"media:{hidden['id']}")

    proposed = await edit(room, f"media:{bare['id']}", content='Jam & "tea", 100% 糖')
    assert (await pictures_on_page(room, proposed), await alt_of(room, bare)) == ([png(1)], "")
    with plugin(wordpress, LOSE_RESPONSE % bare["id"]):
        await applied(room, proposed)
    assert 'alt="Jam &amp; &quot;tea&quot;, 100% 糖"' in page(post["link"])[1]
    await applied(room, await room.propose(undo=proposed["command_id"]))
    assert await alt_of(room, bare) == ""


async def test_several_pictures_take_one_approval_that_shows_each(real_room):
    room = real_room
    items = [await picture(room, seed) for seed in (1, 2)]
    reads = [await room.query(post=f"media:{each['id']}") for each in items]
    proposed = await room.propose(more_edits=[each["edit"]["arguments"] | {"content": "Plums"} for each in reads])
    assert await pictures_on_page(room, proposed) == [png(1), png(2)]
    await applied(room, proposed)
    assert [await alt_of(room, each) for each in items] == ["Plums", "Plums"]


async def test_markup_is_refused_and_a_later_text_is_kept(real_room):
    room = real_room
    item = await picture(room, 1)
    assert "plain text" in (await edit(room, f"media:{item['id']}", content="<b>Jam</b>"))["problems"][0]
    proposed = await edit(room, f"media:{item['id']}", content="Jam")
    await room.write(f"media/{item['id']}", alt_text="By a person")
    assert (await approve(room, proposed))[1]["error_code"] == "base_changed"
    assert await alt_of(room, item) == "By a person"
