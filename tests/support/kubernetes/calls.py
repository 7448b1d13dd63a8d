"""Arguments, expected refusals and intercepted requests for direct calls of the Kubernetes tools."""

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


def serve_log(tools, lines, bytes_max=10**9):
    """The test cluster has no node that could serve a log."""

    async def respond(method, path, query, **options):
        body = "".join(f"{line}\n" for line in lines[-int(query["tailLines"]) :]).encode()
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
