"""The shipped Cloudflare intents, against a mock."""

import asyncio
import copy

import pytest

from tests.server.setup.wrapping.profiled import approved, plan, serving, undo, until
from tests.server.setup.wrapping.selections import approve_together
from tests.support.intents.shipped import (
    applied,
    code_of,
    enable_cloudflare,
    fault_test,
    page,
    propose,
    stored_outside_secrets,
    with_setup,
)
from tests.testbeds.vendors.cloudflare import TOKEN

WWW = {"name": "www.example.com", "type": "A"}
CAA = {"name": "example.com", "type": "CAA"}


@pytest.fixture
def home(desk, zone):
    enable_cloudflare(desk, zone)
    return desk


def values(zone):
    """What the zone holds, without the IDs and times that an undo cannot restore."""
    ignored = ("id", "created_on", "modified_on")
    records = [{name: value for name, value in each.items() if name not in ignored} for each in zone.records.values()]
    return copy.deepcopy((sorted(records, key=lambda each: (each["name"], each["content"])), zone.settings))


def test_creating_a_record_passes_the_fault_test(home, zone):
    record = {"name": "{id}.example.com", "type": "AAAA", "content": "2001:DB8:0::1"}  # stored in another spelling
    scenarios = fault_test(home, "cloudflare.create_dns_record", record)
    assert sorted(each["name"] for each in zone.records.values()) == sorted(each["name"] for each in applied(scenarios))
    assert scenarios["call:lost-response"]["rulings"] == []


def test_changing_a_record_passes_the_fault_test(home, zone, monkeypatch):
    with_setup(monkeypatch, lambda new: new | {"record_id": zone.add(**new | {"content": "192.0.2.1"})["id"]})
    change = {"name": "{id}.example.com", "type": "A", "content": "192.0.2.2"}
    scenarios = fault_test(home, "cloudflare.update_dns_record", change)
    changed = [record_id for record_id, each in zone.records.items() if each["content"] == "192.0.2.2"]
    assert changed == [each["record_id"] for each in applied(scenarios)]
    assert scenarios["call:lost-response"]["rulings"] == []


def test_deleting_a_record_passes_the_fault_test(home, zone, monkeypatch):
    with_setup(monkeypatch, lambda record: zone.add(**record) and record)
    scenarios = fault_test(
        home, "cloudflare.delete_dns_record", {"name": "{id}.example.com", "type": "TXT", "content": "a"}
    )
    assert [each["name"] for each in zone.records.values()] == [scenarios["call:rejected"]["arguments"]["name"]]
    assert scenarios["call:lost-response"]["rulings"] == []


def test_changing_a_setting_passes_the_fault_test(home, zone):
    scenarios = fault_test(home, "cloudflare.change_setting", {"setting": "browser_cache_ttl", "value": "{number}"})
    assert zone.settings["browser_cache_ttl"] == applied(scenarios)[-1]["value"]
    assert scenarios["call:lost-response"]["rulings"] == []


def test_purging_passes_the_fault_test_without_a_review(home, zone):
    scenarios = fault_test(home, "cloudflare.purge", {"urls": ["https://www.example.com/{id}"]})
    assert {urls[0] for urls in zone.purged} == {each["urls"][0] for each in applied(scenarios)}
    assert not any(each["rulings"] for name, each in scenarios.items() if name != "call:rejected")


