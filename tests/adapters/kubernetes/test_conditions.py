"""A write lands once and only on the approved object, whatever happens between Remit's read and its request."""

from dataclasses import replace

import pytest

from execution.intents.model import Conflict, Rejected
from tests.adapters.kubernetes.shop import TOOLS, config_map, deployment, manifest, scale
from tests.support.kubernetes.calls import before_first_write

SETTINGS = {"kind": "cm", "name": "settings"}
WRITES = {
    "apply": {"manifest": config_map(a="2")},
    "patch": SETTINGS | {"patch": [{"op": "add", "path": "/data/a", "value": "2"}]},
    "delete": SETTINGS,
}


@pytest.mark.parametrize("tool", WRITES)
async def test_the_server_refuses_a_write_to_a_replaced_object(tools, shop, tool):
    shop.create(config_map(a="1"))
    call = await tools.approved(tool, **WRITES[tool])
    statuses = before_first_write(
        tools, lambda: (shop.delete("configmaps", "settings"), shop.create(config_map(a="1")))
    )
    with pytest.raises(Rejected) as refused:
        await TOOLS[tool].apply(call)
    assert (refused.value.code, statuses, shop.data()) == ("current_value_changed", [409], {"a": "1"})


async def test_an_apply_neither_overwrites_a_new_object_nor_recreates_a_deleted_one(tools, shop):
    for action, left in [
        (lambda: shop.create(config_map(a="1")), ["1"]),
        (lambda: shop.delete("configmaps", "settings"), []),
    ]:
        call = await tools.approved("apply", **WRITES["apply"])
        before_first_write(tools, action)
        with pytest.raises(Rejected) as refused:
            await TOOLS["apply"].apply(call)
        assert refused.value.code == "current_value_changed"
        assert [each["data"]["a"] for each in shop.get("configmaps")["items"]] == left


async def test_a_status_update_disturbs_neither_the_write_nor_its_lookup(tools, shop):
    shop.create(deployment(replicas=0))
    call = await tools.approved("patch", **scale(1))
    shop.patch("deployments", "web/status", {"status": {"collisionCount": 1}})
    assert await TOOLS["patch"].lookup(call) is None
    statuses = before_first_write(
        tools, lambda: shop.patch("deployments", "web/status", {"status": {"collisionCount": 2}})
    )
    await TOOLS["patch"].apply(call)
    assert (statuses[0], statuses[-1], shop.replicas()) == (409, 200, 1)


@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        *WRITES.items(),
        ("apply", {"manifest": config_map("new", a="1")}),
        ("apply", {"manifest": manifest("Secret", "new", stringData={"a": "1"})}),
        ("patch", {"kind": "secret", "name": "login", "patch": {"stringData": {"a": "2"}}}),
        ("patch", {"kind": "secret", "name": "login", "patch": {"metadata": {"annotations": {"copy": "{2}"}}}}),
    ],
)
async def test_a_write_that_is_sent_again_is_recognized(tools, shop, tool, arguments):
    shop.create(config_map(a="1"))
    shop.create(manifest("Secret", "login", metadata={"annotations": {"copy": "{1}"}}, stringData={"a": "1"}))
    call = await tools.approved(tool, **arguments)
    assert await TOOLS[tool].lookup(call) is None
    statuses = before_first_write(tools, lambda: None)
    result = await TOOLS[tool].apply(call)
    sent = list(statuses)
    assert await TOOLS[tool].lookup(call) == result
    assert await TOOLS[tool].apply(replace(call, is_resend=True)) == result
    assert statuses == sent
    assert len(sent) == 1 or "handover" in call.saved


async def test_a_lost_write_that_someone_changed_or_reversed_needs_a_person(tools, shop):
    shop.create(deployment(replicas=0))
    call = await tools.approved("patch", **scale(1))
    await TOOLS["patch"].apply(call)
    for replicas in (2, 0):
        shop.patch("deployments", "web", {"spec": {"replicas": replicas}})
        with pytest.raises(Conflict):
            await TOOLS["patch"].lookup(call)
    call = await tools.approved("apply", manifest=config_map(a="1"))
    shop.create(config_map(a="1"))
    with pytest.raises(Conflict):
        await TOOLS["apply"].lookup(call)
