"""Nested secrets do not come back from a wrapped server or API, and their masks are never written back."""

import json

import pytest

from remit import CREDENTIAL_MASK
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.nested_secrets import ORDINARY, PASSWORD, SECRET, leaks
from tests.support.wrapping.one_resource import CURRENT, PAIR, Zone, edit, wrap_zone
from tests.testbeds.tools_mcp import Upstream, tool


def in_journal(desk):
    return leaks([file.read_bytes() for file in desk.home.glob("*.db*")])


async def test_a_server_and_an_api_mask_the_same_values(desk, api, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("look", read_only=True), tool("save"))
    await desk.wrapped("notes", command=upstream.command)
    await wrap_zone(desk, api)
    async with desk.serving() as agent:

        async def read(documents):
            upstream.answer_with(json.dumps(documents))
            Zone(api, {"items": documents})
            results = [await agent.read("notes_look"), await agent.read("dns_get", id=1)]
            assert all("untrusted" in each for each in results), results
            return results

        for start in range(0, len(SECRET), 100):
            results = await read(SECRET[start : start + 100])
            assert (leaks(results), [CREDENTIAL_MASK in str(each) for each in results]) == ([], [True, True])
        for result in map(str, await read(ORDINARY)):
            assert (CREDENTIAL_MASK in result, "web-tls" in result) == (False, True)
        written_back = await agent.propose("notes_save", {"text": json.dumps({"passwords": {"a": CREDENTIAL_MASK}})})
    assert "command_id" not in written_back
    assert in_journal(desk) == []


@pytest.mark.parametrize("keys", [{"pair": PAIR}, {"current": CURRENT}], ids=["pair", "current"])
async def test_an_object_that_was_read_with_masks_is_not_written_back(desk, api, keys):
    start = {"title": "Shop", "passwords": {"admin": PASSWORD}}
    zone = Zone(api, start)
    await wrap_zone(desk, api, **keys)
    async with serving(desk) as agent:
        read = (await agent.read("dns_get", id=1))["untrusted"]
        assert (leaks(read), CREDENTIAL_MASK in str(read)) == ([], True)
        refused = await agent.propose(*edit(title="Store", passwords={"admin": CREDENTIAL_MASK}))
        assert refused.get("state") != "AWAITING_APPROVAL"
        assert zone.stored == start

        done = await approved(agent, await agent.propose(*edit(passwords={"admin": "An0ther-one"})))
        assert (done["state"], zone.stored["passwords"]) == ("SUCCESS", {"admin": "An0ther-one"})
        if "pair" in keys:
            assert ((await undo(agent, done))["state"], zone.stored) == ("SUCCESS", start)
    assert (leaks([refused, done]), in_journal(desk)) == ([], [])