async def test_each_change_shows_before_and_after_survives_a_lost_response_and_is_undone(home, zone):
    www = zone.add(**WWW, content="192.0.2.1", ttl=300, tags=["team:web"])
    caa = zone.add(**CAA, data={"flags": 0, "tag": "issue", "value": "old.example"})
    calls = [
        (
            "create_dns_record",
            WWW | {"content": "192.0.2.7"},
            ["+ content: 192.0.2.7", "beside the new one: 192.0.2.1"],
        ),
        (
            "update_dns_record",
            WWW | {"record_id": www["id"], "content": "192.0.2.2", "proxied": True, "comment": "Moved"},
            ["- content: 192.0.2.1", "+ content: 192.0.2.2", "- ttl: 300", "+ ttl: 1"],
        ),
        (
            "update_dns_record",
            CAA | {"record_id": caa["id"], "data": caa["data"] | {"value": "new.example"}},
            ["old.example", "new.example"],
        ),
        ("delete_dns_record", WWW | {"content": "192.0.2.1"}, ["Delete the A record www.example.com", "- ttl: 300"]),
        ("delete_dns_record", CAA | {"content": caa["content"]}, ["old.example"]),
        ("change_setting", {"setting": "always_use_https", "value": "on"}, ["- value: off", "+ value: on"]),
    ]
    before = values(zone)
    async with serving(home) as agent:
        for tool, arguments, parts in calls:
            waiting = await agent.propose(f"cloudflare_{tool}", arguments)
            shown = (await page(home, waiting)).replace('"', "")
            assert [part for part in parts if part not in shown] == [], shown
            zone.requests.clear()
            zone.lose_next_response()
            done = await approved(agent, waiting)
            assert (done["state"], len(zone.writes), values(zone) != before) == ("SUCCESS", 1, True), done
            undone = await undo(agent, done)
            assert (undone.get("state"), values(zone)) == ("SUCCESS", before), undone
    assert stored_outside_secrets(home, TOKEN) == []


async def test_a_colleagues_edit_stops_a_change_and_an_undo(home, zone):
    www = zone.add(**WWW, content="192.0.2.1")
    async with serving(home) as agent:
        change = await agent.propose("cloudflare_update_dns_record", WWW | {"record_id": www["id"], "ttl": 60})
        deletion = await agent.propose("cloudflare_delete_dns_record", WWW | {"content": "192.0.2.1"})
        www["settings"] = {"ipv4_only": True}
        for waiting in (change, deletion):
            assert (await approved(agent, waiting))["error_code"] == "current_value_changed"
        assert zone.writes == []

        created = await agent.run("cloudflare_create_dns_record", CAA | {"type": "TXT", "content": '"a"'})
        list(zone.records.values())[-1]["content"] = '"b"'
        assert (await undo(agent, created)).get("state") != "SUCCESS"
    assert len(zone.records) == 2


async def test_a_later_change_through_remit_is_no_drift(home, zone):
    first, second = (WWW | {"content": f"192.0.2.{number}"} for number in (1, 2))
    async with serving(home) as agent:
        await agent.run("cloudflare_create_dns_record", first)
        await agent.run("cloudflare_create_dns_record", CAA | {"type": "TXT", "content": '"a"'})
        await agent.run("cloudflare_delete_dns_record", first)
        change = CAA | {"type": "TXT", "record_id": next(iter(zone.records)), "comment": "Without the key"}
        await agent.run("cloudflare_update_dns_record", change)
        audit = await home.asks("audit")
        assert audit.code == 0, audit.stdout

        created = [await agent.run("cloudflare_create_dns_record", each) for each in (first, second)]
        assert (await undo(agent, created[0])).get("state") == "SUCCESS"
    assert [each["content"] for each in zone.records.values()] == ['"a"', "192.0.2.2"]


async def test_an_agent_cannot_leave_the_zone(home, zone):
    www = zone.add(**WWW, content="192.0.2.1")
    calls = [
        ("purge", {"urls": ["https://example.com/a", "https://example.com.other.example/a"]}, "url_not_allowed"),
        ("purge", {"urls": ["https://example.com/a"], "purge_everything": True}, "invalid_argument"),
        ("create_dns_record", {"name": "notexample.com", "type": "A", "content": "192.0.2.1"}, "name_not_allowed"),
        ("update_dns_record", WWW | {"record_id": f"../../../other/dns_records/{www['id']}"}, "invalid_argument"),
        ("update_dns_record", WWW | {"record_id": www["id"], "name": "test.example.com"}, "record_not_found"),
        ("delete_dns_record", WWW | {"content": "192.0.2.9"}, "record_not_found"),
        ("change_setting", {"setting": "../purge_cache", "value": "on"}, "invalid_argument"),
        ("change_setting", {"setting": "waf", "value": "on"}, "setting_not_editable"),
        ("change_setting", {"setting": "unheard_of", "value": "on"}, "setting_not_editable"),
    ]
    async with serving(home) as agent:
        for tool, arguments, code in calls:
            refused = await agent.propose(f"cloudflare_{tool}", arguments)
            assert code_of(refused) == code, refused
    assert zone.writes == []


