"""An editor's agent withdraws what it proposed, and is told truthfully whether a plan's edits are live."""

from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, edit, edit_of, paragraph, stored, swap


async def test_waiting_edits_are_withdrawn_and_a_plan_is_live_until_one_is_changed(room):
    posts = [await room.write(title=fresh_name(), content=paragraph("Alder Bakery")) for _ in range(2)]
    first, second = [await edit_of(room, post) | swap("Alder", "Birch") for post in posts]
    plan = await room.propose(**first, more_edits=[second])
    single = await edit(room, posts[0]["id"], **swap("Alder", "Cedar"))
    assert plan["command_id"] in " ".join(single["warnings"])

    assert (await room.propose(undo=single["command_id"], preview=True))["accepted"] is False
    assert (await room.query(command_id=single["command_id"]))["state"] == "AWAITING_APPROVAL"
    for waiting in (single, plan):
        withdrawn = await room.propose(undo=waiting["command_id"], wait_seconds=20)
        assert (withdrawn["error_code"], withdrawn["done"]) == ("withdrawn_by_agent", True)
    assert "Alder" in (await stored(room, posts[0]))["content"]["raw"]

    first = await edit_of(room, posts[0]) | swap("Alder", "Birch")
    _, done = await applied(room, await room.propose(**first, more_edits=[second]))
    assert done["live"]
    assert posts[1]["title"]["raw"] in done["untrusted"]["results"]["call_2"]["title"]
    await applied(room, await edit(room, posts[1]["id"], **swap("Birch", "Oak")))
    assert not (await room.query(command_id=done["command_id"]))["live"]
