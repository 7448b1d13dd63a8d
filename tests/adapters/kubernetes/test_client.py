"""The client's credentials, TLS options and failures, against a real API server."""

import asyncio
import base64
import json
from contextlib import aclosing, closing, suppress

import pytest

from adapters.kubernetes.connection.client import KubeClient, OutcomeUnknown
from adapters.kubernetes.settings import Settings
from execution.intents.model import Rejected, Secret, Unavailable
from tests.adapters.kubernetes.kubeconfigs import V1, Plugin
from tests.adapters.raw_server import answering, reply, reset, serving
from tests.support.ports import free_port


async def whoami(client):
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    response = await client.request("POST", path, body=b"{}")
    return json.loads(response.body)["status"]["userInfo"]["username"]


def signed_in(cluster, user, **settings):
    return aclosing(KubeClient(cluster.settings("default", credential=Secret(json.dumps(user)), **settings)))


def client_of(url):
    return aclosing(KubeClient(Settings(server=url, namespaces=("shop",), credential=Secret("canary"))))


async def test_rbac_limits_the_account_to_its_namespace(settings, namespace):
    async with aclosing(KubeClient(settings)) as client:
        body = json.dumps({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}}).encode()
        path = "/apis/example.com/v1/namespaces/{}/widgets"
        assert (await client.request("POST", path.format(namespace), body=body, is_write=True)).status == 201
        assert (await client.request("POST", path.format("default"), body=body, is_write=True)).status == 403
        listed = await client.request("GET", path.format(namespace), query={"limit": "5"})
    assert [item["metadata"]["name"] for item in json.loads(listed.body)["items"]] == ["w"]


@pytest.mark.parametrize("version", [V1, f"{V1}beta1"])
async def test_a_plugin_runs_again_only_when_its_token_has_expired(cluster, tmp_path, monkeypatch, version):
    monkeypatch.setenv("SHOP_PASSWORD", "canary")
    plugin = Plugin(tmp_path, version)
    plugin.issues(token=cluster.admin_token, expirationTimestamp="2020-01-01T00:00:00Z")
    user = plugin.user(provideClusterInfo=True, env=[{"name": "ACCOUNT", "value": "shop"}])
    async with signed_in(cluster, user) as client:
        assert plugin.runs == 0
        assert [await whoami(client), await whoami(client), plugin.runs] == ["admin", "admin", 2]
        plugin.issues(token=cluster.admin_token, expirationTimestamp="2999-01-01T00:00:00Z")
        assert await asyncio.gather(whoami(client), whoami(client), whoami(client)) == ["admin"] * 3
    assert plugin.runs == 3
    assert [text in plugin.log for text in ("ACCOUNT=shop", cluster.server, "canary")] == [True, True, False]


async def test_a_refused_token_is_replaced_and_no_write_is_repeated(cluster, tmp_path):
    plugin = Plugin(tmp_path)
    plugin.issues(token="revoked")
    async with signed_in(cluster, plugin.user()) as client:
        with pytest.raises(Unavailable):
            await client.request("POST", "/api/v1/namespaces", body=b"{}", is_write=True)
        assert plugin.runs == 1
        plugin.issues(token=cluster.admin_token)
        assert await whoami(client) == "admin"


async def test_a_plugin_can_issue_and_renew_a_client_certificate(cluster, tmp_path):
    plugin = Plugin(tmp_path)
    async with signed_in(cluster, plugin.user()) as client:
        for user in ("anna", "ben"):
            cluster.client_certificate(tmp_path, user)
            plugin.issues(
                clientCertificateData=(tmp_path / "client.crt").read_text(),
                clientKeyData=(tmp_path / "client.key").read_text(),
                expirationTimestamp="2020-01-01T00:00:00Z",
            )
            assert await whoami(client) == user


@pytest.mark.parametrize("script", ["echo canary; echo canary >&2; exit 3", "echo canary", "echo '[\"canary\"]'"])
async def test_the_output_of_a_failing_plugin_reaches_no_message(cluster, tmp_path, capfd, script):
    user = {"exec": {"apiVersion": V1, "command": "/bin/sh", "args": ["-c", script]}}
    async with signed_in(cluster, user) as client:
        with pytest.raises(Unavailable) as raised:
            await whoami(client)
    assert "credential plugin sh" in raised.value.message
    assert "canary" not in f"{raised.value.message} {capfd.readouterr()}"


async def test_a_token_file_is_read_again_and_its_copy_is_the_fallback(cluster, limited_token, tmp_path):
    file = tmp_path / "token"
    async with signed_in(cluster, {"token": limited_token, "tokenFile": str(file)}) as client:
        assert (await whoami(client)).endswith(":remit")
        file.write_text(f"{cluster.admin_token}\n")
        assert await whoami(client) == "admin"


async def test_the_certificate_is_checked_against_the_authority_and_the_name(cluster):
    user = {"token": cluster.admin_token}
    for settings in ({"tls_server_name": "other.test"}, {"certificate_authority_data": ""}):
        async with signed_in(cluster, user, **settings) as client:
            with pytest.raises(Unavailable) as raised:
                await whoami(client)
        assert "certificate" in raised.value.message
    for settings in (
        {"tls_server_name": "kubernetes.test"},
        {"tls_server_name": "other.test", "insecure_skip_tls_verify": True},
    ):
        async with signed_in(cluster, user, **settings) as client:
            assert await whoami(client) == "admin"


async def test_requests_go_through_the_proxy_which_never_sees_the_token(cluster):
    async def copy(reader, writer):
        with suppress(ConnectionError):
            while data := await reader.read(65_536):
                writer.write(data)
        writer.close()

    async def tunnel(server, reader, writer):
        await server.request(reader)
        upstream = await asyncio.open_connection("127.0.0.1", int(cluster.server.rpartition(":")[2]))
        with closing(upstream[1]):
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            await asyncio.gather(copy(reader, upstream[1]), copy(upstream[0], writer))

    async with serving(tunnel) as proxy:
        url = Secret(proxy.url.replace("//", "//me:pass@"))
        async with signed_in(cluster, {"token": cluster.admin_token}, proxy=url) as client:
            assert await whoami(client) == "admin"
    (request,) = proxy.requests
    assert (base64.b64encode(b"me:pass") in request, cluster.admin_token.encode() in request) == (True, False)


async def test_a_write_without_a_response_is_unknown_and_is_sent_once():
    async def drop(server, reader, writer):
        await server.request(reader)
        reset(writer)

    async with serving(drop) as server, client_of(server.url) as client:
        with pytest.raises(OutcomeUnknown):
            await client.request("DELETE", "/api/v1/namespaces/shop", is_write=True)
        assert len(server.requests) == 1
        with pytest.raises(Unavailable):
            await client.request("GET", "/version")


async def test_a_write_without_a_connection_is_certainly_not_sent():
    async with client_of(f"http://127.0.0.1:{free_port()}") as client:
        with pytest.raises(Unavailable):
            await client.request("DELETE", "/api/v1/namespaces/shop", is_write=True)


async def test_a_name_cannot_lead_to_another_object():
    async with serving(answering(reply())) as server, client_of(server.url) as client:
        with pytest.raises(Rejected):
            await client.request("DELETE", "/api/v1/namespaces/shop/pods/..", is_write=True)
    assert server.requests == []