async def test_pages_refusals_and_an_expired_token(home, zone):
    for number in range(101):
        zone.add(name=f"host{number}", type="A", content="192.0.2.1")
    async with serving(home) as agent:
        assert "host100.example.com" in str(await agent.read("cloudflare_list_dns_records", page=2))
        refused = await agent.run("cloudflare_create_dns_record", WWW | {"content": "not an address"})
        assert (refused["state"], refused["error_code"], len(zone.records)) == ("FAILED", "9005", 101)

        waiting = await agent.propose("cloudflare_purge", {"urls": ["https://example.com/"]})
        zone.token = "the-renewed-token-5Hd02"
        zone.requests.clear()
        await agent.desk.approve(waiting)
        await until(lambda: zone.writes)
        (home.home / "secrets/cloudflare.token").write_text(zone.token)
        # Until the response is recorded, the status still asks for an administrator, and so counts as settled.
        await status_with(agent, waiting, "SUCCESS")
        assert ((await agent.settled(waiting))["state"], zone.purged) == ("SUCCESS", [["https://example.com/"]])


async def status_with(agent, command, text):
    """Wait until the command's state, or what it waits for, contains the text."""
    async with asyncio.timeout(60):
        while True:
            status = await agent.send("query_command_status", {"command_id": command["command_id"]})
            if text in f"{status['state']} {status.get('waiting_for')}":
                return
            await asyncio.sleep(0.25)


@pytest.mark.parametrize("is_selection", [False, True])
async def test_a_refused_purge_holds_up_neither_a_change_nor_its_undo(home, zone, is_selection):
    zone.forbidden = {"purge_cache"}
    async with serving(home) as agent:
        purge = await agent.propose("cloudflare_purge", {"urls": ["https://www.example.com/"]})
        change = await agent.propose("cloudflare_create_dns_record", WWW | {"content": "192.0.2.7"})
        if is_selection:
            await approve_together(home, [purge, change])
        else:
            await agent.desk.approve(purge)
            await agent.desk.approve(change)
        await status_with(agent, change, "SUCCESS")
        assert len(zone.records) == 1
        assert ((await undo(agent, change))["state"], zone.records) == ("SUCCESS", {})
        zone.forbidden = set()
        await until(lambda: zone.purged)
    assert zone.purged == [["https://www.example.com/"]]


@pytest.mark.parametrize(
    ("tool", "arguments"),
    [("create_dns_record", WWW | {"content": "192.0.2.7"}), ("purge", {"urls": ["https://www.example.com/"]})],
)
async def test_a_refused_change_and_a_purge_that_may_have_arrived_keep_their_turn(home, zone, tool, arguments):
    zone.forbidden = {"dns_records", "purge_cache"}
    async with serving(home) as agent:
        first = await agent.propose(f"cloudflare_{tool}", arguments)
        later = await agent.propose("cloudflare_change_setting", {"setting": "always_use_https", "value": "on"})
        if tool == "purge":
            zone.lose_next_response()
        await agent.desk.approve(first)
        await status_with(agent, first, "credentials")
        await agent.desk.approve(later)
        await status_with(agent, later, "AWAITING_TURN")
        why = " ".join((await home.asks("why", later["command_id"], as_json=False)).stdout.split())
    assert ("missing permission" in why, "No action needed" in why) == (True, False), why
    assert zone.settings["always_use_https"] == "off"


