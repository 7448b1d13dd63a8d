"""The same comparison for an HTTP API, and for pairs that take a response as a whole."""

import pytest

from tests.support.connectors import connected, message
from tests.support.wrapping.office import office as office
from tests.support.wrapping.office import raw_office as raw_office
from tests.support.wrapping.one_resource import CURRENT, PAIR, Zone, edit, wrap_zone

pytestmark = pytest.mark.slow

WARNING = "since the agent read it"


@pytest.mark.parametrize("keys", [{"pair": PAIR}, {"current": CURRENT}], ids=["pair", "current"])
async def test_an_api(desk, api, keys):
    zone = Zone(api, {"id": 1, "ttl": 60, "note": "Old", "hosts": ["a"], "updated_at": "2027-01-01T00:00:00Z"})
    await wrap_zone(desk, api, **keys)
    async with connected(desk) as agent:
        await agent.read("dns_get", id="1")
        zone.stored |= {"note": "Theirs", "hosts": ["a", "b"], "updated_at": "2027-01-02T00:00:00Z"}
        for ttl in (70, 80):
            done = await agent.run(*edit(ttl=ttl))
            assert (done["state"], WARNING in str(done)) == ("SUCCESS", False)
        for field, value in {"note": "Mine", "hosts": ["a", "c"]}.items():
            refused = await agent.propose(*edit(**{field: value}))
            assert (refused["error_code"], f"{field} of" in message(refused)) == ("changed_since_read", True)
        await agent.read("dns_get", id=1)
        assert (await agent.run(*edit(note="Mine")))["state"] == "SUCCESS"
    assert (zone.stored["note"], zone.stored["hosts"]) == ("Mine", ["a", "b"])


async def test_a_raw_pair_is_refused_after_any_change_but_the_agent_s_own(desk, raw_office):
    def note(content):
        return "office_write_note", {"path": "jam.md", "content": content}

    async with connected(desk) as agent:
        await agent.read("office_read_note", path="jam.md")
        for content in ("First", "Second"):
            assert WARNING not in str(await agent.run(*note(content)))
        state = raw_office.state()
        state["notes"]["jam.md"]["content"] = "Theirs"
        raw_office.store(state)
        assert (await agent.propose(*note("Third")))["error_code"] == "changed_since_read"
        await agent.read("office_read_note", path="jam.md")
        assert WARNING not in str(await agent.propose(*note("Fourth")))
