"""The client's credentials, TLS options and failures, against a real API server."""

import json
from contextlib import aclosing

from adapters._kubernetes.client import connect


async def test_rbac_limits_the_account_to_its_namespace(settings, namespace):
    async with aclosing(connect(settings)) as client:
        body = json.dumps({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}}).encode()
        path = "/apis/example.com/v1/namespaces/{}/widgets"
        assert (await client.request("POST", path.format(namespace), body=body, is_write=True)).status == 201
        assert (await client.request("POST", path.format("default"), body=body, is_write=True)).status == 403
        listed = await client.request("GET", path.format(namespace), query={"limit": "5"})
    assert [item["metadata"]["name"] for item in json.loads(listed.body)["items"]] == ["w"]