async def test_cloudflares_spelling_is_no_difference_but_another_value_is(home, zone, monkeypatch):
    cases = [
        ("CNAME", {"content": "Pages.Example.net."}, {"content": "other.example.net."}),
        ("TXT", {"content": f'"v=DKIM1; p={"Ab" * 200}"'}, {"content": f'"v=DKIM1; p={"Cd" * 300}"'}),
        ("AAAA", {"content": "2001:DB8:0::1", "proxied": True, "ttl": 300}, {"content": "2001:DB8:0::2", "ttl": 600}),
    ]
    async with serving(home) as agent:
        for kind, first, second in cases:
            record = {"name": f"{kind.lower()}.example.com", "type": kind}
            created = await agent.run("cloudflare_create_dns_record", record | first)
            change = record | second | {"record_id": list(zone.records)[-1]}
            waiting = await agent.propose("cloudflare_update_dns_record", change)
            assert ("ignores the TTL" in await page(home, waiting)) == ("ttl" in second)
            zone.lose_next_response()
            for done in (created, await approved(agent, waiting)):
                assert (done["state"], "did not store" in str(done)) == ("SUCCESS", False), done
        add = zone.add
        monkeypatch.setattr(zone, "add", lambda **fields: add(**fields | {"content": "key"}))
        altered = await agent.run("cloudflare_create_dns_record", WWW | {"type": "TXT", "content": "Key."})
    assert "did not store" in str(altered)


async def test_an_invalid_ttl_and_a_wildcard_are_refused_before_the_approval(home, zone):
    www = zone.add(**WWW, content="192.0.2.1")
    calls = [
        ("create_dns_record", WWW | {"content": "192.0.2.2", "ttl": 2}),
        ("update_dns_record", WWW | {"record_id": www["id"], "ttl": 29}),
        ("purge", {"urls": ["https://www.example.com/", "https://www.example.com/*"]}),
    ]
    async with serving(home) as agent:
        for tool, arguments in calls:
            assert code_of(await agent.propose(f"cloudflare_{tool}", arguments)) == "call_refused"
        for tool, arguments in calls[:2]:
            assert "Enterprise" in await page(home, await agent.propose(f"cloudflare_{tool}", arguments | {"ttl": 30}))
        await agent.run("cloudflare_purge", {"urls": ["https://www.example.com/茶?a[]=%20"]})
    assert (len(zone.writes), zone.purged) == (1, [["https://www.example.com/%E8%8C%B6?a[]=%20"]])


async def test_the_undo_of_a_deletion_warns_of_each_replacement(home, zone):
    zone.add(**WWW, content="192.0.2.1")
    async with serving(home) as agent:
        deleted = await agent.run("cloudflare_delete_dns_record", WWW | {"content": "192.0.2.1"})
        zone.add(**WWW, content="192.0.2.2")
        waiting = await propose(agent, "undo", command_id=deleted["command_id"])
        assert "restored one: 192.0.2.2." in await page(home, waiting)
        zone.add(**WWW, content="192.0.2.3")
        again = await approved(agent, waiting)
        assert "restored one: 192.0.2.2, 192.0.2.3." in await page(home, again)
        assert len(zone.records) == 2
        assert (await approved(agent, again))["state"] == "SUCCESS"
    assert len(zone.records) == 3


@pytest.mark.parametrize("content", ["192.0.2.3", "not an address"])
async def test_a_plans_own_records_are_no_replacement_that_stops_its_undo_or_rollback(home, zone, content):
    records = [WWW | {"content": f"192.0.2.{number}"} for number in (1, 2)]
    for record in records:
        zone.add(**record)
    before = values(zone)
    calls = [("cloudflare_delete_dns_record", record) for record in records]
    calls.append(("cloudflare_create_dns_record", WWW | {"content": content}))
    async with serving(home) as agent:
        done = await plan(agent, "Move the site", calls)
        if content == "192.0.2.3":
            done = await undo(agent, done)
    assert (values(zone), len(zone.writes) >= 5) == (before, True), done
