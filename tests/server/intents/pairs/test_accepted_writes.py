"""After HTTP 202, Remit reads again for a short time, and claims nothing that it has not seen."""

import json

import pytest

from execution.api import _watched_calls
from tests.server.intents.declared.conftest import api as api
from tests.server.wrapping.conftest import desk as desk
from tests.server.wrapping.profiled import plan, serving, undo
from tests.support.wrapping.one_resource import CURRENT, PAIR, PATH, Zone, edit, wrap_zone

pytestmark = pytest.mark.slow
READS = {
    "pair": {"pair": PAIR},
    "current": {"current": CURRENT, "undo": [{"request": f"PATCH {PATH}", "json": "${before}"}]},
}
NEVER_IN_TIME = 100


@pytest.fixture
def no_pauses(monkeypatch):
    monkeypatch.setattr(_watched_calls, "ACCEPTED_PAUSES_S", (0, 0, 0), raising=False)


def is_only_accepted(status):
    said = status["say_to_user"]
    claims = [each for each in ("not store", "nothing had changed", "put back", "was undone") if each in said]
    return "accepted" in said and not claims


async def test_a_write_and_its_undo_are_verified_once_the_read_shows_them(desk, api):
    zone = Zone(api, {"id": 1, "ttl": 60}, stale_reads=2)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=30))
        assert done["verified"], done
        assert (await undo(agent, done))["verified"]
    assert (zone.stored["ttl"], len(api.sent("PATCH /zones/1"))) == (60, 2)


@pytest.mark.parametrize("keys", READS.values(), ids=READS)
async def test_a_write_that_the_read_does_not_show_in_time_is_accepted(desk, api, no_pauses, keys):
    Zone(api, {"id": 1, "ttl": 60}, stale_reads=NEVER_IN_TIME)
    await wrap_zone(desk, api, **keys)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=30))
        assert (is_only_accepted(done), done["verified"]) == (True, False), done
        refused = await undo(agent, done)
        assert (refused["code"], "accepted" in json.dumps(refused)) == ("not_undoable", True)
        planned = await plan(agent, "Shorten", [edit(ttl=10)])
        assert (is_only_accepted(planned), planned["verified"]) == (True, False), planned


@pytest.mark.parametrize("keys", READS.values(), ids=READS)
async def test_an_undo_that_was_only_accepted_is_not_said_to_have_restored_anything(desk, api, no_pauses, keys):
    zone = Zone(api, {"id": 1, "ttl": 60})
    await wrap_zone(desk, api, **keys)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=30))
        zone.stale_reads = NEVER_IN_TIME
        undone = await undo(agent, done)
        original = await agent.settled(done)
    assert (is_only_accepted(undone), undone["verified"]) == (True, False), undone
    assert is_only_accepted(original), original


async def test_a_merge_that_a_lagging_read_shows_late_is_not_verified(desk, api):
    states = iter([{"one": 5, "two": 9}] * 3)
    api.routes["GET /zones/1"] = lambda _: (200, {"id": 1, "sizes": next(states, {"one": 4, "two": 9})})
    api.routes["PATCH /zones/1"] = 204, ""
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(sizes={"one": 4}))
    assert (done["verified"], "kept the members" in done["say_to_user"]) == (False, True), done


async def test_a_write_without_a_read_is_accepted_too(desk, api):
    Zone(api, {"id": 1}, stale_reads=0)
    await wrap_zone(desk, api)
    async with serving(desk) as agent:
        assert is_only_accepted(await agent.run(*edit(ttl=30)))


async def test_a_read_that_lags_behind_a_removal_is_not_taken_for_a_merge(desk, api):
    states = iter([["a", "the"]] * 3)
    api.routes["GET /zones/1"] = lambda _: (200, {"id": 1, "words": next(states, ["a"])})
    api.routes["PATCH /zones/1"] = 204, ""
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(words=["a"]))
    assert (done["verified"], "kept the members" in done["say_to_user"]) == (True, False), done
