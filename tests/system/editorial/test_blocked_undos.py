"""A later edit is named as an obstacle to an undo only if it is one."""

import re

from tests.support.wordpress.editing import Site
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, edit, edit_of, swap


async def test_only_edits_of_the_same_fields_or_the_address_are_in_the_way(room):
    site = Site(room)
    posts = [await site.post(content="Old text.", status="publish") for _ in range(4)]
    edits = [await edit_of(room, {"id": each}) | swap("Old", "New") for each in posts]
    _, plan = await applied(room, await room.propose(**edits[0], more_edits=edits[1:]))
    tag = await room.write("tags", name=fresh_name())
    await applied(room, await edit(room, posts[0], tags=[tag["name"]]))
    await applied(room, await edit(room, posts[1], title="Another title"))
    assert "later command" not in (await room.query(command_id=plan["command_id"]))["say_to_user"]

    _, moved = await applied(room, await edit(room, posts[2], slug=fresh_name()))
    _, reworded = await applied(room, await edit(room, posts[3], **swap("New", "Newer")))
    undo = await room.propose(undo=plan["command_id"])
    advice = (await room.desk.asks("why", undo["command_id"])).document["next"]
    in_the_way = [reworded["command_id"], moved["command_id"]]
    assert re.findall(r"remit undo (cmd_\w+)", advice) == [*in_the_way, plan["command_id"]]

    for command_id in (*in_the_way, plan["command_id"]):
        await applied(room, await site.status(await room.remit(f"undo {command_id}")))
    assert [(await site.stored(each))["content"] for each in posts] == ["Old text."] * 4
