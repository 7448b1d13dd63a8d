"""A plan asks again only about a deletion that differs from what its page showed."""

import json

import pytest

from server.intents.wrapped.toml_text import toml_lines
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import plan, serving
from tests.support.wrapping.one_resource import PAIR, PATH, Zone, edit, wrap_zone

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("earlier", [edit(ttl=30), ("dns_flush", {})], ids=["its own edit", "another tool"])
async def test_one_approval_covers_a_deletion_whose_diff_and_warning_are_as_shown(desk, api, earlier):
    zone = Zone(api, {"id": 1, "ttl": 60})
    api.routes["POST /flush"] = 204, ""
    await wrap_zone(desk, api, pair=PAIR)
    schema = json.dumps({"type": "object", "properties": {"id": {}, "force": {"type": "boolean"}}})
    flush = {"mode": "ask", "description": "", "input_schema": schema, "request": "POST /flush"}
    drop = flush | {
        "request": f"DELETE {PATH}",
        "json": {"force": "${args.force}"},
        "pair": PAIR | {"action": "delete"},
    }
    with (desk.home / "intents/dns.toml").open("a") as file:
        for name, table in (("flush", flush), ("drop", drop)):
            file.write("\n".join(["", f"[tools.{name}]", *toml_lines(table)]))
    async with serving(desk) as agent:
        status = await plan(agent, "Remove", [earlier, ("dns_drop", {"id": 1, "force": True})])
    assert (status["state"], zone.stored) == ("SUCCESS", None), status
