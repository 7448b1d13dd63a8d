"""Remit cannot know whether a server merges a list or a map, so it neither predicts a removal nor demands one."""

import pytest

from execution.core.calls.shown_values import ON_REQUEST
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.one_resource import CURRENT, PAIR, PATH, Zone, edit, merged, page_of, wrap_zone

pytestmark = pytest.mark.slow
MX = {"name": "example.org.", "type": "MX", "ttl": 3600, "records": ["10 mail"]}
NS = {"name": "example.org.", "type": "NS", "ttl": 3600, "records": ["ns1"]}
WWW = {"name": "www.example.org.", "type": "A", "ttl": 3600, "records": ["192.0.2.1"]}
MOVED = WWW | {"records": ["192.0.2.2"]}
TEXT = MX | {"type": "TXT", "records": ["hello"]}


def replace_record(record):
    return edit(rrsets=[record | {"changetype": "REPLACE"}])


def is_merge(status):
    said = status["say_to_user"]
    return status["verified"] is False and "kept the members" in said and "did not store" not in said


async def test_records_that_a_call_omits_are_not_shown_as_deleted_and_may_stay(desk, api):
    zone = Zone(api, {"id": 1, "rrsets": [MX, NS, WWW]}, update=merged)
    await wrap_zone(desk, api, pair=PAIR)
    deletion = edit(rrsets=[{"name": WWW["name"], "type": "A", "changetype": "DELETE"}])
    async with serving(desk) as agent:
        for call in (replace_record(MOVED), replace_record(TEXT), deletion):
            waiting = await agent.propose(*call)
            page, removed = await page_of(desk, waiting)
            assert ("MX" in page, "MX" in removed, "may remove" in page) == (True, False, True), page
            assert ON_REQUEST not in page
            done = await approved(agent, waiting)
            assert is_merge(done), done
        assert (await undo(agent, done))["code"] == "not_undoable"
    assert zone.stored["rrsets"] == [MX, NS, TEXT]


async def test_a_plan_on_a_merging_server_runs_and_a_lost_response_is_settled(desk, api):
    zone = Zone(api, {"id": 1, "rrsets": [MX, NS, WWW]}, update=merged)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        done = await plan(agent, "Move", [replace_record(MOVED), replace_record(TEXT)])
        assert (done["state"], is_merge(done)) == ("SUCCESS", True), done
        zone.status = 504
        assert is_merge(await agent.run(*replace_record(WWW)))
    assert (zone.stored["rrsets"], len(api.sent("PATCH /zones/1"))) == ([MX, NS, WWW, TEXT], 3)


async def test_the_undo_of_a_merged_map_is_promised_only_as_far_as_it_works(desk, api):
    earlier = {"id": 1, "typos": {"sizes": {"one": 5, "two": 9}}}
    zone = Zone(api, earlier, update=merged)
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        for sizes, is_restored in (({"one": 4}, True), ({"three": 12}, False)):
            waiting = await agent.propose(*edit(typos={"sizes": sizes}))
            page, removed = await page_of(desk, waiting)
            assert ("two" in removed, "If the server merges" in page) == (False, not is_restored), page
            done = await approved(agent, waiting)
            assert is_merge(done), done
            assert ((await undo(agent, done))["verified"], zone.stored == earlier) == (is_restored, is_restored)


@pytest.mark.parametrize(
    ("method", "keys", "update"),
    [("PUT", {}, merged), ("PATCH", {"confirmed": True}, merged), ("PATCH", {}, lambda stored, sent: stored)],
)
async def test_a_promised_removal_or_a_sent_member_must_still_be_stored(desk, api, method, keys, update):
    Zone(api, {"id": 1, "rrsets": [MX, NS, WWW]}, update=update)
    await wrap_zone(desk, api, method, pair=PAIR | keys)
    async with serving(desk) as agent:
        assert "`remit_stored`" in (await agent.run(*replace_record(MOVED)))["say_to_user"]


async def test_an_edit_within_a_whole_list_gets_no_warning_and_no_further_read(desk, api):
    Zone(api, {"id": 1, "rrsets": [MX, NS, WWW]})
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        waiting = await agent.propose(*edit(rrsets=[MX, NS, MOVED]))
        page, _ = await page_of(desk, waiting)
        api.requests.clear()
        done = await approved(agent, waiting)
    assert ("may remove" in page, "merges" in page, done["verified"]) == (False, False, True)
    assert len(api.sent("GET /zones/1")) == 2


@pytest.mark.parametrize("keys", [{}, {"undo": [{"request": f"PATCH {PATH}", "json": "${before}"}]}])
async def test_the_current_read_of_a_patch_allows_for_a_merge_too(desk, api, keys):
    Zone(api, {"id": 1, "rrsets": [MX, NS, WWW]}, update=merged)
    await wrap_zone(desk, api, current=CURRENT, **keys)
    async with serving(desk) as agent:
        waiting = await agent.propose(*replace_record(MOVED))
        page, _ = await page_of(desk, waiting)
        done = await approved(agent, waiting)
    assert ("may remove" in page, done["state"], "did not store" in done["say_to_user"]) == (True, "SUCCESS", False)


async def test_a_put_names_many_omitted_fields_instead_of_showing_them_as_removed(desk, api):
    Zone(api, {"id": 1, "account": "old", "kind": "Native", "rrsets": [MX, NS, WWW]})
    await wrap_zone(desk, api, "PUT", pair=PAIR)
    async with serving(desk) as agent:
        page, removed = await page_of(desk, await agent.propose(*edit(account="new")))
    assert ("old" in removed, "MX" in page, "may reset" in page, "`rrsets`" in page) == (True, False, True, True)


async def test_a_secret_among_the_omitted_members_stays_masked(desk, api):
    password = "hunter2-Zq8vN3xLw7"
    Zone(api, {"id": 1, "login": {"user": "ann", "password": password}})
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        page, _ = await page_of(desk, await agent.propose(*edit(login={"user": "bob"})))
    assert ("may remove" in page, password in page) == (True, False)


async def test_a_patch_that_an_earlier_release_previewed_without_the_warning_still_runs(desk, api, monkeypatch):
    zone = Zone(api, {"id": 1, "rrsets": [MX, NS, WWW]}, update=merged)
    await wrap_zone(desk, api, current=CURRENT)
    async with serving(desk) as agent:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr("server.intents.declared.fields.merges.patch_caution", lambda *_: "")
            waiting = await agent.settled(await agent.propose(*replace_record(MOVED)))
        done = await approved(agent, waiting)
    assert (done["state"], zone.stored["rrsets"]) == ("SUCCESS", [MX, NS, MOVED])
