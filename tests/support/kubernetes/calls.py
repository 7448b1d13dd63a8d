"""Arguments, expected refusals and intercepted requests for direct calls of the Kubernetes tools."""

import json

import pytest

from adapters.kubernetes.connection.client import Response
from execution.intents.model import Rejected
from tests.support.services import wait_until

IMAGE = "spec.template.spec.containers[name=web].image"
WEB = {"kind": "deploy", "name": "web"}


async def refusal(awaitable):
    with pytest.raises(Rejected) as refused:
        await awaitable
    return refused.value


def allow_only(tools, shop, *rules):
    shop.patch("roles", "remit", {"rules": rules})
    token = {"Authorization": f"Bearer {tools.settings.credential.get()}"}
    wait_until(lambda: shop.cluster.admin.get(shop.path("pods"), headers=token).status_code == 403, timeout_s=60)


def serve_log(tools, lines, bytes_max=10**9, *, record_bytes=16_384, begins="2025-01-01T00:00:01.123456789Z"):
    """The test cluster has no node that could serve a log. A node stores a long line as several records."""
    whole = [each if isinstance(each, bytes) else each.encode() for each in lines]
    records = [(line + b"\n")[at : at + record_bytes] for line in whole for at in range(0, len(line) + 1, record_bytes)]
    status = {"name": "web", "state": {"running": {"startedAt": "2025-01-01T00:00:00Z"}}}

    async def respond(method, path, query=None, **options):
        if not path.endswith("/log"):
            return Response(status=200, body=json.dumps({"status": {"containerStatuses": [status]}}).encode())
        body = b"".join(records[-int(query.get("tailLines", 0)) :])
        if "timestamps" in query:
            body = b"".join(f"{begins} ".encode() + line for line in body.splitlines(keepends=True))
        body = body[: int(query.get("limitBytes", len(body)))]
        if len(body) > bytes_max:
            raise Rejected("too_large", "")
        return Response(status=200, body=body)

    tools.client.http.request = respond


def before_first_write(tools, action):
    """Run an action after Remit's last read. Returns the statuses of the writes."""
    request = tools.client.http.request
    statuses = []

    async def interrupted(*arguments, is_write=False, **options):
        if is_write and not statuses:
            action()
        response = await request(*arguments, is_write=is_write, **options)
        statuses.extend([response.status] * is_write)
        return response

    tools.client.http.request = interrupted
    return statuses


async def assert_changed_since(tools, undo):
    with pytest.raises(Rejected) as refused:
        await tools.undo(undo)
    assert refused.value.code == "changed_since"
