"""The calls of a plan share their lists, and still see whatever would be lost with a deletion."""

import asyncio
from dataclasses import replace

import pytest

from adapters.kubernetes.connection.client import KubeClient, Response
from remit import HttpSystem, Rejected, Unavailable
from tests.adapters.kubernetes.shop import TOOLS, Shop, config_map, direct, manifest
from tests.support.connectors import call, connected, message

NAMES = ("one", "two", "three")
DELETE = TOOLS["delete"]


@pytest.fixture
def owned(shop):
    """Create the ConfigMaps, and return the metadata of an object that the last one owns."""
    *_, last = [shop.create(config_map(name, a="1")) for name in NAMES]
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "three", "uid": last["metadata"]["uid"]}
    return {"ownerReferences": [owner]}


def create_widget(shop, metadata):
    shop.create(manifest("Widget", "late", "example.com/v1", metadata))


class Deletions:
    """A plan that deletes the ConfigMaps, moved through the engine's stages by hand."""

    def __init__(self, tools):
        self.calls = [replace(tools.call("delete", kind="cm", name=name), plan_id="plan") for name in NAMES]

    async def preview(self, stage):
        planned = {}
        return [await DELETE.preview(replace(each, planned=planned, stage=stage)) for each in self.calls]

    async def start(self):
        await self.preview("proposal")
        await self.preview("start")

    async def prepare(self, index):
        preview = await DELETE.preview(replace(self.calls[index], planned={}))
        approved = replace(self.calls[index], approved=preview.state)
        return replace(approved, saved=await DELETE.save(approved))

    async def delete(self, index):
        await DELETE.apply(await self.prepare(index))

    async def lost_with_last(self):
        await self.delete(1)
        return lost(await DELETE.preview(replace(self.calls[-1], planned={})))


def lost(preview):
    return [each.name.partition("/")[2] for each in preview.changes.changes[1:]]


async def test_a_distant_plan_stops_at_a_dependent_that_appears_while_it_runs(
    cluster, shop, owned, limited_token, tmp_path, monkeypatch
):
    request = KubeClient.request

    async def with_colleague(client, method, path, **options):
        if method == "DELETE" and path.endswith("/two"):
            create_widget(shop, owned)
        return await request(client, method, path, **options)

    monkeypatch.setattr(KubeClient, "request", with_colleague)
    with cluster.at_distance(0.1) as distant:
        desk = Shop(distant, shop.namespace).home(tmp_path / "home", limited_token)
        async with connected(desk) as agent:
            ended = await agent.run_plan(*(call("prod_delete", kind="cm", name=name) for name in NAMES))
    assert ended["error_code"] in ("changed_since_preview", "current_value_changed")
    assert [shop.data(name) for name in NAMES] == [{"a": "1"}] * 3
    assert shop.get("configmaps", "three")["metadata"]["uid"] == owned["ownerReferences"][0]["uid"]
    assert shop.get("widgets", "late")
    assert f"{shop.namespace}/late" in message(ended)


async def test_changes_during_the_wait_for_approval_are_seen_before_the_first_write(tools, shop, owned):
    plan = Deletions(tools)
    proposed = await plan.preview("proposal")
    create_widget(shop, owned)
    shop.patch("configmaps", "two", {"data": {"a": "2"}})
    assert (await plan.preview("review"))[1].state != proposed[1].state
    started = await plan.preview("start")
    assert [old.state == new.state for old, new in zip(proposed, started, strict=True)] == [True, False, False]
    assert lost(started[2]) == ["late"]


async def test_an_object_that_gains_an_owner_is_seen(tools, shop, owned):
    create_widget(shop, {})
    plan = Deletions(tools)
    await plan.start()
    shop.patch("widgets", "late", {"metadata": owned})
    assert await plan.lost_with_last() == ["late"]


@pytest.mark.parametrize("is_aggregated", [True, False], ids=["aggregated discovery", "before Kubernetes 1.27"])
async def test_a_kind_that_is_defined_while_the_plan_runs_is_listed(tools, cluster, shop, owned, is_aggregated):
    request = tools.client.http.request

    async def without_aggregation(method, path, **options):
        return await request(method, path, **({} if path == "/apis" else options))

    if not is_aggregated:
        tools.client.http.request = without_aggregation
    plan = Deletions(tools)
    await plan.start()
    await plan.delete(0)
    kind = shop.namespace.capitalize()
    cluster.define_kinds(["example.com"], [kind])
    path = f"/apis/example.com/v1/namespaces/{shop.namespace}/{shop.namespace}s"
    cluster.create(path, manifest(kind, "late", "example.com/v1", owned))
    assert await plan.lost_with_last() == ["late"]


async def test_a_silent_stream_does_not_hide_a_dependent(tools, shop, owned, monkeypatch):
    follow = HttpSystem.follow

    async def stalled():
        yield b""
        await asyncio.Event().wait()

    def stall_secrets(system, path, headers):
        return stalled() if "/secrets" in path else follow(system, path, headers)

    monkeypatch.setattr(HttpSystem, "follow", stall_secrets)
    plan = Deletions(tools)
    await plan.start()
    await plan.delete(0)
    shop.create(manifest("Secret", "late", metadata=owned))
    assert await plan.lost_with_last() == ["late"]


@pytest.mark.parametrize(("status", "error"), [(504, Unavailable), (404, Unavailable), (403, Rejected)])
async def test_a_failed_list_holds_a_deletion_unless_its_page_said_so(tools, owned, status, error):
    request = tools.client.http.request

    async def without_secrets(method, path, **options):
        if path.endswith("/secrets"):
            return Response(status=status, body=b"")
        return await request(method, path, **options)

    deletion = tools.call("delete", kind="cm", name="three")
    complete = await DELETE.preview(deletion)
    tools.client.http.request = without_secrets
    with pytest.raises(error) as held:
        await DELETE.preview(replace(deletion, planned={}, memo=complete.memo))
    assert "Secret" in held.value.message

    incomplete = await DELETE.preview(replace(deletion, planned={}))
    assert not incomplete.changes.is_complete
    assert (await DELETE.preview(replace(deletion, planned={}, memo=incomplete.memo))).state == incomplete.state


async def test_a_deletion_that_is_sent_again_looks_for_new_dependents(tools, shop, owned):
    approved = await tools.approved("delete", kind="cm", name="three")
    create_widget(shop, owned)
    with pytest.raises(Rejected) as refused:
        await DELETE.apply(replace(approved, is_resend=True))
    assert (refused.value.code, shop.data("three")) == ("current_value_changed", {"a": "1"})


async def test_a_dependent_is_seen_after_a_change_of_network(cluster, shop, owned, limited_token):
    with cluster.at_distance(0) as distant:
        async with direct(distant.settings(shop.namespace, token=limited_token)) as tools:
            plan = Deletions(tools)
            await plan.start()
            distant.relay.silence()
            create_widget(shop, owned)
            assert lost(await DELETE.preview(plan.calls[-1])) == ["late"]


async def test_an_edit_after_the_last_preview_stops_the_write(tools, shop, owned):
    prepared = await Deletions(tools).prepare(0)
    shop.patch("configmaps", "one", {"data": {"a": "2"}})
    with pytest.raises(Rejected) as refused:
        await DELETE.apply(prepared)
    assert (refused.value.code, shop.data("one")) == ("current_value_changed", {"a": "2"})
