"""After HTTP 202, Remit reads again for a short time, and claims nothing that it has not seen."""

import json

import pytest

from execution.core.calls.undo import NOT_YET
from execution.intents.objects import watched_calls
from server.intents.wrapped.toml_text import toml_lines
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.one_resource import CURRENT, PAIR, PATH, Zone, edit, wrap_zone

pytestmark = pytest.mark.slow
READS = {
    "pair": {"pair": PAIR},
    "current": {"current": CURRENT, "undo": [{"request": f"PATCH {PATH}", "json": "${before}"}]},
}
NEVER_IN_TIME = 100


@pytest.fixture
def no_pauses(monkeypatch):
    monkeypatch.setattr(watched_calls, "ACCEPTED_PAUSES_S", (0, 0, 0), raising=False)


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
        assert (refused["error_code"], "accepted" in json.dumps(refused)) == (NOT_YET, True), refused
        assert ("was changed" in json.dumps(refused), len(api.sent("PATCH /zones/1"))) == (False, 1), refused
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


@pytest.mark.parametrize("keys", READS.values(), ids=READS)
async def test_a_late_write_is_undone_only_while_the_read_shows_exactly_that_write(desk, api, no_pauses, keys):
    original = {"id": 1, "ttl": 60, "sizes": {"one": 5}}
    zone = Zone(api, original, stale_reads=NEVER_IN_TIME)
    await wrap_zone(desk, api, **keys)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=30, sizes={"one": 4}))
        assert (await undo(agent, done))["state"] == "FAILED"
        zone.catch_up()
        written = zone.stored
        for theirs in ({"ttl": 45}, {"ttl": 60}, {"sizes": {"one": 4, "two": 9}}):
            waiting = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
            assert waiting["state"] == "AWAITING_APPROVAL", waiting
            zone.stored = written | theirs
            assert (await approved(agent, waiting))["state"] == "FAILED", theirs
            zone.stored = written
        assert (await undo(agent, done))["verified"]
    assert (zone.stored, len(api.sent("PATCH /zones/1"))) == (original, 2)


@pytest.mark.parametrize(("method", "theirs"), [("PATCH", {"name": "Other"}), ("PUT", {"owner": "Bob"})])
async def test_the_undo_of_a_late_write_guards_the_name_and_omitted_fields(desk, api, no_pauses, method, theirs):
    zone = Zone(api, {"id": 1, "name": "Shop", "ttl": 60, "owner": "Ann"}, stale_reads=NEVER_IN_TIME)
    await wrap_zone(desk, api, method, pair=PAIR)
    async with serving(desk) as agent:
        done = await agent.run(*edit(ttl=30))
        zone.catch_up()
        zone.stored |= theirs
        assert (await undo(agent, done))["state"] == "FAILED"
    assert len(api.sent(f"{method} /zones/1")) == 1


async def test_a_plan_of_late_writes_is_undone(desk, api, no_pauses):
    original = {"id": 1, "ttl": 60, "kind": "native"}
    zone = Zone(api, original, stale_reads=4)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await plan(agent, "Shorten", [edit(ttl=30), edit(ttl=10), edit(kind="primary")])
        assert is_only_accepted(done), done
        zone.catch_up()
        undone = await undo(agent, done)
    assert zone.stored == original, undone


async def test_a_plan_is_not_called_undone_while_its_late_write_stands(desk, api, no_pauses):
    zone = Zone(api, {"id": 1, "ttl": 60, "kind": "native"}, stale_reads=4)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await plan(agent, "Shorten", [edit(ttl=30), edit(kind="primary")])
        zone.catch_up()
        assert (await undo(agent, done["untrusted"]["results"]["call_2"]))["verified"]
        status = await agent.send("query_command_status", {"command_id": done["command_id"]})
    assert (zone.stored["ttl"], status.get("undone_by")) == (30, None), status


@pytest.mark.parametrize(("stale_reads", "deletions"), [(NEVER_IN_TIME, 0), (1, 1)])
async def test_a_plan_asks_before_a_deletion_that_follows_a_late_write(desk, api, no_pauses, stale_reads, deletions):
    Zone(api, {"id": 1, "ttl": 60}, stale_reads=stale_reads)
    api.routes["GET /zones/2"] = lambda _: (404, {}) if api.sent("DELETE /zones/2") else (200, {"id": 2, "ttl": 30})
    api.routes["DELETE /zones/2"] = 204, ""
    await wrap_zone(desk, api, pair=PAIR)
    schema = json.dumps({"type": "object", "properties": {"id": {}}})
    drop = {"mode": "ask", "description": "", "input_schema": schema, "request": f"DELETE {PATH}"}
    with (desk.home / "intents/dns.toml").open("a") as file:
        file.write("\n".join(["", "[tools.drop]", *toml_lines(drop | {"pair": PAIR | {"action": "delete"}})]))
    async with serving(desk) as agent:
        status = await plan(agent, "Move", [edit(ttl=30), ("dns_drop", {"id": 2})])
    assert (status["state"] == "SUCCESS", len(api.sent("DELETE /zones/2"))) == (bool(deletions), deletions), status
    assert ("call 1 was accepted" in json.dumps(status)) == (not deletions), status
