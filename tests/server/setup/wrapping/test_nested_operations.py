"""An API with long operation IDs, and with objects that only their owner's GET shows. Its shapes are Cloudflare's."""

import json

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.intents.shipped import page

RECORD = "/zones/{zone_id}/dns_records/{dns_record_id}"
RULESET = "/zones/{zone_id}/rulesets/{ruleset_id}"
TAG = "DNS Records for a Zone"
RULESET_ID, BLOG, SHOP = ("2f2feab2026849078ba485f918791bdc", "3a03d665bac047339bb530ecb439a90d", "b" * 32)
IDS = {"zone_id": "z1", "ruleset_id": RULESET_ID}


def operation(operation_id, summary, *tags, **more):
    return {"operationId": operation_id, "summary": summary, "tags": tags, **more}


def as_json(schema):
    return {"content": {"application/json": {"schema": schema}}}


RULES = {"allOf": [{"properties": {"name": {}}}, {"properties": {"rules": {"type": "array"}}}]}
ENVELOPE = {"allOf": [{"properties": {"errors": {"type": "array"}, "result": {}}}, {"properties": {"result": RULES}}]}
PATHS = {
    RECORD: {
        "put": operation("dns-records-for-a-zone-update-dns-record", "Overwrite DNS Record", TAG),
        "patch": operation("dns-records-for-a-zone-patch-dns-record", "Update DNS Record", TAG),
        "delete": operation("dns-records-for-a-zone-delete-dns-record", "Delete DNS Record", TAG),
    },
    "/accounts/{account_id}/dns_records/{dns_record_id}": {"delete": operation("deleteDnsRecord", "Delete one")},
    "/zones/{zone_id}/settings/ssl": {
        "patch": operation("zone-settings-change-the-ssl-setting-of-a-zone", "Change the SSL setting")
    },
    RULESET: {"get": operation("getZoneRuleset", "Get a zone ruleset", responses={"200": as_json(ENVELOPE)})},
    RULESET + "/rules/{rule_id}": {
        "delete": operation("deleteZoneRulesetRule", "Delete a zone ruleset rule"),
        "patch": operation(
            "updateZoneRulesetRule", "Update a zone ruleset rule", requestBody=as_json({"properties": {"enabled": {}}})
        ),
    },
}


@pytest.fixture
def description(tmp_path):
    file = tmp_path / "api.json"
    file.write_text(json.dumps({"openapi": "3.0.3", "paths": PATHS}))
    return str(file)


def test_long_operation_ids_get_readable_names_that_stay(desk, description):
    options = ("cloudflare", "--openapi", description, "--url", "https://api.example")
    names = list(desk.modes(*options))
    assert names[:5] == [
        "update_dns_record",
        "patch_dns_record",
        "delete_zones_dns_records_by_id",
        "delete_dns_record",
        "change_ssl_setting",
    ]
    assert list(desk.modes(*options)) == names


async def test_a_rule_is_named_shown_and_guarded_instead_of_its_ruleset(desk, api, description):
    rules = [
        {"id": BLOG, "description": "Old blog", "expression": "path eq /old", "enabled": True},
        {"id": SHOP, "description": "Shop", "expression": "path eq /store", "enabled": True},
    ]
    path = f"/zones/z1/rulesets/{RULESET_ID}"

    def ruleset(request):
        result = {"id": RULESET_ID, "name": "Redirects", **({"rules": rules} if rules else {})}
        return 200, {"success": True, "errors": [], "messages": [], "result": result}

    api.routes[f"GET {path}"] = ruleset
    for rule in rules:
        api.routes[f"DELETE {path}/rules/{rule['id']}"] = lambda request, it=rule: ruleset(rules.remove(it))
    api.routes[f"PATCH {path}/rules/{SHOP}"] = lambda request: ruleset(rules[-1].update(json.loads(request.body)))
    await desk.wrapped("zone", "--openapi", description, "--url", api.url, "--operation", "*RulesetRule")
    async with serving(desk) as agent:
        waiting = await agent.propose("zone_delete_zone_ruleset_rule", IDS | {"rule_id": BLOG})
        shown = await page(desk, waiting)
        assert [part in shown for part in ("“Old blog”", "path eq /old", "Redirects", "/store")] == [1, 1, 0, 0], shown
        rules[0]["expression"] = "path eq /older"
        assert (await approved(agent, waiting))["error_code"] == "current_value_changed"

        waiting = await agent.propose(
            "zone_update_zone_ruleset_rule", IDS | {"rule_id": SHOP, "body": {"enabled": False}}
        )
        assert "“Shop”" in await page(desk, waiting)
        assert (await approved(agent, waiting))["state"] == "SUCCESS"

        rules.pop(0)
        deleted = await agent.run("zone_delete_zone_ruleset_rule", IDS | {"rule_id": SHOP})
        assert (deleted["state"], deleted["verified"], rules) == ("SUCCESS", True, []), deleted
