"""A worker of the previous release that is still running after the migration starts no write."""

import asyncio

import pytest

from execution.store.opening import HEAD
from tests.support.releases import RELEASED, ReleasedHome, status_once
from tests.support.services import wait_until
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import COMMAND_MAX_S, Home
from tests.upgrades.conftest import RELEASES

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]


def post_states(home):
    return {post["title"]: post["status"] for post in home.sandbox.effects()["posts"]}


@pytest.mark.parametrize("release", list(RELEASES)[-1:], indirect=True)
async def test_it_says_why_and_its_write_in_flight_takes_effect_once(release, tmp_path, postgres_url):
    old, new = ReleasedHome(tmp_path / "home", release), Home(tmp_path / "home")
    assert old.remit("init", "--operator", "olivia").code == 0
    assert old.remit("move-to-postgresql", postgres_url).code == 0
    old.issue("--site", "blog", "--uses", "5", "--open", "5")
    token = old.token.read_text().strip()
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            for name in ("sent", "later"):
                ids[name] = (await agent.propose(article_id=name, title=name, notify=["team"]))["command_id"]
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
        committed = tmp_path / "committed"
        old.sandbox.arm(match="POST /wp-json/wp/v2/posts/", kind="pause_after_commit", signal=str(committed))
        assert old.approve(ids["sent"]).code == 0
        await asyncio.to_thread(wait_until, committed.exists, timeout_s=COMMAND_MAX_S)

        assert new.remit("migrate").document["after"] == HEAD
        assert new.approve(ids["later"]).code == 0
        written = old.sandbox.effects()
        old.sandbox.clear()
        await asyncio.to_thread(wait_until, lambda: f"to {HEAD} while" in server.logged(), timeout_s=COMMAND_MAX_S)
        assert post_states(old) == {"sent": "publish", "later": "draft"}
        assert old.sandbox.effects() == written

    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            for command_id in ids.values():
                assert (await status_once(agent, command_id, lambda status: status["done"]))["state"] == "SUCCESS"
        effects = new.sandbox.effects()
    assert [post for post in effects["posts"] if post["title"] == "sent"] == written["posts"][:1]
    assert ([post["status"] for post in effects["posts"]], len(effects["messages"])) == (["publish"] * 2, 2)
    assert new.remit("verify").code == 0
