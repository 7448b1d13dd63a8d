"""An undo that a pair declares is offered whenever its page has promised it."""

import pytest

from execution.core.calls.shown_values import ON_REQUEST
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.one_resource import PAIR, PATH, Zone, edit, merged, page_of, wrap_zone

pytestmark = pytest.mark.slow
PUT_BACK = [{"request": f"PUT {PATH}", "json": "${before}"}]
EARLIER = {"id": 1, "words": ["a", "the"]}


def serve(api, stored=EARLIER, **habits):
    zone = Zone(api, stored, **habits)
    zone.replaces_on_put(api)
    return zone


@pytest.mark.parametrize(
    ("method", "keys", "call"),
    [
        ("PATCH", {}, edit(words=["an"])),
        ("PATCH", {"part": True}, edit(words=["an"])),
        ("DELETE", {"action": "delete"}, ("dns_edit", {"id": 1})),
    ],
)
async def test_it_does_not_need_a_read_that_shows_the_sent_values(desk, api, method, keys, call):
    zone = serve(api, update=merged, delete=lambda stored: stored | {"words": []})
    await wrap_zone(desk, api, method, pair=PAIR | keys | {"undo": PUT_BACK})
    async with serving(desk) as agent:
        waiting = await agent.propose(*call)
        page, _ = await page_of(desk, waiting)
        undone = await undo(agent, await approved(agent, waiting))
    assert (ON_REQUEST in page, undone.get("verified"), zone.stored) == (True, True, EARLIER), undone


async def test_the_undo_of_a_part_is_judged_by_the_whole_object(desk, api):
    Zone(api, EARLIER, update=merged)
    await wrap_zone(desk, api, pair=PAIR | {"part": True, "undo": PUT_BACK})
    async with serving(desk) as agent:
        undone = await undo(agent, await agent.run(*edit(words=["an"])))
    assert (undone.get("verified"), "did not store" in undone.get("say_to_user", "")) == (False, True), undone


@pytest.mark.parametrize("field", ["title", "uuid"])
async def test_it_is_refused_if_another_object_has_taken_the_address(desk, api, field):
    first, second = ({"id": 1, "done": False, field: f"a1b2c3d4e5f6a7b8c{number}"} for number in (1, 2))
    serve(api, first, update=lambda stored, sent: second)
    await wrap_zone(desk, api, pair=PAIR | {"undo": PUT_BACK})
    async with serving(desk) as agent:
        refused = await undo(agent, await agent.run(*edit(done=True)))
    assert (refused["code"], api.sent("PUT /zones/1")) == ("not_undoable", [])
