"""No read, preview or error gives away a Secret's stored values, or confirms a guess."""

import base64
import json

import pytest

from execution.intents.model import Rejected
from tests.adapters.kubernetes.shop import TOOLS, fields, manifest

VALUE = "hunter2-stored"
ENCODED = base64.b64encode(VALUE.encode()).decode()
LOGIN = {"kind": "secret", "name": "login"}


@pytest.fixture(autouse=True)
def login(shop):
    secret = manifest("Secret", "login", data={"password": ENCODED})
    copies = {
        "kubectl.kubernetes.io/last-applied-configuration": json.dumps(secret),
        "kapp.k14s.io/original": json.dumps(secret),
    }
    shop.create(secret | {"metadata": {"name": "login", "annotations": copies}})


def assert_hidden(value):
    assert VALUE not in repr(value)
    assert ENCODED not in repr(value)


async def test_every_spelling_hides_the_values(tools):
    for kind in ("Secret", "secret", "SECRETS", "secrets.v1", "secrets.v1.", "secrets."):
        one = await tools.read("get", kind=kind, name="login")
        assert one["object"]["data"] == {"password": "(hidden)"}
        assert_hidden([one, await tools.read("get", kind=kind)])
    assert_hidden(await tools.preview("delete", **LOGIN))
    assert_hidden((await tools.approved("delete", **LOGIN)).saved)


async def test_errors_and_patches_do_not_read_values(tools):
    for patch, cause in [
        ({"misspelled": 1}, 'unknown field "misspelled"'),
        ({"data": {"other": "not base64"}}, "base64"),
        ({"immutable": "yes"}, "bool"),
        ({"type": "kubernetes.io/dockerconfigjson"}, "type"),
        ([{"op": "add", "path": "/misspelled", "value": 1}], "misspelled"),
        ([{"op": "copy", "from": "/data/password", "path": "/metadata/annotations/a"}], "can only"),
        ([{"op": "move", "from": "/data", "path": "/metadata/annotations"}], "can only"),
        ([{"op": "test", "path": "/data/password", "value": "eA=="}], "can only"),
        ([{"op": "replace", "path": "/data/password", "value": None}], "must be text"),
        ({"stringData": {"password": "(hidden)"}}, "placeholder"),
    ]:
        with pytest.raises(Rejected) as refused:
            await tools.preview("patch", **LOGIN, patch=patch)
        assert cause in refused.value.message
        assert_hidden(refused.value.message)


async def test_a_right_guess_looks_like_a_wrong_one(tools, shop):
    right = await tools.preview("patch", **LOGIN, patch={"stringData": {"password": VALUE}})
    assert right == await tools.preview("patch", **LOGIN, patch={"stringData": {"password": "wrong"}})
    assert fields(right).keys() == {"data.password"}
    shop.patch("secrets", "login", {"immutable": True})
    with pytest.raises(Rejected):
        await tools.preview("patch", **LOGIN, patch={"stringData": {"password": VALUE}})


async def test_a_rotated_value_stops_an_approved_write(tools, shop):
    call = await tools.approved("patch", **LOGIN, patch=[{"op": "replace", "path": "/data/password", "value": "eA=="}])
    shop.patch("secrets", "login", {"stringData": {"password": "rotated"}})
    with pytest.raises(Rejected) as refused:
        await TOOLS["patch"].apply(call)
    assert refused.value.code == "current_value_changed"


async def test_a_created_secret_can_be_undone(tools, shop):
    await tools.undo(await tools.run("apply", manifest=manifest("Secret", "new", stringData={"a": VALUE})))
    assert_hidden(tools.previews)
    assert shop.get("secrets", "new") is None
