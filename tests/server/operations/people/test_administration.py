"""An administrator manages people and bots in the console, with a passkey."""

import asyncio
import contextlib
import re
import sqlite3
from datetime import UTC, datetime, timedelta

import pytest

from capabilities.base64url import decode
from server.app import open_installation
from server.configuration.loader import load_config, load_settings_as_written
from server.operations.access import tokens
from server.operations.people import bot_decisions
from tests.adapters.database.wrapping import change
from tests.server.console.passkeys import Device
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import URL, rename
from tests.support.access.administrators import APPROVER, USER, administrator, messages_of
from tests.support.connectors import call
from tests.testbeds.bots import GRANT, token_endpoint
from tests.testbeds.outcome_receiver import outcome_receiver

AUDITED = """CREATE TABLE audit (id INTEGER PRIMARY KEY, what TEXT);
CREATE TRIGGER audited AFTER UPDATE ON customer BEGIN INSERT INTO audit (what) VALUES (NEW.name); END"""


def people(team):
    return load_settings_as_written(team.desk.home).operator


def in_days(days):
    return (datetime.now(UTC) + timedelta(days=days)).date().isoformat()


@pytest.fixture
async def admin(team, monkeypatch):
    # The team's worker sends no heartbeats.
    monkeypatch.setattr("server.operations.previews.dry_runs.is_worker_running", lambda *_, **__: True)
    return await administrator(team, "olivia")


async def test_an_invited_person_approves_until_they_are_ended_or_removed(team, admin):
    eve = Device(admin.app, address=URL)
    await eve.joins(await admin.invites("eve"))
    assert (await admin.prepares("confirm", "eve", {"code": "0000"}))["error"] == "code_differs"
    assert "eve" not in people(team)
    before, _ = await admin.changes("confirm", "eve", {"code": eve.code})
    assert "This widens access: a new approver" in before
    await eve.logs_in()
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    assert "go" in await eve.approves(status["command_id"])
    await agent.ended(status)
    assert team.names() == ["x", "b", "c"]
    assert (await eve.get("/people/invite")).status_code == 404

    _, after = await admin.changes("allow emergency", "eve")
    assert "except eve in an emergency" in after
    before, after = await admin.changes("end", "eve")
    assert "This widens" not in before
    assert "Access ended" in after
    assert (await eve.logs_in()).json()["error"] == "access_ended"
    before, _ = await admin.changes("limit", "eve", APPROVER | {"last_day": in_days(9)})
    assert "This widens access: it now lasts until" in before
    assert (await eve.logs_in()).status_code == 200
    await admin.changes("remove", "eve")
    assert "eve" not in people(team)
    assert (await eve.get("/")).status_code == 303
    acts = (await team.run("acts")).document["acts"]
    assert [each["signature"] for each in acts if each["verb"] == "people change"] == ["holds"] * 6


async def test_the_form_names_the_zone_of_the_last_day(team, admin, monkeypatch):
    monkeypatch.setattr("time.tzname", ("CET", "CEST"))
    assert "time zone, CET/CEST." in (await admin.get("/people/invite")).text


async def test_only_the_administrators_passkey_on_the_current_state_changes_anything(team, admin):
    with_key = await team.console("olivia")
    for console in (with_key, await team.console("ben")):
        assert "/people/invite" not in (await console.get("/people")).text
        assert (await console.get("/people/person/dan")).status_code == 404
    page = await admin.prepares("limit", "dan", APPROVER)
    (message,) = messages_of(page)
    assert (await admin.signs(page, with_key.signature(message)["signature"]))["error"] == "passkey_required"
    for wrong in (admin.sign(b"another change"), Device(None, address=URL).sign(decode(message))):
        assert (await admin.signs(page, wrong))["error"] == "bad_signature"
    await team.run("people", "set", "dan", "--read-only")
    assert (await admin.signs(page))["error"] == "overtaken"
    assert people(team)["dan"].roles == ("use",)

    # The journal has an invitation's ID, but not its secret.
    stranger = Device(admin.app, address=URL)
    await stranger.joins(await admin.invites("eve"), secret=b"a guess")
    assert (await admin.prepares("confirm", "eve", {"code": stranger.code}))["error"] == "bad_passkey"
    page = await admin.prepares("cancel invitation", "eve")
    assert await admin.signs(page) == {"go": "/people"}
    assert (await admin.signs(page))["error"] == "unknown_act"

    for error, *form in (
        ("operator_needed", "remove", "olivia"),
        ("operator_needed", "end", "olivia"),
        ("operator_needed", "limit", "olivia", APPROVER),
        ("role_missing", "allow emergency", "olivia"),
        ("unknown_operator", "remove", "nobody"),
        ("operator_exists", "invite", "ben", APPROVER),
        ("usage", "invite", "../eve", APPROVER),
        ("usage", "invite", "eve", {"role.approve": "on", "writes": "all"}),
        ("usage", "invite", "eve", USER | {"last_day": "2001-01-01"}),
    ):
        assert (await admin.prepares(*form))["error"] == error, form
    await admin.changes("limit", "carla", {"role.approve": "on", "writes": "all", "last_day": in_days(3)})
    assert people(team)["carla"].intents == ("crm",)


