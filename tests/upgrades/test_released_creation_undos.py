"""Setup corrects the undo of a creation that a release has generated, and that release's commands go on."""

import json
import tomllib

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.profiled import approved, undo
from tests.support.releases import RELEASED, ReleasedHome
from tests.support.wrapping.creations import Items, describe_items
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import answer

pytestmark = pytest.mark.xdist_group(__name__)
FIRST_OF_EACH_FORM = ("13fc39c", "fa0f3e57", "0da69a13")


def wrap_items(release, tmp_path, url, *options):
    """The item embeds an owner, whose path ends with a slash."""
    description = describe_items(tmp_path / "api.json")
    document = json.loads(description.read_text())
    owner = {"$ref": "#/components/schemas/Owner"}
    document["components"] = {"schemas": {"Owner": {"properties": {"id": {}, "last_login": {}}}}}
    found = {"content": {"application/json": {"schema": owner}}}
    document["paths"]["/owners/{id}/"] = {"get": {"responses": {"200": found}}}
    item = document["paths"]["/items/{id}"]["get"]["responses"]["200"]["content"]["application/json"]["schema"]
    item["properties"]["owner"] = owner
    description.write_text(json.dumps(document))
    old = ReleasedHome(tmp_path / "home", release)
    source = ("--openapi", str(description), "--url", url, "--operation", "create_item")
    done = old.remit("wrap", "shop", *source, "--yes", *options)
    assert done.code == 0, done.stdout
    return old, str(description)


def compared(desk):
    table = tomllib.loads((desk.home / "intents/shop.toml").read_text())["tools"]["create_item"]
    return table["watch"]["created"]["value"]


def advice(desk):
    return desk.remit("doctor", "--offline").stdout


@pytest.mark.parametrize("release", FIRST_OF_EACH_FORM, indirect=True)
def test_doctor_names_the_step_and_setup_replaces_the_generated_form(release, tmp_path):
    old, description = wrap_items(release, tmp_path, "https://shop.example", "--undo", "create_item")
    desk = WrapDesk(old.path)
    assert "imageTag" in compared(desk)
    assert "remit wrap shop --openapi FILE_OR_URL --undo create_item" in advice(desk)
    desk.modes("shop", "--openapi", description, "--undo", "create_item")
    assert ("imageTag" in compared(desk), "updated_at" in compared(desk)) == (False, True)
    assert "undo_ignores_fields" not in advice(desk)


@pytest.mark.parametrize("release", ["2fd7ef6e"], indirect=True)
def test_an_edited_list_stays(release, tmp_path):
    old, description = wrap_items(release, tmp_path, "https://shop.example", "--undo", "create_item")
    desk = WrapDesk(old.path)
    file = desk.home / "intents/shop.toml"
    generated = file.read_text()
    for edited in (generated.replace("interviews", "sync_version"), generated.replace("interviews", "hits")):
        file.write_text(edited)
        value = compared(desk)
        desk.modes("shop", "--openapi", description, "--undo", "create_item")
        assert (edited != generated, compared(desk)) == (True, value)


@pytest.mark.parametrize("release", ["2fd7ef6e"], indirect=True)
def test_a_stored_guess_is_made_again_before_it_is_confirmed(release, tmp_path):
    old, description = wrap_items(release, tmp_path, "https://shop.example")
    desk = WrapDesk(old.path)
    refused = desk.wrap("shop", "--undo", "create_item", "--yes")
    assert (refused.error, "--openapi" in refused.stdout) == ("usage", True)
    desk.modes("shop", "--openapi", description)
    desk.modes("shop", "--undo", "create_item")
    assert "imageTag" not in compared(desk)


@pytest.mark.parametrize("release", ["2fd7ef6e"], indirect=True)
async def test_waiting_commands_and_stored_undos_work_after_the_correction(release, tmp_path, api):
    items = Items(api)
    old, description = wrap_items(release, tmp_path, api.url, "--undo", "create_item")
    old.issue("--intent", "shop", "--uses", "90", "--open", "50")
    statuses = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for name in ("finished", "waiting"):
                proposed = answer(await agent.call("propose_shop_create_item", arguments={"body": {"name": name}}))
                statuses[name] = await agent.settled(proposed["command_id"])
            (key,) = old.path.glob("operators/*.pem")
            signed = ("--hash", statuses["finished"]["approval"]["content_hash"], "--operator-key", str(key))
            assert old.remit("approve", statuses["finished"]["command_id"], *signed).code == 0
            assert (await agent.settled(statuses["finished"]["command_id"]))["state"] == "SUCCESS"

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    await desk.wrapped("shop", "--openapi", description)
    async with desk.serving(token=False) as agent:
        assert (await approved(agent, statuses["waiting"]))["state"] == "SUCCESS"
        assert [(await undo(agent, each))["state"] for each in statuses.values()] == ["SUCCESS", "SUCCESS"]
        created = await agent.run("shop_create_item", {"body": {"name": "new"}})
        items.named("new")["imageTag"] = 2
        await undo(agent, created)
    assert [name for name in (*statuses, "new") if items.named(name)] == ["new"]
