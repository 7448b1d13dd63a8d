"""An unknown outcome is settled only by the sent value in its own field, or by the absence of what was deleted."""

import tomllib
from importlib.resources import files

import pytest

from server.intents.declared.expressions import condition_holds
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import serving, undo
from tests.support.wrapping.one_resource import PAIR, PATH, Zone, edit, wrap_zone

pytestmark = pytest.mark.slow
STORY = {"id": 1, "title": "Login fails", "state": "backlog", "points": 3, "owner": None, "comments": []}
NAMELESS = {"id": 1, "state": "backlog", "points": 3}
COMMENTED = STORY | {"comments": [{"id": 9, "body": "it is on my todo list", "likes": 5}]}


def loses(api, zone, method, left):
    """The request ends in a gateway's error, and the object is then as `left`."""

    def fail(request):
        zone.stored = left
        return 504, ""

    api.routes[f"{method} /zones/1"] = fail


async def outcome(desk, status):
    """Return the command's state, or "review" if a person must decide."""
    reviews = (await desk.asks("review", "ls")).document["reviews"]
    return "review" if reviews else status["state"]


@pytest.mark.parametrize(
    ("keys", "stored", "sent", "left"),
    [
        pytest.param({}, STORY, {"to_state": "todo"}, COMMENTED, id="a word in a comment"),
        pytest.param({"raw": True}, STORY, {"to_state": "todo"}, COMMENTED, id="a word in a raw response"),
        pytest.param({"part": True}, STORY, {"cells": [5]}, COMMENTED, id="a number elsewhere"),
        pytest.param({"raw": True}, STORY, {"state": "todo"}, STORY | {"title": "todo"}, id="a value in another field"),
        pytest.param(
            {}, STORY, {"state": "done", "comment": "Fixed in 2.1"}, STORY | {"state": "done"}, id="only the state"
        ),
        pytest.param(
            {}, STORY, {"state": "backlog", "owner_id": 5}, STORY | {"owner": "bob"}, id="a value in another form"
        ),
        pytest.param({}, STORY, {"points": 0}, STORY | {"points": None}, id="null for zero"),
        pytest.param({}, STORY, {"state": "done"}, STORY | {"title": "Slow", "state": "done"}, id="another name"),
        pytest.param({}, NAMELESS, {"state": "done"}, {"id": 1, "state": "done", "points": 8}, id="other values"),
    ],
)
async def test_what_a_colleague_did_does_not_settle_an_update(desk, api, keys, stored, sent, left):
    loses(api, Zone(api, stored), "PATCH", left)
    await wrap_zone(desk, api, pair=PAIR | keys)
    async with serving(desk) as agent:
        assert await outcome(desk, await agent.run(*edit(**sent))) == "review"


@pytest.mark.parametrize(
    ("stored", "sent", "left"),
    [
        (STORY, {"state": "todo"}, COMMENTED | {"state": "todo"}),
        (STORY, {"state": "todo", "notify": True}, STORY | {"state": "todo"}),
        (STORY, {"title": "Slow"}, STORY | {"title": "Slow"}),
        (NAMELESS, {"title": "Slow"}, None),
        (STORY, {"state": ""}, {name: value for name, value in STORY.items() if name != "state"}),
        (STORY | {"epic": {"id": 4, "name": "Auth"}}, {"epic_id": 0}, STORY | {"epic": None}),
        (NAMELESS, {"state": "done"}, NAMELESS | {"state": "done", "updated_at": "2027-01-01T10:00:00Z"}),
    ],
)
async def test_the_sent_value_in_its_field_settles_an_update(desk, api, stored, sent, left):
    if left is None:  # the call gives the object its first name
        stored, left = stored | {"title": None}, stored | sent
    loses(api, Zone(api, stored), "PATCH", left)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        assert await outcome(desk, await agent.run(*edit(**sent))) == "SUCCESS"


@pytest.mark.parametrize("keys", [{"raw": True}, {"part": True}])
@pytest.mark.parametrize(("part", "expected"), [({}, "SUCCESS"), ({"body": {"paragraph": 2}}, "review")])
async def test_a_missing_object_does_not_settle_the_deletion_of_a_part(desk, api, keys, part, expected):
    loses(api, Zone(api, STORY), "DELETE", None)
    await wrap_zone(desk, api, "DELETE", pair=PAIR | keys)
    async with serving(desk) as agent:
        assert await outcome(desk, await agent.run("dns_edit", {"id": 1, **part})) == expected


async def test_an_undo_is_not_settled_by_values_that_were_there_before_it(desk, api):
    zone = Zone(api, STORY, update=lambda stored, sent: stored | {"points": sent["estimate"]})
    loses(api, zone, "PUT", STORY | {"points": 8})
    await wrap_zone(desk, api, pair=PAIR | {"undo": [{"request": f"PUT {PATH}", "json": "${before}"}]})
    async with serving(desk) as agent:
        undone = await undo(agent, await agent.run(*edit(state="backlog", estimate=8)))
        assert await outcome(desk, undone) == "review"


async def test_the_second_call_of_an_undo_is_not_settled_by_what_the_first_put_back(desk, api):
    Zone(api, STORY).replaces_on_put(api)
    api.routes["POST /zones/1/reindex"] = 504, ""
    calls = [{"request": f"PUT {PATH}", "json": "${before}"}, {"request": f"POST {PATH}/reindex"}]
    await wrap_zone(desk, api, pair=PAIR | {"undo": calls})
    async with serving(desk) as agent:
        undone = await undo(agent, await agent.run(*edit(state="done")))
        assert await outcome(desk, undone) == "review"


@pytest.mark.parametrize(
    ("message", "is_proof"), [("Fix\n", True), ("'Fix\\n'", True), ("Fix the lid\n", False), ("'Revert Fix\\n'", False)]
)
def test_a_lost_commit_is_found_only_by_its_whole_message(message, is_proof):
    profile = tomllib.loads((files("server.intents") / "profiles/git.toml").read_text())
    head = f"Commit history:\nCommit: 4e1f\nAuthor: Fix Bot\nMessage: {message}\n"
    scope = {"args": {"message": "Fix"}, "before": {"head": "earlier"}, "after": {"head": head}}
    assert condition_holds(profile["tools"]["git_commit"]["lookup"]["match"], scope) is is_proof