async def test_tables_are_checked_and_their_triggers_named_before_a_limit_is_set(team, admin):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.executescript(AUDITED)
    limited = USER | {"writes": "tables"}
    for wrong in ("shop:custmer", "shop:Customer"):
        assert "Did you mean customer?" in (await admin.prepares("limit", "dan", limited | {"tables": wrong}))["say"]
        refused = await team.desk.asks("people", "set", "dan", "--table", wrong)
        assert refused.document["error"]["fix"] == "Did you mean customer?"
    agent = await team.agent("helper")
    assert "helper" in text(await admin.get("/access"))
    before, _ = await admin.changes("limit", "dan", limited | {"tables": "shop:customer"})
    assert "unless you add audit" in before
    assert (await agent.propose("shop_sql", rename("x")))["error_code"] == "outside_access"
    before, _ = await admin.changes("limit", "dan", limited | {"tables": "shop:customer, shop:audit"})
    assert "This widens access: changes to shop:audit" in before
    status = await agent.propose("shop_sql", rename("x"))
    assert await team.approve("ben", status) is None
    await agent.ended(status)
    assert team.names() == ["x", "b", "c"]


async def test_a_bot_is_added_limited_ended_and_removed(team, admin):
    async def bots():
        return (await team.run("bot", "ls")).document["bots"]

    fields = {"owner": "dan", "system.shop": "on", "writes": "all", "last_day": in_days(60)}
    secret_page = (await admin.signs(await admin.prepares("add bot", "sync", fields)))["go"]
    assert ["PRIVATE KEY" in (await admin.get(secret_page)).text for _ in range(2)] == [True, False]
    (first,) = await bots()
    before, _ = await admin.changes("limit bot", "sync", fields | {"writes": "tables", "tables": "customer"})
    assert "This widens" not in before
    (second,) = await bots()
    assert (second["tables"], second["until"]) == (["shop:customer"], first["until"])
    assert first["decision_id"] not in (await team.run("access", "ls")).stdout
    async with open_installation(load_config(team.desk.home)) as at:
        assert "limit:write:shop:customer" in await tokens.signed_resources(at, second["decision_id"])
    await admin.changes("end bot", "sync")
    assert (await bots())[0]["status"] == "has ended"
    assert "has ended" in text(await admin.get("/people/bots/sync"))
    before, _ = await admin.changes("limit bot", "sync", fields)
    assert "open again; changes to anything" in before
    await admin.changes("remove bot", "sync")
    assert await bots() == []


async def test_limiting_a_bot_ends_only_the_proposals_that_it_may_no_longer_make(team, admin, tmp_path, monkeypatch):
    def insert(system, number):
        return call(f"{system}_sql", **change(f"INSERT INTO customer VALUES ({number}, 'new')"))

    fields = {"owner": "dan", "system.shop": "on", "system.crm": "on", "writes": "all", "last_day": in_days(60)}
    await admin.changes("add bot", "sync", fields)
    (bot,) = (await team.run("bot", "ls")).document["bots"]
    agent = await team.agent("dan.bot.sync", decision_id=bot["decision_id"])
    kept = [await agent.propose("shop_sql", rename("x")), await agent.plan(insert("shop", 4), insert("shop", 5))]
    ended = [await agent.propose("crm_sql", rename("y")), await agent.plan(insert("shop", 6), insert("crm", 7))]
    missed = await agent.propose("crm_sql", rename("z", 2))

    async def is_within(at, saga, limits, judge=bot_decisions._is_within):
        return saga.root.command_id == missed["command_id"] or await judge(at, saga, limits)

    monkeypatch.setattr(bot_decisions, "_is_within", is_within)  # as if it had no preview yet
    await admin.changes("limit bot", "sync", fields | {"writes": "tables", "tables": "shop:customer"})
    for status in (*kept, missed):
        assert await team.approve("ben", status) is None

    async def ending(status):
        async with asyncio.timeout(60):
            while not (view := (await team.desk.asks("status", status["command_id"])).document)["done"]:  # noqa: ASYNC110 - polls the journal
                await asyncio.sleep(0.1)
        return view.get("error_code") or view["state"]

    assert [await ending(each) for each in kept] == ["SUCCESS"] * 2
    assert [await ending(each) for each in (*ended, missed)] == ["FAILED", "FAILED", "outside_access"]
    assert (team.names(), team.names("crm")) == (["x", "b", "c", "new", "new"], ["a", "b", "c"])


