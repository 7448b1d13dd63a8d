"""A plan's previews send their reads together, and each still sees the cluster as it is then."""

import asyncio
import json
from contextlib import aclosing
from dataclasses import replace

import pytest

from adapters.kubernetes.connection.client import KubeClient
from remit import HttpSystem, Secret
from tests.adapters.kubernetes.kubeconfigs import Plugin
from tests.adapters.kubernetes.shop import TOOLS, chart, config_map, manifest

OBJECTS = chart()[:5]


class Plan:
    """Previews calls as the engine does. `waves` has the requests that were under way together."""

    def __init__(self, tools, tool, arguments):
        self.tool = TOOLS[tool]
        self.calls = [replace(tools.call(tool, **each), plan_id="plan") for each in arguments]
        self.waves = []
        self._open = 0
        self._request = tools.client.http.request
        tools.client.http.request = self._record

    async def _record(self, method, path, **options):
        if not self._open:
            self.waves.append([])
        self.waves[-1].append((method, path.rpartition("/")[2], (options.get("query") or {}).get("limit")))
        self._open += 1
        try:
            return await self._request(method, path, **options)
        finally:
            self._open -= 1

    async def preview(self, stage, index=None):
        self.waves = []
        planned = {}
        calls = self.calls if index is None else [self.calls[index]]
        return [await self.tool.preview(replace(each, planned=planned, stage=stage)) for each in calls]

    async def write(self, index, preview):
        approved = replace(self.calls[index], approved=preview.state)
        await self.tool.apply(replace(approved, saved=await self.tool.save(approved)))


def applies(tools, objects):
    return Plan(tools, "apply", [{"manifest": each} for each in objects])


async def test_each_repeated_preview_of_an_apply_takes_one_round_trip(tools, shop):
    plan = applies(tools, OBJECTS)
    proposed = await plan.preview("proposal")
    assert [each.state for each in await plan.preview("start")] == [each.state for each in proposed]
    assert len(plan.waves) == 1
    for index, each in enumerate(OBJECTS):
        for stage in ("turn", "write"):
            [preview] = await plan.preview(stage, index)
            [wave] = plan.waves
            assert {("GET", each["metadata"]["name"], None), ("PATCH", each["metadata"]["name"], None)} <= set(wave)
        await plan.write(index, preview)
    assert shop.get("deployments", "core")


async def test_the_first_preview_of_new_objects_reads_and_dry_runs_together(tools):
    plan = applies(tools, [config_map(f"map{number}", a="1") for number in range(4)])
    await plan.preview("proposal")
    assert [len(wave) for wave in plan.waves[-3:]] == [2, 2, 2]


@pytest.mark.parametrize("stage", ["proposal", "start", "write"])
async def test_an_object_that_was_expected_to_be_new_is_previewed_as_a_change(tools, shop, stage):
    plan = applies(tools, [config_map("first", a="1"), config_map(a="1")])
    if stage != "proposal":
        await plan.preview("proposal")
    shop.create(config_map(a="2"))
    *_, preview = await plan.preview(stage, 1 if stage == "write" else None)
    assert preview.facts["action"] == "change"


async def test_the_dry_run_of_a_custom_kind_waits_for_the_check_of_its_server(tools):
    plan = applies(tools, [config_map(a="1"), manifest("Widget", "new", "example.com/v1", spec={"size": 1})])
    for stage in ("proposal", "start"):
        await plan.preview(stage)
        checked = next(index for index, wave in enumerate(plan.waves) if ("GET", "v1.example.com", None) in wave)
        assert [("PATCH", "new", None)] in plan.waves[checked + 1 :]


async def test_the_users_of_a_deleted_object_are_read_after_the_lists_of_all_kinds(tools, shop):
    names = [shop.create(config_map(name, a="1"))["metadata"]["name"] for name in ("one", "two", "three")]
    plan = Plan(tools, "delete", [{"kind": "cm", "name": name} for name in names])
    await plan.preview("proposal")
    for stage, index in (("start", None), ("turn", 1)):
        await plan.preview(stage, index)
        assert len(plan.waves) == 1
    await plan.preview("write", 1)
    first, second = plan.waves
    assert {("GET", "two", None), ("GET", "apis", None), ("GET", "secrets", "500")} <= set(first)
    assert ("GET", "pods", "100") in second


@pytest.mark.parametrize(("lifetime_s", "connections"), [(60, 0), (0, 1)], ids=["recent", "expired"])
async def test_a_write_uses_the_connection_that_its_preview_opened(tools, shop, monkeypatch, lifetime_s, connections):
    monkeypatch.setattr("adapters.http.system.OPENED_AHEAD_S", lifetime_s)
    monkeypatch.setattr("adapters.kubernetes.write.sharing.CHECKED_S", 60)
    plan = applies(tools, [config_map(a="1")])
    [preview] = await plan.preview("write", 0)
    connect = HttpSystem._connect
    opened = []

    async def count(system, *arguments, **options):
        opened.append(system)
        return await connect(system, *arguments, **options)

    monkeypatch.setattr(HttpSystem, "_connect", count)
    await plan.write(0, preview)
    assert (len(opened), shop.data()) == (connections, {"a": "1"})


async def test_reads_that_are_refused_together_share_one_new_credential(settings, limited_token, tmp_path):
    plugin = Plugin(tmp_path)
    plugin.issues(token="revoked")
    credential = Secret(json.dumps(plugin.user()))
    async with aclosing(KubeClient(settings.model_copy(update={"credential": credential}))) as client:
        await client.connect_for_write()
        plugin.issues(token=limited_token)
        responses = await asyncio.gather(*(client.request("GET", "/api/v1") for _ in range(8)))
    assert ([each.status for each in responses], plugin.runs) == ([200] * 8, 2)
