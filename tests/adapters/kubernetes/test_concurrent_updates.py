"""A controller's update between two requests of a preview does not change what the page says."""

import uuid
from unittest.mock import patch

import pytest

from execution.intents.model import Unavailable
from tests.adapters.kubernetes.shop import config_map, deployment, notes
from tests.adapters.kubernetes.webhooks import denial, webhook


def touch(shop, plural, name):
    """Give the object a new version through an annotation that only controllers set."""
    shop.patch(plural, name, {"metadata": {"annotations": {"deployment.kubernetes.io/touched": uuid.uuid4().hex}}})


async def disturbed_preview(tools, update, positions, tool, **arguments):
    """Call `update` before the dry runs at these positions. Return the preview and the statuses of all dry runs."""
    request = tools.client.http.request
    statuses = []

    async def after_update(method, path, **options):
        if method != "PATCH":
            return await request(method, path, **options)
        if len(statuses) in positions:
            update()
        response = await request(method, path, **options)
        statuses.append(response.status)
        return response

    with patch.object(tools.client.http, "request", after_update):
        return await tools.preview(tool, **arguments), statuses


@pytest.mark.parametrize("position", [0, 1])
async def test_default_values_are_not_listed_as_omitted_fields(tools, shop, position):
    body = deployment(replicas=0)
    await tools.run("apply", manifest=body)
    preview, statuses = await disturbed_preview(
        tools, lambda: touch(shop, "deployments", "web"), [position], "apply", manifest=body
    )
    assert statuses[position] == 409
    assert "already as requested" in notes(preview)


async def test_an_undo_that_a_policy_refuses_is_never_promised(tools, shop):
    def review(request):
        return request["dryRun"] and request["object"]["data"]["tag"] == "latest" and denial("latest is banned")

    def update():
        touch(shop, "configmaps", "settings")

    shop.create(config_map(tag="latest"))
    arguments = {"kind": "cm", "name": "settings", "patch": {"data": {"tag": "1"}}}
    with webhook(shop, "validating", review):
        for position in (0, 1):
            preview, statuses = await disturbed_preview(tools, update, [position], "patch", **arguments)
            assert statuses[position] == 409
            assert "banned" in preview.changes.changes[0].irreversible
        with pytest.raises(Unavailable):
            await disturbed_preview(tools, update, range(1, 1_000), "patch", **arguments)
