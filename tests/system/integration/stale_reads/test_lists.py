"""A list or a search that shows an object guards it, in whatever form it shows the fields."""

import json

import pytest

from server.intents.wrapped.toml_text import toml_lines
from tests.support.connectors import connected
from tests.support.wrapping.one_resource import PAIR, Zone, edit, wrap_zone

pytestmark = pytest.mark.slow

STALE = "changed_since_read"
BUG, URGENT = {"id": 1, "name": "bug"}, {"id": 2, "name": "urgent"}
ISSUE = {"id": 1, "title": "Login fails", "state": "open", "body": "It fails on every second try.", "labels": [BUG]}


def names(issue):
    return [label["name"] for label in issue["labels"]]


FORMS = {
    "whole": lambda issue: issue,
    "names": lambda issue: {"id": "1", "title": issue["title"], "labels": names(issue), "body": issue["body"][:8]},
    "another field": lambda issue: {"id": 1, "title": issue["title"], "tags": ", ".join(names(issue))},
}


async def wrap_with_list(desk, api, entries, method="PATCH", action="update"):
    zone = Zone(api, ISSUE)
    api.routes["GET /zones"] = lambda _: (200, {"items": entries(zone.stored)})
    await wrap_zone(desk, api, method, pair=PAIR | {"action": action})
    table = {"mode": "read", "description": "", "input_schema": json.dumps({"type": "object"}), "request": "GET /zones"}
    with (desk.home / "intents/dns.toml").open("a") as file:
        file.write("\n".join(["", "[tools.list]", *toml_lines(table)]))
    return zone


@pytest.mark.parametrize("form", FORMS)
async def test_a_list_guards_the_fields_that_it_shows(desk, api, form):
    zone = await wrap_with_list(desk, api, lambda issue: [FORMS[form](issue), {"id": 2, "title": "Slow"}])
    async with connected(desk) as agent:
        await agent.read("dns_list")
        zone.stored = ISSUE | {"labels": [BUG, URGENT]}
        assert (await agent.propose(*edit(labels=["bug", "docs"]))).get("error_code") == STALE
        assert (await agent.run(*edit(body="Mine")))["state"] == "SUCCESS"
        assert names(zone.stored) == ["bug", "urgent"]
        await agent.read("dns_list")
        assert (await agent.run(*edit(labels=["bug", "urgent", "docs"])))["state"] == "SUCCESS"


async def test_an_object_that_has_left_the_list_is_still_guarded(desk, api):
    zone = await wrap_with_list(desk, api, lambda issue: [issue] if issue["state"] == "open" else [])
    async with connected(desk) as agent:
        await agent.read("dns_list")
        zone.stored = ISSUE | {"state": "fixed"}
        assert (await agent.propose(*edit(state="rejected"))).get("error_code") == STALE
        assert (await agent.run(*edit(title="Mine")))["state"] == "SUCCESS"


async def test_another_kind_of_object_with_that_id_stops_nothing(desk, api):
    await wrap_with_list(desk, api, lambda _: [{"id": 1, "title": "Version 2", "state": "closed"}])
    async with connected(desk) as agent:
        await agent.read("dns_list")
        assert (await agent.run(*edit(title="Mine")))["state"] == "SUCCESS"


async def test_a_list_guards_a_deletion(desk, api):
    zone = await wrap_with_list(desk, api, lambda issue: [FORMS["names"](issue)], "DELETE", "delete")
    async with connected(desk) as agent:
        await agent.read("dns_list")
        zone.stored = ISSUE | {"title": "Keep this"}
        assert (await agent.propose("dns_edit", {"id": 1})).get("error_code") == STALE
        await agent.read("dns_list")
        assert (await agent.run("dns_edit", {"id": 1}))["state"] == "SUCCESS"
