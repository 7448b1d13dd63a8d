"""A status names each field that the server has replaced, and a page warns if its object may be taken for another."""

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.one_resource import PAIR, Zone, edit, page_of, wrap_zone

pytestmark = pytest.mark.slow
BOOKMARK = {"id": 1, "url": "https://a.example", "title": "My title", "note": "Mine"}
NEW_URL = {"url": "https://b.example"}
UUID = "ebf9c694-9bbb-42cf-a040-e15c173e9fec"
ROW = {"id": 1, "state": "open"}


@pytest.mark.parametrize(
    ("left", "named"),
    [
        (BOOKMARK, []),
        (BOOKMARK | {"title": "Fetched"}, ["title"]),
        ({"id": 1, "title": "My title"}, ["note"]),
        (BOOKMARK | {"icon": "b.png"}, ["icon"]),
    ],
)
async def test_a_put_names_the_fields_that_changed_without_being_sent(desk, api, left, named):
    Zone(api, BOOKMARK, update=lambda stored, sent: left | sent)
    await wrap_zone(desk, api, "PUT", pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(**NEW_URL))
    said = [name for name in ("url", "title", "note", "icon") if f"`{name}`" in done["say_to_user"]]
    assert (done["state"], said) == ("SUCCESS", named), done


async def test_a_put_names_an_unsent_value_that_looks_like_a_reference(desk, api):
    contact = {"id": "p1", "type": "email", "email": "ann@a.example"}
    replaced = {"contact": contact | {"email": "bob@b.example"}}
    Zone(api, BOOKMARK | {"contact": contact}, update=lambda stored, sent: stored | sent | replaced)
    await wrap_zone(desk, api, "PUT", pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(**NEW_URL))
    assert "`contact`" in done["say_to_user"], done


@pytest.mark.parametrize(("second_title", "is_named"), [("Fetched again", True), (BOOKMARK["title"], False)])
async def test_an_undo_names_a_field_that_it_replaced_unless_that_is_restored(desk, api, second_title, is_named):
    titles = iter(["Fetched", second_title])
    stored = BOOKMARK | {"uuid": "a1b2c3d4e5f6a7b8c9"}
    Zone(api, stored, update=lambda stored, sent: stored | sent | {"title": next(titles)})
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(**NEW_URL))
        undoing = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        undone = await approved(agent, undoing)
    assert (undone["verified"], "`title`" in undone["say_to_user"]) == (True, is_named), undone


async def test_the_neighbours_of_a_mapped_field_are_compared(desk, api):
    Zone(api, {"id": 1, "page": BOOKMARK}, update=lambda stored, _: stored | {"page": {"id": 1, **NEW_URL}})
    await wrap_zone(desk, api, pair=PAIR | {"fields": {"body.link": "page.url"}})
    async with serving(desk) as agent:
        done = await agent.run(*edit(link=NEW_URL["url"]))
    assert (done.get("error_code"), "`page.title`" in done["say_to_user"]) == ("values_lost", True), done


@pytest.mark.parametrize(
    ("stored", "is_warned"),
    [
        (ROW, True),
        (ROW | {"title": "Login"}, False),
        (ROW | {"uuid": "a1b2c3d4e5f6a7b8c9"}, False),
        (ROW | {"guid": UUID}, False),
        (ROW | {"project_uuid": UUID}, True),
    ],
)
async def test_only_an_object_without_a_lasting_id_or_a_name_has_the_warning(desk, api, stored, is_warned):
    Zone(api, stored)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        waiting = await agent.propose(*edit(state="done"))
        page, _ = await page_of(desk, waiting)
        done = await approved(agent, waiting)
        undoing = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        undo_page, _ = await page_of(desk, undoing)
        undone = await approved(agent, undoing)
    assert ["renumbers" in each for each in (page, str(waiting.get("warnings")), undo_page)] == [is_warned] * 3
    assert (done["verified"], undone["verified"]) == (True, True)