async def test_a_bot_gets_a_secret_limits_and_a_webhook_that_ends_with_it(team, admin):
    async def signs_in(page):
        async with token_endpoint(team.at) as http:
            login = ("sync", re.search(r"remit_bot_\S+", page)[0])
            return (await http.post("/token", data=GRANT, auth=login)).status_code == 200

    fields = {"owner": "dan", "system.shop": "on", "writes": "all", "last_day": in_days(60), "sign_in": "secret"}
    assert "whole numbers" in str(await admin.prepares("add bot", "sync", fields | {"open": "0"}))
    assert 'name="webhook"' in (await admin.get("/people/add-bot")).text
    with outcome_receiver() as receiver:
        fields |= {"open": "40", "webhook": receiver.url, "webhook_header": "X-Key"}
        signed, first = await admin.changes("add bot", "sync", fields)
        await admin.changes("set webhook", "sync", {"webhook": receiver.url})
        await team.run("webhook", "test", "sync")
    assert "private-part" not in signed
    assert receiver.posts[0].headers["x-key"] in first
    assert await signs_in(first)
    for path in ("/people", "/people/bots/sync"):
        assert f"127.0.0.1:{receiver.server_port}" in text(await admin.get(path))
    _, second = await admin.changes("replace leaked secret", "sync")
    assert [await signs_in(each) for each in (first, second)] == [False, True]
    assert (await team.run("bot", "ls")).document["bots"][0]["open"] == 40
    await admin.changes("remove bot", "sync")
    assert (await team.run("webhook", "ls")).document["webhooks"] == []
    assert not list(team.desk.home.glob("secrets/webhook-*"))


async def test_a_refusal_names_the_field_and_keeps_the_input_and_the_advice(team, admin):
    async def refusal(**fields):
        return (await admin.prepares("limit", "dan", USER | fields))["say"]

    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.execute('CREATE TABLE "sales--2027" (id INTEGER PRIMARY KEY)')
    assert "Did you mean sales--2027?" in await refusal(writes="tables", tables="shop:sales-2027")
    wildcard = await refusal(writes="tables", tables="shop:valid--until*")
    assert wildcard == 'Invalid table limit "shop:valid--until*". Name one table in full.'
    assert (await refusal(last_day="2001-01-01")).startswith('The last day "2001-01-01" is not in the future.')
    too_long = {"owner": "dan", "system.shop": "on", "writes": "all", "last_day": in_days(3000)}
    assert (await admin.prepares("add bot", "sync", too_long))["say"].endswith("Use an earlier day.")


async def test_only_the_end_of_an_access_is_shown_as_a_time(team, admin):
    table = "copy 2027-03-01T09:00:00Z"
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db:
        db.execute(f'CREATE TABLE "{table}" (id INTEGER PRIMARY KEY)')
    limits = {"writes": "tables", "tables": f"shop:{table}", "last_day": in_days(30)}
    described = f"changing only shop:{table}, until <time"
    bot = {"owner": "dan", "system.shop": "on"}
    for verb, name, fields in (("limit", "dan", USER), ("add bot", "sync", bot)):
        page = await admin.prepares(verb, name, fields | limits)
        assert described in page.text
        await admin.signs(page)
        assert described in (await admin.get("/people")).text
    extension = await admin.prepares("limit", "dan", USER | limits | {"last_day": in_days(40)})
    assert "it now lasts until <time" in extension.text
