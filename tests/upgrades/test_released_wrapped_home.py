"""A home in which a release wrapped a server, enrolled a passkey and left calls and an edit waiting."""

import tomllib

import httpx
import pytest

from tests.support.releases import RELEASED, Browser, ReleasedHome, running_up, wrap_with
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import Home, answer
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.xdist_group(__name__)


def write_post(home, content):
    """Publish as a person would, and return the post's REST URL with the credentials that read it."""
    site = tomllib.loads((home.path / "remit.toml").read_text())["site"]["blog"]
    auth = (site["user"], (home.path / site["password_file"]).read_text().strip())
    posts = f"{site['url']}/wp-json/wp/v2/posts"
    post = httpx.post(posts, auth=auth, json={"title": "Jam", "content": content, "status": "publish"}).json()
    return post["id"], lambda: httpx.get(f"{posts}/{post['id']}?context=edit", auth=auth).json()["content"]["raw"]


@pytest.mark.parametrize("release", ["edee107"], indirect=True)
async def test_waiting_calls_and_edits_finish_with_a_released_passkey(release, tmp_path):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    upstream = Upstream(tmp_path / "server", tool("save"), tool("find", read_only=True))
    assert old.remit("init", "--operator", "olivia").code == 0
    wrap_with(old, "notes", upstream)
    port = tomllib.loads((old.path / "remit.toml").read_text())["console"]["port"]
    ben, ids = Browser(f"http://remit.localhost:{port}"), {}
    proposals = {
        name: ("propose_notes_save", {"arguments": {"text": f"{name} 咖啡"}})
        for name in ("finished", "waiting", "approved", "queued")
    }

    async def propose(agent, name, **options):
        return answer(await agent.call(proposals[name][0], **proposals[name][1], **options))["command_id"]

    with running_up(old, RELEASED, old.variables) as url:
        await ben.joins(old.remit("operator", "invite", "ben").document["url"])
        assert old.remit("operator", "confirm", "ben", ben.code).code == 0
        assert (await ben.logs_in()).json() == {"go": "/"}
        number, stored_content = write_post(old, "<p>You recieve plums.</p>")
        async with http_agent(url, token := old.token.read_text().strip()) as agent:
            found = answer(await agent.call("query_command_status", site="blog", post=str(number)))
            typo = {"replacements": [{"old": "recieve", "new": "receive"}]}
            proposals["edit"] = ("propose_publish", found["edit"]["arguments"] | typo)
            for name in ("finished", "waiting", "approved", "edit"):
                ids[name] = await propose(agent, name)
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
            assert "go" in await ben.approves(ids["finished"])
            assert (await agent.settled(ids["finished"]))["state"] == "SUCCESS"
    assert old.approve(ids["approved"]).code == 0
    with reachable(old, "--no-worker", command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            ids["queued"] = await propose(agent, "queued", wait_seconds=0)

    with running_up(new) as url:
        assert (await ben.logs_in()).json() == {"go": "/"}
        async with http_agent(url, token) as agent:
            assert {name: await propose(agent, name, wait_seconds=0) for name in ids} == ids
            for name in ("waiting", "edit", "queued"):
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
                assert "go" in await ben.approves(ids[name])
            states = {name: (await agent.settled(command_id))["state"] for name, command_id in ids.items()}
            assert states == dict.fromkeys(ids, "SUCCESS")
            assert not (await agent.call("query_notes_find", arguments={"text": "x"})).is_error
        assert stored_content() == "<p>You receive plums.</p>"
    await ben.leaves()
    saved = [call["arguments"]["text"] for call in upstream.received() if call["name"] == "save"]
    assert sorted(saved) == sorted(f"{name} 咖啡" for name in ids if name != "edit")
    assert new.remit("verify").code == 0
