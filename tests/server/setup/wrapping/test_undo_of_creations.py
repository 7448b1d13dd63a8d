"""The undo of a creation deletes nothing that someone has edited, whatever the field is called and on any system."""

import asyncio
import itertools
import json
import tomllib

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.wrapping import change, wrapped
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.connectors import connected, connector_home
from tests.support.intents.shipped import enable_cloudflare
from tests.support.wrapping.creations import SETTABLE, Items, describe_items
from tests.support.wrapping.undo import enable
from tests.testbeds.records_mcp import Records
from tests.testbeds.vendors.cloudflare import Cloudflare

pytestmark = pytest.mark.slow
BOOKKEEPING = {"updated_at": "2030-01-01T00:00:00Z", "etag": "b", "page_views": 9, "lock_version": 2}
DECLARED = """
name = "items"
summary = "Create an item"
key = "name"
arguments = { name = "string" }
systems.store = { url = "URL", lag_s = 0 }
watch.created.request = "GET /items/${results.post.id}"
undo = [{ request = "DELETE /items/${results.post.id}" }]
steps = [{ name = "post", request = "POST /items", json = { name = "${args.name}" } }]
"""
UPSERT = {
    "read": "get_record",
    "action": "update",
    "noun": "record",
    "arguments": {"id": "${args.id}"},
    "absent": "text == 'missing'",
    "undo": [{"when": "before == `null`", "tool": "delete_record", "arguments": {"id": "${args.id}"}}],
}


async def deleted_after(agent, create, edit, exists, names=SETTABLE):
    """Create an item for each name, edit that field, and return the names whose item the undo has deleted."""
    deleted = []
    for name in names:
        created = await create(name)
        assert created["state"] == "SUCCESS", created
        edit(name)
        await undo(agent, created)
        if not exists(name):
            deleted.append(name)
    return deleted


async def wrap_items(desk, api, tmp_path, **options):
    description = describe_items(tmp_path / "api.json", **options)
    source = ("--openapi", str(description), "--url", api.url)
    await desk.wrapped("shop", *source, "--operation", "create_item", "--undo", "create_item")


async def test_on_a_wrapped_api(desk, api, tmp_path):
    items = Items(api)
    await wrap_items(desk, api, tmp_path)
    edits = {name: {name: 2} for name in SETTABLE}
    edits["in a map"] = {"labels": {"etag": "2"}}
    edits["by an action"] = {"last_accessed": 2}
    edits["bookkeeping"] = BOOKKEEPING
    async with serving(desk) as agent:
        deleted = await deleted_after(
            agent,
            lambda name: agent.run("shop_create_item", {"body": {"name": name}}),
            lambda name: items.named(name).update(edits[name]),
            items.named,
            edits,
        )
    assert deleted == ["bookkeeping"]


def test_a_request_whose_fields_are_not_described_can_set_more_than_times_and_counters(desk, api, tmp_path):
    description = describe_items(tmp_path / "api.json", update={"type": "object"})
    desk.modes("shop", "--openapi", str(description), "--url", api.url, "--undo", "create_item")
    table = tomllib.loads((desk.home / "intents/shop.toml").read_text())["tools"]["create_item"]
    ignored = json.loads(table["watch"]["created"]["value"].split("`")[1])
    assert ("updated_at" in ignored, {"version", "revision", "engine_version", "imageTag"} & {*ignored}) == (
        True,
        set(),
    )


async def test_on_a_paired_tool(desk, tmp_path):
    records = Records(tmp_path / "server", fields=SETTABLE)
    await desk.wrapped("shop", command=records.command)
    desk.edit("shop", "put_record", pair=UPSERT)
    edits = {name: {name: 2} for name in SETTABLE}
    edits["only by another tool"] = {"worker_count": 2}
    edits["bookkeeping"] = BOOKKEEPING
    async with serving(desk) as agent:
        deleted = await deleted_after(
            agent,
            lambda name: agent.run("shop_put_record", {"id": name, "title": "New"}),
            lambda name: records.edit(name, edits[name]),
            lambda name: name in records.stored(),
            edits,
        )
        assert deleted == ["bookkeeping"]

        calls = [("shop_put_record", {"id": name, "title": "New"}) for name in ("first", "second")]
        assert (await undo(agent, await plan(agent, "Two", calls)))["state"] == "SUCCESS"
    assert records.stored().keys().isdisjoint(("first", "second"))


async def test_on_a_declared_intent(desk, api):
    items = Items(api)
    enable(desk, "items", "items.toml", DECLARED.replace("URL", api.url))
    async with serving(desk) as agent:

        async def create(name):
            return await approved(agent, await agent.send("propose_items", {"name": name, "wait_seconds": 20}))

        def edit(name):
            items.named(name).update({} if name == "unedited" else {name: 2})

        assert await deleted_after(agent, create, edit, items.named, [*SETTABLE, "unedited"]) == ["unedited"]


async def test_on_a_shipped_system(desk):
    hosts = {name: f"host{number}.example.com" for number, name in enumerate([*SETTABLE, "unedited"])}
    with Cloudflare() as zone:
        await asyncio.to_thread(enable_cloudflare, desk, zone)

        def record(name):
            return next((each for each in zone.records.values() if each["name"] == hosts[name]), None)

        def create(name):
            return agent.run("cloudflare_create_dns_record", {"name": hosts[name], "type": "A", "content": "192.0.2.1"})

        def edit(name):
            record(name).update({} if name == "unedited" else {"settings": {name: 2}})

        async with serving(desk) as agent:
            assert await deleted_after(agent, create, edit, record, hosts) == ["unedited"]


async def test_on_a_database(lite, tmp_path):
    desk = connector_home(tmp_path / "home")
    columns = ", ".join(f'"{name}" integer DEFAULT 1' for name in SETTABLE)
    lite.sql(f"CREATE TABLE item (id integer PRIMARY KEY, name text, {columns})")
    await wrapped(desk, lite)
    numbers = itertools.count(1)

    def create(name):
        return agent.run("shop_sql", change(f"INSERT INTO item (id, name) VALUES ({next(numbers)}, '{name}')"))

    def edit(name):
        if name != "unedited":
            lite.sql(f"UPDATE item SET \"{name}\" = 2 WHERE name = '{name}'")

    def exists(name):
        return lite.sql(f"SELECT 1 FROM item WHERE name = '{name}'")

    async with connected(desk, "--uses", "900") as agent:
        assert await deleted_after(agent, create, edit, exists, [*SETTABLE, "unedited"]) == ["unedited"]
